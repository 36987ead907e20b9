//! Finds the state that a request asks for.

use weir_application::reconcile::{RecordExt as _, VersionExt as _};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_proto::v1::restore::Kind;
use weir_snapshot::SnapshotError;

use super::{Content, State, check_restore, is_latest};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::storage::Storage;
use crate::{ledger, upgrade};

/// Whether a job that starts from the point continues the application's output.
pub(crate) fn is_latest_point(context: Context<'_>, point: &v1::RestorePoint) -> bool {
    let job = context.job();
    let latest = context
        .record
        .and_then(|record| record.latest_restore_point(job.as_deref()));
    // The active job may have taken another checkpoint since.
    let is_same = |latest: v1::RestorePoint| {
        latest.path == point.path || (!point.job_id.is_empty() && latest.job_id == point.job_id)
    };
    point.version != 0 && latest.is_some_and(is_same)
}

impl State {
    /// `None` if the job would start without state.
    pub async fn find(context: Context<'_>, restore: &v1::Restore) -> Result<Option<Self>> {
        check_restore(restore)?;
        let source = &restore.source;
        let (path, origin) = match (restore.kind(), context.record) {
            (Kind::Savepoint, _) => (source, format!("savepoint {source}")),
            (Kind::StandaloneSnapshot, _) => {
                (&restore.resolved_path, format!("snapshot '{source}'"))
            }
            (Kind::Snapshot, None) => {
                let remedy = Action::UseSavepoint.worded("pass its path with --from-savepoint");
                let message = format!(
                    "snapshot '{source}' not found, because the application is new; to start from \
                     another application's snapshot, {remedy}"
                );
                return Err(Error::Rejected(
                    Problem::new(ErrorCode::NoSnapshot, message).marking(remedy),
                ));
            }
            (Kind::None, _) | (_, None) => return Ok(None),
            (_, Some(record)) => return Self::of_application(context, record, restore).await,
        };
        Ok(Some(
            Self::read(context.storage, path, origin, context.connectors).await?,
        ))
    }

    async fn of_application(
        context: Context<'_>,
        record: &v1::ApplicationRecord,
        restore: &v1::Restore,
    ) -> Result<Option<Self>> {
        let job = context.cluster.job(&record.state().job_id);
        let point = record.restore_point(restore, job.as_deref())?;
        let is_running = job.as_ref().map(|job| job.state()) == Some(v1::JobState::Running);
        let is_live = record.state().job_active && (is_running || point.is_some());
        let planned = record.target_version().filter(|target| target.is_planned());
        let version = planned.or(record.current_version());
        if let Some(version) = version.filter(|_| is_live && is_latest(restore)) {
            let is_current = version.number == record.state().version;
            let graph = match job.and_then(|job| job.graph.clone()).filter(|_| is_current) {
                Some(graph) => graph,
                None => context.load_plan(record, version).await?,
            };
            let assumed = Self::of_job(&graph, version.number, context.connectors)?;
            let assumed = assumed.with_history(ledger::load(context, true).await?, true);
            // Only a snapshot tells which of Flink's operators have state.
            let Some(point) = point.filter(|_| graph.hosted.is_some() && is_current) else {
                return Ok(Some(assumed));
            };
            let read = Self::at_point(context, &point, assumed.origin.clone()).await;
            // The running job may have replaced the checkpoint meanwhile.
            return Ok(Some(read.unwrap_or(assumed)));
        }
        let Some(point) = point else {
            return Ok(None);
        };
        let origin = match (restore.kind(), point.version) {
            (Kind::Snapshot, _) => format!("snapshot '{}'", restore.source),
            (_, 0) => format!("savepoint {}", point.path),
            (_, version) => format!("the state of version {version}"),
        };
        let mut state = Self::at_point(context, &point, origin).await?;
        if let Content::Weir(manifest) = &mut state.content {
            upgrade::manifest(context, record, point.version, manifest).await?;
        }
        Ok(Some(state))
    }

    async fn at_point(
        context: Context<'_>,
        point: &v1::RestorePoint,
        origin: String,
    ) -> Result<Self> {
        let read = Self::read(context.storage, &point.path, origin, context.connectors).await?;
        let history = ledger::history(context).await?;
        Ok(Self {
            may_drop: point.allow_non_restored_state,
            ..read.with_history(history, is_latest_point(context, point))
        })
    }

    pub(crate) async fn read(
        storage: &dyn Storage,
        path: &str,
        origin: String,
        connectors: ConnectorRegistry,
    ) -> Result<Self> {
        match storage.manifest(path).await {
            Ok(manifest) => Ok(Self::of_manifest(manifest, origin, connectors)),
            Err(error) if error.is_flink_snapshot() => Ok(Self {
                content: Content::FlinkSavepoint {
                    path: path.to_owned(),
                },
                ..Self::of_manifest(v1::Manifest::default(), origin, connectors)
            }),
            Err(error @ (SnapshotError::Store { .. } | SnapshotError::Timeout { .. })) => {
                let message = format!("cannot read {origin}: {error}");
                Err(Error::failed(ErrorCode::Unavailable, message))
            }
            Err(error) => {
                let remedy =
                    "choose other state with --from-snapshot, --from-savepoint or --no-state";
                let message = format!("cannot start from {origin}: {error}");
                let problem = Problem::new(ErrorCode::Invalid, message)
                    .with_status(ErrorCode::FailedPrecondition.status())
                    .with_remedy(Action::ChooseState.worded(remedy));
                Err(Error::Failed(problem))
            }
        }
    }
}
