//! Keeps meters beyond the end of their jobs, because heartbeats miss a job's last moments.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use weir_common::ids::{JobId, SubtaskId};
use weir_proto::v1;

use super::Meter;

type Meters = BTreeMap<SubtaskId, Arc<Meter>>;

/// The latest meter of each subtask, by job. Clones share them.
#[derive(Clone, Default)]
pub struct KeptMeters(Arc<Mutex<BTreeMap<String, Meters>>>);

impl KeptMeters {
    pub(crate) fn keep(&self, job: &JobId, subtask: SubtaskId, meter: Arc<Meter>) {
        self.0
            .lock()
            .entry(job.to_string())
            .or_default()
            .insert(subtask, meter);
    }

    /// For each job, a status with only its subtasks and their activity.
    pub fn jobs(&self) -> Vec<v1::GetJobResponse> {
        let subtask = |meter: &Arc<Meter>| v1::SubtaskInfo {
            status: Some(meter.status()),
            ..Default::default()
        };
        let job = |meters: &Meters| v1::GetJobResponse {
            subtasks: meters.values().map(subtask).collect(),
            activity: meters.values().map(|meter| meter.activity()).collect(),
            ..Default::default()
        };
        self.0.lock().values().map(job).collect()
    }
}
