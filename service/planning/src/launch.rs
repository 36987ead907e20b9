//! The last check before a job is submitted, against the state that it really starts from.

use weir_application::reconcile::RecordExt as _;
use weir_edits::backfill::contents_after_edit;
use weir_edits::ledger::Start;
use weir_proto::v1;
use weir_proto::v1::application_operation::Kind;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::ledger;
use crate::state::{State, is_latest_point};

/// The snapshot that a job starts from.
pub struct Restored<'a> {
    pub point: &'a v1::RestorePoint,
    /// With the status of its commit.
    pub manifest: v1::Manifest,
}

/// What the application records about a job.
pub struct Launch {
    /// The most that is known of the sinks once it has run.
    pub contents: v1::SinkContents,
    /// The application's ledger once the job has a checkpoint.
    pub ledger: v1::Ledger,
}

/// Adapts the graph of a version to its state. `restored` is `None` without state, and for a savepoint of Flink.
pub async fn prepare(
    context: Context<'_>,
    version: u64,
    graph: &mut v1::JobGraph,
    restored: Option<Restored<'_>>,
) -> Result<Launch> {
    let history = ledger::history(context).await?;
    let mut most = v1::SinkContents::Complete;
    let mut state = None;
    if let Some(Restored { point, manifest }) = restored {
        let own = State::of_manifest(manifest, point.path.clone(), context.connectors);
        let own = own.with_history(history.clone(), is_latest_point(context, point));
        let edit = own
            .restore_into(graph, point.allow_non_restored_state)
            .map_err(|incompatible| {
                let operation = context.record.and_then(|record| record.active_operation());
                let is_start = operation.is_some_and(|operation| operation.kind() == Kind::Start);
                let headline = format!("cannot start from {}", point.path);
                Error::Rejected(incompatible.explain(
                    &headline,
                    if is_start { "start" } else { "deploy" },
                    None,
                ))
            })?;
        if edit
            .verdict
            .is_some_and(|verdict| verdict.kind() != v1::edit_verdict::Kind::Exact)
        {
            most = v1::SinkContents::Partial;
        }
        state = Some(own);
    }
    let start = Start {
        graph,
        state: state.as_ref().and_then(State::manifest),
        is_latest: state.as_ref().is_some_and(|state| state.is_latest),
    };
    Ok(Launch {
        contents: contents_after_edit(start.graph, start.state, context.connectors).min(most),
        ledger: history.after_start(start, version)?,
    })
}
