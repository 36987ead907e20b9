//! The executions of all jobs, and the commands that address all executions of an attempt.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use weir_common::alignment::merged;
use weir_common::ids::{CheckpointId, JobId};
use weir_dataflow::Barrier;
use weir_proto::v1;

use super::{Alignment, CommandError, Execution};
use crate::runtime::events::AttemptKey;
use crate::runtime::region::Region;

#[derive(Default)]
pub struct Registry {
    by_job: Mutex<HashMap<JobId, Vec<Arc<dyn Execution>>>>,
}

impl Registry {
    pub fn add(&self, execution: Arc<dyn Execution>) {
        let job = execution.key().job;
        self.by_job.lock().entry(job).or_default().push(execution);
    }

    pub fn remove(&self, execution: &Arc<dyn Execution>) {
        let job = execution.key().job;
        let mut by_job = self.by_job.lock();
        if let Some(executions) = by_job.get_mut(&job) {
            executions.retain(|other| !Arc::ptr_eq(other, execution));
            if executions.is_empty() {
                by_job.remove(&job);
            }
        }
    }

    /// Includes those that are ending.
    pub fn all(&self) -> Vec<Arc<dyn Execution>> {
        self.by_job.lock().values().flatten().cloned().collect()
    }

    /// Includes those that are ending.
    pub fn of_job(&self, job: &JobId) -> Vec<Arc<dyn Execution>> {
        self.by_job.lock().get(job).cloned().unwrap_or_default()
    }

    /// The executions that belong to the attempt and are not ending.
    pub fn of(&self, key: &AttemptKey) -> Vec<Arc<dyn Execution>> {
        let mut executions = self.of_job(&key.job);
        executions.retain(|execution| execution.key() == *key && is_active(execution));
        executions
    }

    /// As [`Self::of`], but the result is not empty.
    pub fn require(&self, key: &AttemptKey) -> Result<Vec<Arc<dyn Execution>>, CommandError> {
        let executions = self.of(key);
        if executions.is_empty() {
            return Err(CommandError::NotRunning(key.clone()));
        }
        Ok(executions)
    }

    /// For a job with Flink's operators, which is a single region.
    pub fn first(&self, key: &AttemptKey) -> Result<Arc<dyn Execution>, CommandError> {
        let first = self.of(key).into_iter().next();
        first.ok_or_else(|| CommandError::NotRunning(key.clone()))
    }

    fn active(&self) -> impl Iterator<Item = Arc<dyn Execution>> {
        self.all().into_iter().filter(is_active)
    }

    /// The regions in this process that are not ending.
    pub fn regions(&self) -> impl Iterator<Item = Arc<Region>> {
        self.active()
            .filter_map(|execution| execution.region().cloned())
    }

    /// For registration and heartbeats: one entry for each execution.
    pub fn running(&self) -> Vec<v1::RunningAttempt> {
        self.active().map(|execution| execution.status()).collect()
    }

    /// The memory that the operators in this process hold.
    pub fn operator_bytes(&self) -> u64 {
        self.regions().map(|region| region.operator_bytes()).sum()
    }

    pub fn alignment(&self) -> Alignment {
        let parts = Vec::from_iter(self.active().map(|execution| execution.alignment()));
        Alignment {
            interval: parts.iter().filter_map(|part| part.interval).min(),
            groups: merged(parts.iter().flat_map(|part| &part.groups)),
        }
    }

    pub fn align(&self, groups: &[v1::AlignedGroup]) {
        self.active().for_each(|execution| execution.align(groups));
    }

    pub async fn trigger(&self, key: &AttemptKey, barrier: Barrier) -> Result<(), CommandError> {
        let executions = self.require(key)?;
        // A barrier that stops the sources cannot be taken back.
        let mut regions = executions.iter().filter_map(|execution| execution.region());
        if !regions.all(|region| region.is_started()) {
            return Err(CommandError::NotRunning(key.clone()));
        }
        let triggers = executions
            .iter()
            .map(|execution| execution.trigger(barrier.clone()));
        join_all(triggers).await.into_iter().collect()
    }

    /// A failed commit does not stop the others.
    pub async fn complete(
        &self,
        key: &AttemptKey,
        checkpoint: CheckpointId,
    ) -> Result<u32, CommandError> {
        let executions = self.require(key)?;
        let commits = executions
            .iter()
            .map(|execution| execution.complete(checkpoint));
        join_all(commits).await.into_iter().sum()
    }

    pub async fn abort(
        &self,
        key: &AttemptKey,
        checkpoint: CheckpointId,
    ) -> Result<(), CommandError> {
        for execution in self.require(key)? {
            execution.abort(checkpoint).await?;
        }
        Ok(())
    }

    pub async fn sample(
        &self,
        key: &AttemptKey,
        tap: v1::RowTap,
    ) -> Result<v1::ProbeResponse, CommandError> {
        // A vertex belongs to one region.
        for execution in self.require(key)? {
            let sample = execution.sample(tap).await?;
            if sample != v1::ProbeResponse::default() {
                return Ok(sample);
            }
        }
        Ok(v1::ProbeResponse::default())
    }

    /// Waits until all subtasks of the attempt are ready to take over from their predecessors.
    pub async fn await_caught_up(&self, key: &AttemptKey) -> Result<(), CommandError> {
        for execution in self.require(key)? {
            match execution.region() {
                Some(region) if region.has_caught_up().await => {}
                _ => return Err(CommandError::NotRunning(key.clone())),
            }
        }
        Ok(())
    }
}

fn is_active(execution: &Arc<dyn Execution>) -> bool {
    !execution.ending().is_cancelled()
}
