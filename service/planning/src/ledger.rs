//! Reads an application's ledger, and checks a deletion against it.

use weir_application::reconcile::{RecordExt as _, choice_of_state, uncertain_checkpoint};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_edits::ledger::{Hazard, History, of_snapshot};
use weir_proto::v1::{self, SinkContents};
use weir_snapshot::SnapshotError;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::upgrade;

/// The history that matches the application's latest checkpoint.
pub async fn history(context: Context<'_>) -> Result<History> {
    let job = context.job();
    load(context, job.is_some_and(|job| !job.checkpoints.is_empty())).await
}

/// `includes_job`: the active job counts as having a checkpoint.
pub(crate) async fn load(context: Context<'_>, includes_job: bool) -> Result<History> {
    let mut history = History::empty(context.connectors);
    let Some(record) = context.record else {
        return Ok(history);
    };
    let state = record.state();
    history.identities.clone_from(&state.identities);
    history.skipped.clone_from(&state.skipped_records);
    let staged = state
        .next_ledger
        .as_ref()
        .filter(|_| includes_job && state.job_active);
    match staged.or(state.ledger.as_ref()) {
        Some(ledger) => history.ledger.clone_from(ledger),
        None if state.job_id.is_empty() => {}
        None => upgrade::ledger(context, record, &mut history).await?,
    }
    if history.ledger.serial == 0 {
        upgrade::complete_ledger(&mut history.ledger, state);
    }
    if let Some(mut later) = of_replay(context, state).await?
        && later.serial > history.ledger.serial
    {
        // Another backfill has failed since.
        if later.backfilled_ms < history.ledger.backfilled_ms {
            later.backfilled_ms = history.ledger.backfilled_ms;
            (later.sinks.iter_mut()).for_each(|sink| sink.set_contents(SinkContents::Unknown));
        }
        later.uncommitted = history.ledger.uncommitted.take();
        history.ledger = later;
    }
    Ok(history)
}

/// The ledger of a replay is only in its checkpoint, until the next job starts.
async fn of_replay(
    context: Context<'_>,
    state: &v1::ApplicationState,
) -> Result<Option<v1::Ledger>> {
    let job = context.cluster.job(&state.job_id);
    let is_replay = !state.job_active && job.is_none_or(|job| job.last_round.is_some());
    let Some(point) = (state.resume.as_ref()).filter(|point| is_replay && point.version != 0)
    else {
        return Ok(None);
    };
    match context.storage.manifest(&point.path).await {
        Err(error @ (SnapshotError::Store { .. } | SnapshotError::Timeout { .. })) => {
            Err(Error::failed(ErrorCode::Unavailable, error.to_string()))
        }
        // A corrupt checkpoint must not prevent a start from other state.
        read => Ok(read.ok().as_ref().and_then(of_snapshot)),
    }
}

/// Refuses a deletion that would lose output.
pub async fn check_deletion(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    request: &v1::DeleteApplicationRequest,
) -> Result<()> {
    let state = record.state();
    let is_guarded = !request.discard_uncommitted_output && state.taken_by.is_empty();
    if let Some(uncertain) = uncertain_checkpoint(state).filter(|_| is_guarded) {
        let choice = choice_of_state(uncertain, state.resume.as_ref());
        let message = format!(
            "application '{}' may have uncommitted output, so nothing was deleted; first {choice}, or pass --discard-uncommitted-output",
            record.name
        );
        return Err(Error::rejected(ErrorCode::WrongStatus, message));
    }
    // Another cluster, or a job that starts from the kept snapshot, can still commit it.
    if !is_guarded || request.keep_snapshots {
        return Ok(());
    }
    let output = uncommitted_output(context, record).await;
    let tables = output.unwrap_or_default().tables;
    if tables.is_empty() {
        return Ok(());
    }
    let name = &record.name;
    let start = Action::StartApplication.worded(format!("`weir app start {name}`"));
    let remedy = if state.job_active {
        "correct the cause of its failure first".to_owned()
    } else {
        format!("commit it with {start}")
    };
    let line = |table| format!("\n  {}", Hazard::Uncommitted { table });
    let details = String::from_iter(tables.into_iter().map(line));
    let message = format!(
        "application '{name}' may have uncommitted output, so nothing was deleted; {remedy}{details}\n  \
         to delete the application anyway, keep its snapshots or pass --discard-uncommitted-output"
    );
    Err(Error::Rejected(
        Problem::new(ErrorCode::WrongStatus, message).marking(start),
    ))
}

/// The ledger does not have it for a job that keeps failing, or for an application that an earlier release has stopped.
async fn uncommitted_output(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
) -> Option<v1::UncommittedOutput> {
    let state = record.state();
    let recorded = state
        .ledger
        .as_ref()
        .and_then(|ledger| ledger.uncommitted.clone());
    let job = context.cluster.job(&state.job_id);
    let point = record.latest_restore_point(job.as_deref());
    let Some(point) = point.filter(|point| point.version != 0 && recorded.is_none()) else {
        return recorded;
    };
    // A cancellation lets a working job complete its commit.
    let is_working = job.is_some_and(|job| {
        job.state() == v1::JobState::Running && job.restarted_ms < point.created_ms
    });
    if state.job_active && is_working {
        return None;
    }
    // A checkpoint that cannot be read must not keep an application from being deleted.
    let manifest = context.storage.manifest(&point.path).await.ok()?;
    Some(v1::UncommittedOutput {
        checkpoint_ms: point.created_ms,
        tables: weir_edits::uncommitted_tables(&manifest, context.connectors),
    })
}
