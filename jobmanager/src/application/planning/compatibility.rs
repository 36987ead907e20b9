//! Checks that a plan can take over an application's state, without touching the running job.

#[cfg(test)]
mod tests;

use std::time::Duration;

use tonic::Status;
use weir_application::reconcile::{RecordExt, VersionExt as _};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_connectors_api::ConnectorRegistry;
use weir_edits::{Verdict, describe, fates, judge};
use weir_layout::hosted;
use weir_proto::v1;
use weir_proto::v1::restore::Kind;
use weir_snapshot::{ManifestError, SnapshotError};
use weir_sql::guarantee::exactly_once_sinks;
use weir_sql::java::stay_hosted;

use super::settings::IGNORE_UNCLAIMED;
use crate::application::check_snapshot_name;
use crate::application::{RequestError, refusal_status, storage};
use crate::cluster::leadership::Leadership;

/// Shorter than the time for which clients wait for a deployment.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// The state that a new job would start from.
pub struct State {
    /// Empty for a savepoint of Flink.
    manifest: v1::Manifest,
    /// The path, if Flink wrote the state.
    pub flink_savepoint: Option<String>,
    /// Such as "snapshot 'monday'".
    pub origin: String,
    /// An earlier request has allowed the current version to drop parts of it.
    pub may_drop: bool,
}

/// Why a plan cannot start from a state: one line per operator.
#[derive(Debug)]
pub struct Incompatible(pub Problem);

impl State {
    /// Whether it makes sense to advise a backfill for the change to this plan.
    pub fn allows_backfill(&self, graph: &v1::JobGraph) -> bool {
        !weir_edits::involves_hosted_operators(graph, &self.manifest)
    }

