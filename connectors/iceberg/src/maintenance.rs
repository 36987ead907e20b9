//! Compacts a table and expires its snapshots in the background. No checkpoint depends on that.

mod compaction;
pub(crate) mod expiry;
mod health;
mod rewrite;

use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use iceberg::spec::TableMetadata;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use weir_connectors_api::SinkContext;
use weir_dataflow::{Error, OperatorInfo, Result};
use weir_proto::v1::ConnectorWarning;

use self::rewrite::Unfit;
use crate::target::{Target, failure};
use crate::version::Version;
use crate::{is_true, wait_at_most};

/// Marks the tables that Weir has created.
pub(crate) const PROPERTY: &str = "weir.maintenance";
pub(crate) const DELETE_OLD_METADATA: &str = "write.metadata.delete-after-commit.enabled";
/// A round starts when this many files have been committed since the start of the last one.
const FILES_PER_ROUND: usize = 3;
/// How long a job whose input has ended waits for its last round.
const LAST_ROUND: Duration = Duration::from_secs(20);
/// How long a round continues after the sink has closed. One that is cut off leaves orphan files.
const GRACE: Duration = Duration::from_secs(if cfg!(test) { 60 } else { 4 });

pub(crate) fn left_to_aws() -> Error {
    Error::Config(
        "S3 Tables maintains its tables itself; remove the option 'sink.maintenance'".to_owned(),
    )
}

pub(crate) struct Maintainer {
    target: Arc<Target>,
    info: OperatorInfo,
    closed: CancellationToken,
    unfit: tokio::sync::Mutex<Unfit>,
    /// What the latest round could not do, if the next cannot either.
    obstacle: Mutex<Option<String>>,
    /// 'sink.maintenance'
    option: Option<bool>,
    runtime: Handle,
    rounds: Mutex<Rounds>,
}

#[derive(Default)]
struct Rounds {
    latest: Option<JoinHandle<()>>,
    /// Committed since its start.
    files: usize,
    /// [`Maintainer::finish`] has waited in vain.
    is_too_slow: bool,
}

impl Maintainer {
    pub(crate) fn new(
        target: &Arc<Target>,
        option: Option<bool>,
        context: &SinkContext,
        closed: &CancellationToken,
    ) -> Result<Arc<Self>> {
        if option == Some(true) && health::is_in_s3_tables(target.table.metadata()) {
            return Err(left_to_aws());
        }
        Ok(Arc::new(Self {
            target: Arc::clone(target),
            info: context.info.clone(),
            closed: closed.clone(),
            unfit: tokio::sync::Mutex::default(),
            obstacle: Mutex::default(),
            option,
            runtime: context.runtime.clone(),
            rounds: Mutex::default(),
        }))
    }

    fn is_enabled(&self, table: &TableMetadata) -> bool {
        let is_marked = || is_true(table.properties().get(PROPERTY));
        !health::is_in_s3_tables(table) && self.option.unwrap_or_else(is_marked)
    }

    /// `version` is that before the commit.
    pub(crate) fn after_commit(self: &Arc<Self>, version: &Version, files: usize) {
        let (info, table) = (&self.info, version.table.metadata());
        let is_enabled = self.is_enabled(table);
        let obstacle = self.obstacle.lock().clone().filter(|_| is_enabled);
        let obstacle = obstacle.map(|cause| ConnectorWarning {
            cause,
            next_step: "correct that, or set `'sink.maintenance' = 'false'` and maintain the table with another engine".to_owned(),
        });
        let warning = health::warning(&self.target.name, table, version.metadata_bytes);
        info.row_problems.warn(&info.name, obstacle.or(warning));
        if !is_enabled {
            return;
        }
        let mut rounds = self.rounds.lock();
        rounds.files += files;
        let is_due =
            |latest: &JoinHandle<()>| latest.is_finished() && rounds.files >= FILES_PER_ROUND;
        if rounds.latest.as_ref().is_none_or(is_due) {
            (rounds.files, rounds.latest) = (0, Some(self.start()));
        }
    }

    /// Waits for the maintenance of all that was committed, because the sink is about to close.
    pub(crate) fn finish(self: &Arc<Self>) {
        let rounds = &mut *self.rounds.lock();
        let last = async {
            while let Some(latest) = rounds.latest.as_mut().filter(|_| !rounds.is_too_slow) {
                let _ = latest.await;
                rounds.latest = (std::mem::take(&mut rounds.files) > 0).then(|| self.start());
            }
        };
        let has_ended = wait_at_most(&self.runtime, LAST_ROUND, last);
        rounds.is_too_slow |= !has_ended;
    }

    /// For after the sink has closed, because its process may end next.
    pub(crate) fn join(&self) {
        if let Some(latest) = self.rounds.lock().latest.take() {
            wait_at_most(&self.runtime, GRACE, latest);
        }
    }

    fn start(self: &Arc<Self>) -> JoinHandle<()> {
        let this = Arc::clone(self);
        self.runtime.spawn_blocking(move || {
            let cut_off = async {
                this.closed.cancelled().await;
                tokio::time::sleep(GRACE).await;
            };
            let round = select(Box::pin(this.round()), Box::pin(cut_off));
            this.runtime.block_on(round);
        })
    }
    async fn round(&self) {
        let target = &self.target;
        let version = match target.load().await {
            Ok(version) => version,
            Err(error) => return tracing::warn!("maintenance is postponed: {error}"),
        };
        let expired = expiry::expire(target, &version).await;
        let mut unfit = self.unfit.lock().await;
        let compacted =
            compaction::compact(target, &version, &mut unfit, self.info.job.as_str()).await;
        let mut obstacle = unfit.values().next().cloned();
        for (action, outcome) in [("expire the snapshots of", expired), ("compact", compacted)] {
            if let Err(fault) = outcome {
                let error = failure(action, &target.name, &fault.0);
                tracing::warn!("maintenance is postponed: {error}");
                obstacle = obstacle.or(error.is_fatal().then(|| error.to_string()));
            }
        }
        *self.obstacle.lock() = obstacle;
    }
}
