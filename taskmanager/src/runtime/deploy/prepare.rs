//! What a region needs to be brought up, from the command that deploys it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use weir_common::ids::SubtaskId;
use weir_connectors_api::JobManagers;
use weir_dataflow::{Result, SlotWaker};
use weir_snapshot::Store;
use weir_snapshot::shared::may_be_shared;
use weir_state::RestoreSource;

use super::open::{Restore, Site};
use super::plan::Plan;
use super::wiring::{Wiring, WiringInput};
use crate::control::node::Node;
use crate::network::job_lookup::RemoteJobs;
use crate::runtime::backend::{SnapshotTargets, inline_bytes, open_snapshots};
use crate::runtime::region::Member;
use crate::runtime::subtask::RegionKey;

/// A region that can be brought up.
pub struct Prepared {
    /// Which.
    pub key: RegionKey,
    /// Its subtasks here.
    pub members: BTreeMap<SubtaskId, Member>,
    /// Opens them.
    pub site: Site,
    /// Joins them.
    pub wiring: Wiring,
    /// Of their slots.
    pub wakers: BTreeMap<SubtaskId, SlotWaker>,
}

impl Node {
    /// Checks everything that can be checked before a region's subtasks are opened.
    ///
    /// # Errors
    /// If the deployment is incomplete, or names a place that can't be used.
    pub fn prepare(
        &self,
        key: RegionKey,
        plan: &Plan,
        wakers: BTreeMap<SubtaskId, SlotWaker>,
        checkpoint_base: &str,
    ) -> Result<Prepared> {
        let members = plan.members(&key.job, &self.address, wakers.keys())?;
        if let Some(kept) = self.kept_meters.get() {
            for (id, member) in &members {
                kept.keep(&key.job, *id, Arc::clone(&member.meter));
            }
        }
        Ok(Prepared {
            site: self.site(&key, plan, &members, checkpoint_base)?,
            members,
            wiring: Wiring::new(&WiringInput {
                job: &key.job,
                attempt: key.attempt,
                graph: &plan.graph,
                own_id: &self.id,
                places: &plan.places,
                memory: &self.exchange_memory,
                wakers: &wakers,
            })?,
            key,
            wakers,
        })
    }

    /// That of the region which hands over, if there is one here: databases that run on stay where they are.
    fn folder_of(&self, key: &RegionKey) -> PathBuf {
        let mut regions = self.all_regions().into_iter();
        match regions.find(|it| it.key.job == key.job && it.key.region == key.region) {
            Some(before) => before.folder.clone(),
            None => self
                .folder
                .join(format!("{}-{}-{}", key.job, key.attempt, key.region)),
        }
    }

    fn site(
        &self,
        key: &RegionKey,
        plan: &Plan,
        members: &BTreeMap<SubtaskId, Member>,
        checkpoint_base: &str,
    ) -> Result<Site> {
        let s3 = self.options.s3.clone();
        let job_access = self.options.job_access.clone();
        // Released setups keep checkpoints in the data directory.
        let local_paths = job_access
            .local_paths
            .clone()
            .with_snapshots_in(&self.options.config.data_dir);
        let open = |url: &str| open_snapshots(url, &s3, &local_paths);
        let checkpoints = match checkpoint_base {
            "" => None,
            base => Some(open(base)?),
        };
        let restore = match &plan.restore {
            None => None,
            Some(from) => {
                let base = open(&from.base)?;
                let manifest = from.manifest.clone().unwrap_or_default();
                let own = checkpoints.as_ref().map(Store::url);
                let share_files = may_be_shared(&manifest, base.url(), own);
                Some(Restore {
                    manifest,
                    source: RestoreSource { base, share_files },
                    wanted: weir_edits::describe_state(&plan.graph)?,
                })
            }
        };
        let targets = SnapshotTargets {
            attempt: key.attempt,
            checkpoints,
            s3: s3.clone(),
            local_paths,
            transfers: self.transfers.of_one(),
            inline_bytes: inline_bytes(&plan.graph.options),
        };
        Ok(Site {
            job: key.job.clone(),
            attempt: key.attempt,
            row_problems: members
                .iter()
                .map(|(id, member)| (*id, member.meter.row_problems().for_attempt()))
                .collect(),
            options: Arc::new(plan.graph.options.clone()),
            restore,
            targets: Arc::new(targets),
            predecessors: plan.predecessors.clone(),
            folder: self.folder_of(key),
            memory: Arc::clone(&self.memory),
            copies: self.copies(&key.job),
            state_cache_bytes: plan.state_cache_bytes(self),
            operator_bytes: plan.operator_bytes(self),
            connector_bytes: plan.connector_bytes(self),
            working_sets: Arc::clone(&self.working_sets),
            clock: self.options.clock.clone(),
            s3,
            job_access,
            functions: self.options.functions.clone(),
            account: self.account.clone(),
            connectors: Arc::clone(&self.options.connectors),
            job_managers: JobManagers {
                addresses: self.options.config.jobmanagers.clone(),
                credentials: self.credentials.clone(),
                jobs: Arc::new(RemoteJobs {
                    addresses: self.options.config.jobmanagers.clone(),
                    credentials: self.credentials.clone(),
                    runtime: self.runtime.clone(),
                }),
            },
            runtime: self.runtime.clone(),
            graph: weir_operators::defer::for_execution(plan.graph.clone()),
            subtasks: plan.slots.keys().copied().collect(),
        })
    }
}
