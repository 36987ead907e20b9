//! The state that a job starts from, and whether a plan can take it over.

mod drained;
mod find;
mod incompatible;

use weir_application::reconcile::Refusal;
pub use weir_application::reconcile::is_latest;
use weir_common::problem::ErrorCode;
use weir_common::settings::IGNORE_UNCLAIMED_STATE;
use weir_connectors_api::ConnectorRegistry;
use weir_edits::ledger::{Assessment, Hazard, History, Start};
use weir_edits::{Edit, Fate, Verdict};
use weir_proto::v1;
use weir_proto::v1::operator::Kind as OperatorKind;
use weir_proto::v1::restore::Kind;
use weir_snapshot::ManifestError;
use weir_sql::guarantee::exactly_once_sinks;
use weir_sql::hosting::stay_hosted;

use crate::error::{Error, Result};
pub(crate) use drained::check_not_drained;
pub use drained::drained_refusal;
pub(crate) use find::is_latest_point;
pub use incompatible::Incompatible;

pub struct State {
    content: Content,
    connectors: ConnectorRegistry,
    /// Of the application that starts from it.
    pub(crate) history: History,
    /// It is that application's newest state, and so matches its output.
    pub(crate) is_latest: bool,
    /// Such as "snapshot 'monday'".
    pub origin: String,
    /// An earlier request has allowed the current version to drop parts of it.
    pub may_drop: bool,
}

enum Content {
    Weir(Box<v1::Manifest>),
    /// Only a JVM can read it.
    FlinkSavepoint {
        path: String,
    },
}

/// Checks a plan against a state, without touching the running job. Returns the verdict for a SQL job.
pub fn check(
    graph: &v1::JobGraph,
    state: &State,
    restore: &v1::Restore,
) -> std::result::Result<Option<v1::EditVerdict>, Incompatible> {
    let may_drop = state.may_drop || restore.allow_non_restored_state;
    Ok(state.judge(&mut graph.clone(), may_drop)?.verdict)
}

impl State {
    pub fn of_manifest(
        manifest: v1::Manifest,
        origin: String,
        connectors: ConnectorRegistry,
    ) -> Self {
        Self {
            content: Content::Weir(Box::new(manifest)),
            connectors,
            history: History::empty(connectors),
            is_latest: false,
            origin,
            may_drop: false,
        }
    }

    #[must_use]
    pub(crate) fn with_history(self, history: History, is_latest: bool) -> Self {
        Self {
            history,
            is_latest,
            ..self
        }
    }

    /// The state that a savepoint of the job would have. Every operator that can have state
    /// counts as having some, because it may get some before the job stops. That commits its output.
    pub(crate) fn of_job(
        graph: &v1::JobGraph,
        version: u64,
        connectors: ConnectorRegistry,
    ) -> Result<Self> {
        let descriptions = weir_edits::describe(graph, connectors)
            .map_err(|error| Error::undescribed(version, &error))?;
        let transactional = exactly_once_sinks(graph, connectors);
        let has_state = |operator: &&v1::Operator| match &operator.kind {
            Some(OperatorKind::Source(_)) => true,
            Some(OperatorKind::Hosted(hosted)) => hosted.keyed || hosted.source,
            Some(OperatorKind::Sink(sink)) => transactional.contains(&sink.table.as_str()),
            _ => weir_layout::describe::find(&descriptions, &operator.uid)
                .is_some_and(|description| !description.tables.is_empty()),
        };
        let operators = graph.operators();
        let manifest = v1::Manifest {
            job_name: graph.name.clone(),
            job_id: format!("version {version}"),
            max_parallelism: graph.max_parallelism,
            flink_version: graph
                .hosted
                .as_ref()
                .map_or_default(|job| job.flink_version.clone()),
            operators: operators.filter(has_state).map(placeholder_state).collect(),
            descriptions,
            graph: weir_edits::stored_graph(graph, connectors),
            query_time_ms: weir_upgrade::records_query_time(graph).then_some(0),
            commit_status: v1::CommitStatus::Confirmed.into(),
            ..Default::default()
        };
        let origin = format!("the state of version {version}");
        Ok(Self::of_manifest(manifest, origin, connectors))
    }