    /// `None` if the job would start without state. `record` is absent for a new application.
    pub async fn find(
        leader: &Leadership,
        record: Option<&v1::ApplicationRecord>,
        restore: &v1::Restore,
    ) -> Result<Option<Self>, Status> {
        check_restore(restore)?;
        let record = match (restore.kind(), record) {
            (Kind::Savepoint, _) => {
                let origin = format!("savepoint {}", restore.source);
                return Self::read(leader, &restore.source, origin, false)
                    .await
                    .map(Some);
            }
            (Kind::StandaloneSnapshot, _) => {
                let origin = format!("snapshot '{}'", restore.source);
                let state = Self::read(leader, &restore.resolved_path, origin, false);
                return state.await.map(Some);
            }
            (Kind::Snapshot, None) => {
                let remedy = Action::UseSavepoint.worded("pass its path with --from-savepoint");
                let message = format!(
                    "snapshot '{}' not found, because the application is new; to start from \
                     another application's snapshot, {remedy}",
                    restore.source
                );
                let problem = Problem::new(ErrorCode::NoSnapshot, message);
                return Err(refusal_status(problem.marking(remedy)));
            }
            (Kind::None, _) | (_, None) => return Ok(None),
            (_, Some(record)) => record,
        };
        let job = leader.raft.view().read().job(&record.state().job_id);
        let point = record.restore_point(restore, job.as_deref());
        let point = point.map_err(RequestError::from)?;
        let is_running = (job.as_ref()).is_some_and(|job| job.state() == v1::JobState::Running);
        let is_live = record.state().job_active && (is_running || point.is_some());
        let planned = record.target_version().filter(|it| it.is_planned());
        let running = planned.or(record.current_version());
        if let Some(version) = running.filter(|_| is_live && is_latest(restore)) {
            let running = job.as_ref().and_then(|job| job.graph.clone());
            let graph = match running.filter(|_| version.number == record.state().version) {
                Some(graph) => graph,
                None => storage::load_plan(&leader.s3, record, version).await?,
            };
            let assumed = Self::of_job(&graph, version.number, leader.connectors)?;
            // Only a snapshot tells which of Flink's operators have state.
            let needs_snapshot = graph.hosted.is_some() && version.number == record.state().version;
            let Some(point) = point.filter(|_| needs_snapshot) else {
                return Ok(Some(assumed));
            };
            let (origin, may_drop) = (assumed.origin.clone(), point.allow_non_restored_state);
            let read = Self::read(leader, &point.path, origin, may_drop).await;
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
        let state = Self::read(leader, &point.path, origin, point.allow_non_restored_state);
        state.await.map(Some)
    }

    async fn read(
        leader: &Leadership,
        path: &str,
        origin: String,
        may_drop: bool,
    ) -> Result<Self, Status> {
        let located = tokio::time::timeout(READ_TIMEOUT, weir_snapshot::locate(path, &leader.s3));
        let cause = match located.await {
            Ok(Ok(located)) => {
                return Ok(Self {
                    manifest: located.manifest,
                    flink_savepoint: None,
                    origin,
                    may_drop,
                });
            }
            Ok(Err(SnapshotError::Manifest {
                source: ManifestError::Flink,
                ..
            })) => {
                return Ok(Self {
                    manifest: v1::Manifest::default(),
                    flink_savepoint: Some(path.to_owned()),
                    origin,
                    may_drop,
                });
            }
            Ok(Err(error @ (SnapshotError::Store { .. } | SnapshotError::Timeout { .. }))) => {
                error.to_string()
            }
            Ok(Err(error)) => {
                let message = format!("cannot start from {origin}: {error}");
                let remedy =
                    "choose other state with --from-snapshot, --from-savepoint or --no-state";
                let problem = Problem::new(ErrorCode::Invalid, message);
                return Err(problem
                    .with_status(tonic::Code::FailedPrecondition)
                    .with_remedy(Action::ChooseState.worded(remedy))
                    .into());
            }
            Err(_) => format!("timed out after {} s", READ_TIMEOUT.as_secs()),
        };
        Err(Status::unavailable(format!(
            "cannot read {origin}: {cause}"
        )))
    }

    /// The manifest that a savepoint of the job would have. Every operator that can have state
    /// counts as having some, because it may get some before the job stops.
    pub fn of_job(
        graph: &v1::JobGraph,
        version: u64,
        connectors: ConnectorRegistry,
    ) -> Result<Self, Status> {
        let descriptions = describe(graph).map_err(|error| {
            Status::internal(format!("cannot describe version {version}: {error}"))
        })?;
        let transactional = exactly_once_sinks(graph, connectors);
        let has_state = |operator: &&v1::Operator| match &operator.kind {
            Some(v1::operator::Kind::Source(_)) => true,
            Some(v1::operator::Kind::Hosted(it)) => it.keyed || it.source,
            Some(v1::operator::Kind::Sink(sink)) => transactional.contains(&sink.table.as_str()),
            _ => (descriptions.iter())
                .any(|it| it.operator_uid == operator.uid && !it.tables.is_empty()),
        };
        let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
        let operators = operators.filter(has_state).map(placeholder_state);
        let manifest = v1::Manifest {
            job_name: graph.name.clone(),
            job_id: format!("version {version}"),
            max_parallelism: graph.max_parallelism,
            flink_version: graph
                .hosted
                .iter()
                .map(|it| it.flink_version.as_str())
                .collect(),
            operators: operators.collect(),
            descriptions,
            ..Default::default()
        };
        Ok(Self {
            manifest,
            flink_savepoint: None,
            origin: format!("the state of version {version}"),
            may_drop: false,
        })
    }

    /// Whether Flink's operators wrote it.
    pub fn is_hosted(&self) -> bool {
        self.flink_savepoint.is_some() || hosted::is_hosted(&self.manifest)
    }

    pub fn key_groups(&self) -> Option<u32> {
        Some(self.manifest.max_parallelism).filter(|it| *it > 0)
    }

    /// The effects of starting without this state.
    pub fn discarded(&self) -> Vec<v1::StateEffect> {
        let nothing = v1::JobGraph::default();
        let mut effects = effects(&nothing, Some(self)).unwrap_or_default();
        for effect in &mut effects {
            "the job starts without state".clone_into(&mut effect.reason);
        }
        effects
    }

    /// One line for each source or stateful operator that would start from nothing.
    pub fn missing(&self, graph: &v1::JobGraph) -> Vec<String> {
        let is_sink = |uid: &str| {
            let mut operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
            operators.any(|operator| {
                operator.uid == uid && matches!(operator.kind, Some(v1::operator::Kind::Sink(_)))
            })
        };
        let fates = fates(graph, &self.manifest)
            .ok()
            .filter(|_| self.flink_savepoint.is_none());
        let empty = fates
            .into_iter()
            .flatten()
            .filter(|fate| fate.verdict == Verdict::Rebuild && !is_sink(&fate.operator_uid));
        empty
            .map(|fate| format!("{}: {}", fate.operator_name, fate.reason))
            .collect()
    }

    /// Returns the verdict for a SQL job.
    pub fn check(
        &self,
        graph: &v1::JobGraph,
        restore: &v1::Restore,
    ) -> Result<Option<v1::EditVerdict>, Incompatible> {
        if self.flink_savepoint.is_some() {
            // Its operators are checked in the JVM.
            return match graph.hosted.as_ref().is_some_and(|it| !it.batch) {
                true => Ok(None),
                false => Err(Incompatible(Problem::new(
                    ErrorCode::IncompatibleState,
                    ManifestError::Flink.to_string(),
                ))),
            };
        }
        let may_drop = self.may_drop || restore.allow_non_restored_state;
        let mut graph = graph.clone();
        weir_edits::adopt(&mut graph, &self.manifest);
        let edit = judge(&graph, self.manifest.clone(), may_drop);
        let refusal = |mut problem: Problem| {
            if self.is_hosted() && graph.hosted.is_none() {
                problem = problem.with_remedy(stay_hosted());
            }
            Incompatible(problem)
        };
        let mut verdict = edit.map_err(refusal)?.verdict;
        if let Some(verdict) = verdict
            .as_mut()
            .filter(|_| restore.kind() == v1::restore::Kind::Snapshot)
        {
            verdict.set_kind(v1::edit_verdict::Kind::FromNowOn);
            let separator = if verdict.summary.is_empty() { "" } else { "; " };
            verdict.summary +=
                &format!("{separator}the sinks keep any rows that were written after the snapshot");
        }
        Ok(verdict)
    }
}

fn placeholder_state(operator: &v1::Operator) -> v1::OperatorSnapshot {
    let hosted = match &operator.kind {
        Some(v1::operator::Kind::Hosted(hosted)) => Some(hosted),
        _ => None,
    };
    v1::OperatorSnapshot {
        operator_uid: operator.uid.clone(),
        operator_name: operator.name.clone(),
        keyed: hosted.is_none_or(|it| it.keyed).then(|| v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        hosted_state: hosted.map(|_| v1::FileRef::default()),
        ..Default::default()
    }
}

impl Incompatible {
    /// An indented line for each operator, then the remedy that `weir app COMMAND` offers.
    pub fn explain(self, command: &str) -> Problem {
        let (purpose, action, flag) = if self.0.offers(Action::DropState) {
            (
                "to drop this state",
                Action::DropState,
                "--allow-non-restored-state",
            )
        } else {
            (
                "to start without any state",
                Action::SkipState,
                "--no-state",
            )
        };
        let remedy = action.worded(format!("run `weir app {command} {flag}`"));
        let reasons = self.reasons();
        let problem = reasons.wrapped(|reasons| format!("{reasons}\n{purpose}, {remedy}"));
        problem.marking(remedy)
    }

    /// An indented line for each operator, with remedies for an application file.
    pub fn reasons(self) -> Problem {
        let problem = self.0.reworded(|remedy| match remedy.action {
            Action::DropState => Some(String::new()),
            Action::AllowChange => {
                Some(format!("add `{}: true` under `settings:`", remedy.subject))
            }
            _ => None,
        });
        problem.wrapped(|reasons| format!("  {}", reasons.replace('\n', "\n  ")))
    }
}

/// What becomes of each operator's state.
pub fn effects(
    graph: &v1::JobGraph,
    state: Option<&State>,
) -> Result<Vec<v1::StateEffect>, Status> {
    if state.is_some_and(|it| it.flink_savepoint.is_some()) {
        let effect = graph.hosted.as_ref().map(|_| v1::StateEffect {
            operator: "all operators".to_owned(),
            action: "migrate".to_owned(),
            reason: "Flink's savepoint is imported by operator ID".to_owned(),
        });
        return Ok(Vec::from_iter(effect));
    }
    let empty = v1::Manifest::default();
    let fates = fates(graph, state.map_or(&empty, |it| &it.manifest));
    let effect = |fate: weir_edits::Fate| v1::StateEffect {
        operator: fate.operator_name,
        action: match fate.verdict {
            Verdict::Keep => "keep",
            Verdict::Migrate => "migrate",
            Verdict::Drop => "drop",
            Verdict::Rebuild => "rebuild",
        }
        .to_owned(),
        reason: fate.reason,
    };
    Ok(fates
        .map_err(Status::internal)?
        .into_iter()
        .map(effect)
        .collect())
}

/// Adds what the plan's own settings allow.
pub fn with_settings(mut restore: v1::Restore, graph: &v1::JobGraph) -> v1::Restore {
    let setting = graph.options.get(IGNORE_UNCLAIMED);
    restore.allow_non_restored_state |= setting.is_some_and(|it| it == "true");
    restore
}

pub fn is_latest(restore: &v1::Restore) -> bool {
    matches!(restore.kind(), Kind::Unspecified | Kind::Latest)
}

pub fn check_restore(restore: &v1::Restore) -> Result<(), Status> {
    let problem = match (Kind::try_from(restore.kind), restore.source.is_empty()) {
        (Err(_), _) => "restore.kind: unknown value",
        (Ok(Kind::Snapshot | Kind::StandaloneSnapshot), _) => {
            return check_snapshot_name(&restore.source);
        }
        (Ok(Kind::Savepoint), true) => "restore.source: the savepoint's path is missing",
        (Ok(Kind::Savepoint), false) | (Ok(_), true) => return Ok(()),
        (Ok(_), false) => "restore.source: requires KIND_SNAPSHOT or KIND_SAVEPOINT",
    };
    Err(Status::invalid_argument(problem))
}
