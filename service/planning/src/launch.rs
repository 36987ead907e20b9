//! The last check before a job is submitted, against the state that it really starts from.

use weir_application::reconcile::RecordExt as _;
use weir_edits::backfill::contents_after_edit;
use weir_edits::ledger::{Start, of_snapshot};
use weir_edits::{Edit, skips};
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::state::{State, is_latest_point};
use crate::{ledger, upgrade};

/// The snapshot that a job starts from.
pub struct Restored<'a> {
    pub point: &'a v1::RestorePoint,
    /// With the status of its commit.
    pub manifest: v1::Manifest,
}

/// The application's ledgers for a job.
pub struct Launch {
    /// Until the job has a checkpoint.
    pub pending: v1::Ledger,
    /// From then on.
    pub own: v1::Ledger,
}

/// Adapts the graph of a version to its state, and adds its skipped records and its ledger. `restored` is `None` without state, and for a savepoint of Flink.
pub async fn prepare(
    context: Context<'_>,
    version: u64,
    graph: &mut v1::JobGraph,
    restored: Option<Restored<'_>>,
) -> Result<Launch> {
    let mut history = ledger::history(context).await?;
    let (mut state, mut edit) = (None, Edit::default());
    if let Some(restored) = restored {
        let (point, mut manifest) = (restored.point, restored.manifest);
        if let Some(record) = context.record.filter(|_| manifest.graph.is_empty()) {
            upgrade::manifest(context, record, point.version, &mut manifest).await?;
            graph.restored_graph.clone_from(&manifest.graph);
        }
        // A recreated application goes on skipping.
        if context
            .record
            .is_some_and(|record| record.state().job_id.is_empty())
        {
            (history.skipped).extend(of_snapshot(&manifest).unwrap_or_default().skipped);
        }
        for sink in &mut history.ledger.sinks {
            sink.may_lack_rows |= point.event_time_reset.is_some();
        }
        let own = State::of_manifest(manifest, point.path.clone(), context.connectors);
        let own = own.with_history(history.clone(), is_latest_point(context, point));
        let restored = own.restore_into(graph, point.allow_non_restored_state);
        edit = restored.map_err(|incompatible| {
            let operation = context.record.and_then(|record| record.active_operation());
            let is_start = operation.is_some_and(|operation| operation.kind() == Kind::Start);
            let command = if is_start { "start" } else { "deploy" };
            let headline = format!("cannot start from {}", point.path);
            Error::Rejected(incompatible.explain(&headline, command, None))
        })?;
        state = Some(own);
    }
    skips::apply(&history.skipped, graph, context.connectors);
    let start = Start {
        graph,
        state: state.as_ref().and_then(State::manifest),
        is_latest: state.as_ref().is_some_and(|state| state.is_latest),
    };
    let contents = contents_after_edit(start, &edit, context.connectors);
    let (pending, own) = history.after_start(start, version, &contents)?;
    graph.ledger = Some(Box::new(own.clone()));
    Ok(Launch { pending, own })
}