    /// Like [`check`], and adapts the graph of the job that is about to restore the state.
    pub(crate) fn restore_into(
        &self,
        graph: &mut v1::JobGraph,
        may_drop: bool,
    ) -> std::result::Result<Edit, Incompatible> {
        let edit = self.judge(graph, may_drop)?;
        edit.record_in(graph);
        Ok(edit)
    }

    fn judge(
        &self,
        graph: &mut v1::JobGraph,
        may_drop: bool,
    ) -> std::result::Result<Edit, Incompatible> {
        let Some(manifest) = self.manifest() else {
            // Its operators are checked in the JVM.
            if weir_job::JobKind::of(graph) == weir_job::JobKind::Hosted {
                return Ok(Edit::default());
            }
            return Err(Incompatible::because(ManifestError::Flink.to_string()));
        };
        weir_edits::adopt(graph, manifest);
        let judged = weir_edits::judge(graph, manifest.clone(), may_drop, self.connectors);
        let mut edit = judged.map_err(|problem| {
            let needs_hosting = self.is_hosted() && graph.hosted.is_none();
            Incompatible::of_state(if needs_hosting {
                problem.with_remedy(stay_hosted())
            } else {
                problem
            })
        })?;
        let assessment = self.assess(graph);
        let assessment = assessment.map_err(|error| Incompatible::of_state(error.into()))?;
        let hazards = assessment.hazards.iter();
        let refused = Vec::from_iter(hazards.filter(|hazard| hazard.needs_consent()));
        if !may_drop && !refused.is_empty() {
            return Err(Incompatible::of_hazards(&refused));
        }
        assessment.resume(graph);
        if let Some(verdict) = &mut edit.verdict {
            // A backfill starts from the latest state.
            verdict.excludes_backfill |= !self.is_latest;
        }
        edit.limit(assessment.hazards.iter().map(Hazard::to_string));
        Ok(edit)
    }

    fn assess(&self, graph: &v1::JobGraph) -> Result<Assessment> {
        Ok(self.history.assess(Start {
            graph,
            state: self.manifest(),
            is_latest: self.is_latest,
        })?)
    }

    /// What becomes of each operator's state, and of the positions in the ledger.
    fn fates(&self, graph: &v1::JobGraph, manifest: &v1::Manifest) -> Result<Vec<Fate>> {
        let mut resumed = graph.clone();
        self.assess(graph)?.resume(&mut resumed);
        weir_edits::fates(&resumed, manifest, self.connectors)
            .map_err(|reason| Error::failed(ErrorCode::Internal, reason))
    }

    /// `None` for a savepoint of Flink.
    pub fn manifest(&self) -> Option<&v1::Manifest> {
        match &self.content {
            Content::Weir(manifest) => Some(manifest),
            Content::FlinkSavepoint { .. } => None,
        }
    }

    /// The path, if Flink wrote the state.
    pub(crate) fn flink_savepoint(&self) -> Option<&str> {
        match &self.content {
            Content::Weir(_) => None,
            Content::FlinkSavepoint { path } => Some(path),
        }
    }

    /// Whether Flink's operators wrote it.
    pub(crate) fn is_hosted(&self) -> bool {
        self.manifest().is_none_or(weir_layout::hosted::is_hosted)
    }

    pub(crate) fn key_groups(&self) -> Option<u32> {
        Some(self.manifest()?.max_parallelism).filter(|count| *count > 0)
    }

    /// Whether it makes sense to advise a backfill for the change to this plan.
    pub(crate) fn allows_backfill(&self, graph: &v1::JobGraph) -> bool {
        self.manifest()
            .is_some_and(|manifest| !weir_edits::involves_hosted_operators(graph, manifest))
    }

    pub(crate) fn needs_earlier_batch_plan(&self, graph: &v1::JobGraph) -> bool {
        self.manifest().is_some_and(|manifest| {
            weir_edits::needs_earlier_batch_plan(graph, manifest, self.connectors)
        })
    }

    /// Whether the plan has the same query, and differs at most in settings and table options.
    pub(crate) fn differs_only_in_parameters(&self, graph: &v1::JobGraph) -> bool {
        self.manifest().is_some_and(|manifest| {
            weir_edits::differs_only_in_parameters(graph, manifest.clone(), self.connectors)
        })
    }

    /// The effects of starting without this state.
    pub(crate) fn discarded(&self) -> Vec<v1::StateEffect> {
        let nothing = v1::JobGraph::default();
        let mut effects = effects(&nothing, Some(self), self.connectors).unwrap_or_default();
        for effect in &mut effects {
            "the job starts without state".clone_into(&mut effect.reason);
        }
        effects
    }

    /// One line for each source or stateful operator that would start from nothing.
    pub(crate) fn missing(&self, graph: &v1::JobGraph) -> Vec<String> {
        let is_sink = |uid: &str| {
            graph.operators().any(|operator| {
                operator.uid == uid && matches!(operator.kind, Some(OperatorKind::Sink(_)))
            })
        };
        let fates = self
            .manifest()
            .and_then(|manifest| self.fates(graph, manifest).ok());
        let mut empty = fates.unwrap_or_default();
        empty.retain(|fate| fate.verdict == Verdict::Rebuild && !is_sink(&fate.operator_uid));
        let line = |fate: &Fate| format!("{}: {}", fate.operator_name, fate.reason);
        empty.iter().map(line).collect()
    }
}

fn placeholder_state(operator: &v1::Operator) -> v1::OperatorSnapshot {
    let hosted = match &operator.kind {
        Some(OperatorKind::Hosted(hosted)) => Some(hosted),
        _ => None,
    };
    v1::OperatorSnapshot {
        operator_uid: operator.uid.clone(),
        operator_name: operator.name.clone(),
        keyed: hosted
            .is_none_or(|hosted| hosted.keyed)
            .then(|| v1::KeyedState {
                files: vec![v1::FileRef::default()],
                ..Default::default()
            }),
        hosted_state: hosted.map(|_| v1::FileRef::default()),
        ..Default::default()
    }
}

/// What becomes of each operator's state.
pub(crate) fn effects(
    graph: &v1::JobGraph,
    state: Option<&State>,
    connectors: ConnectorRegistry,
) -> Result<Vec<v1::StateEffect>> {
    let empty = State::of_manifest(v1::Manifest::default(), String::new(), connectors);
    let state = state.unwrap_or(&empty);
    let Some(manifest) = state.manifest() else {
        let effect = graph.hosted.as_ref().map(|_| v1::StateEffect {
            operator: "all operators".to_owned(),
            action: "migrate".to_owned(),
            reason: "Flink's savepoint is imported by operator ID".to_owned(),
        });
        return Ok(Vec::from_iter(effect));
    };
    let effect = |fate: Fate| v1::StateEffect {
        operator: fate.operator_name,
        action: action_name(fate.verdict).to_owned(),
        reason: fate.reason,
    };
    let fates = state.fates(graph, manifest)?;
    Ok(fates.into_iter().map(effect).collect())
}

pub fn action_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Keep => "keep",
        Verdict::Migrate => "migrate",
        Verdict::Drop => "drop",
        Verdict::Rebuild => "rebuild",
    }
}

/// Adds what the plan's own settings allow.
pub(crate) fn with_settings(mut restore: v1::Restore, graph: &v1::JobGraph) -> v1::Restore {
    restore.allow_non_restored_state |= IGNORE_UNCLAIMED_STATE.get(&graph.options);
    restore
}

pub fn check_restore(restore: &v1::Restore) -> Result<()> {
    let problem = match (Kind::try_from(restore.kind), restore.source.is_empty()) {
        (Err(_), _) => "restore.kind: unknown value",
        (Ok(Kind::Snapshot | Kind::StandaloneSnapshot), _) => {
            return check_snapshot_name(&restore.source);
        }
        (Ok(Kind::Savepoint), true) => "restore.source: the savepoint's path is missing",
        (Ok(Kind::Savepoint), false) | (Ok(_), true) => return Ok(()),
        (Ok(_), false) => "restore.source: requires KIND_SNAPSHOT or KIND_SAVEPOINT",
    };
    Err(Error::failed(ErrorCode::Invalid, problem))
}

pub fn check_snapshot_name(name: &str) -> Result<()> {
    let checked = weir_application::spec::check_snapshot_name(name);
    Ok(checked.map_err(|error| Refusal::Invalid(format!("snapshot: {error}")))?)
}
