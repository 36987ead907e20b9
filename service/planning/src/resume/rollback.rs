//! Chooses the version and the state of a rollback.

use std::collections::BTreeSet;

use weir_application::reconcile::{
    RecordExt as _, VersionExt as _, check_no_backfill, check_owned, rollback_default,
    stored_plan_refusal, undo_choice_of_state,
};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_edits::ledger::History;
use weir_job::Capabilities;
use weir_proto::v1;

use super::runnable_plan;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::state::{Incompatible, State, check, check_not_drained, effects, with_settings};
use crate::{backfill, ledger};

/// A rollback that has passed its checks.
#[derive(Default)]
pub struct Rollback {
    pub restore: v1::Restore,
    /// Set if it replays the input.
    pub backfill: Option<v1::Backfill>,
    /// Without its operation.
    pub response: v1::RollbackApplicationResponse,
}

/// The version that a request returns to.
pub fn rollback_target<'a>(
    record: &'a v1::ApplicationRecord,
    request: &v1::RollbackApplicationRequest,
) -> Result<&'a v1::ApplicationVersion> {
    check_owned(record)?;
    check_no_backfill(record)?;
    let name = &record.name;
    let number = match request.to_version {
        0 => rollback_default(record, request.always_new_version).unwrap_or(0),
        chosen => chosen,
    };
    if number == 0 {
        let message = format!("application '{name}' has no earlier version to roll back to");
        return Err(Error::rejected(ErrorCode::NoPreviousVersion, message));
    }
    record.version(number).ok_or_else(|| {
        let history = Action::ListVersions.worded(format!("`weir app history {name}`"));
        let message = format!(
            "application '{name}' has no version {number}; {history} shows those that are kept"
        );
        Error::Rejected(Problem::new(ErrorCode::NoVersion, message).marking(history))
    })
}

/// Chooses the state that the version starts from.
pub async fn rollback(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    request: &v1::RollbackApplicationRequest,
) -> Result<Rollback> {
    let is_stopped = record.state().desired_state() != v1::DesiredState::Running;
    if (!is_stopped || request.backfill.is_some()) && !request.allow_repeated_output {
        check_not_drained(context, &v1::Restore::default()).await?;
    }
    // Its operation plans the version and checks the state.
    if !version.is_planned() && request.backfill.is_none() {
        return Ok(Rollback::default());
    }
    let mut record = record.clone();
    undo_choice_of_state(record.state.get_or_insert_default());
    let record = &record;
    let context = Context {
        record: Some(record),
        ..context
    };
    let mut restore = v1::Restore::default();
    if record.state().resume.is_some() {
        restore.set_kind(v1::restore::Kind::Latest);
    }
    if let Some(options) = request.backfill {
        return replay(context, record, version, restore, options).await;
    }
    let graph = runnable_plan(context, record, version, &restore).await?;
    restore = with_settings(restore, &graph);
    let mut state = State::find(context, &restore).await?;
    let mut response = v1::RollbackApplicationResponse::default();
    let incompatible = state
        .as_ref()
        .and_then(|state| check(&graph, state, &restore).err());
    let repeats_rows = incompatible
        .as_ref()
        .is_some_and(|found| found.repeats_rows);
    let fits = incompatible.is_none() || repeats_rows;
    let missing = missing_state(context, record, version, &graph, state.as_ref()).await?;
    let gaps = (!missing.is_empty()).then(|| Incompatible::because(missing.join("\n")));
    if let Some(incompatible) = incompatible.or(gaps) {
        let history = ledger::load(context, true).await?;
        match Rewind::to(record, version, &graph, &history, context.cluster.now_ms()) {
            Some(rewind) if request.allow_repeated_output && !rewind.precedes_backfill => {
                restore.set_kind(v1::restore::Kind::Snapshot);
                restore.source = rewind.snapshot;
                // Fails here, and not after the job has stopped, if the snapshot is unreadable.
                state = State::find(context, &restore).await?;
                response
                    .warnings
                    .push(format!("the rollback {}", rewind.consequence));
            }
            // A sink without its state would count its files from 0 again.
            None if request.allow_repeated_output && fits && request.stored_plan => {
                return Err(stored_plan_refusal().into());
            }
            None if request.allow_repeated_output && fits => {
                restore.allow_non_restored_state |= repeats_rows;
                response.warnings = missing;
            }
            rewind => {
                let (name, reasons) = (&record.name, incompatible.reasons());
                return Err(refusal(name, version.number, &graph, reasons, rewind));
            }
        }
    }
    if record.state().resume.is_none() && record.state().pending_restore.is_some() {
        let origin = state.as_ref().map_or("empty state", |state| &state.origin);
        response.warnings.push(format!(
            "the application has no state of its own, so it still starts from {origin}, as an earlier request has chosen"
        ));
    }
    response.effects = effects(&graph, state.as_ref(), context.connectors)?;
    response.verdict = state.and_then(|state| check(&graph, &state, &restore).ok()?);
    Ok(Rollback {
        restore,
        backfill: None,
        response,
    })
}

async fn replay(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    restore: v1::Restore,
    options: v1::Backfill,
) -> Result<Rollback> {
    backfill::check_start(&options, context.cluster.now_ms())?;
    if !version.is_planned() {
        return Err(backfill::invalid(
            "that version has never been planned; deploy its code instead",
        ));
    }
    let profile = version.spec.as_ref().map_or("", |spec| &spec.profile);
    backfill::check_profile(record, context.config.profiles.effective(profile))?;
    let graph = runnable_plan(context, record, version, &restore).await?;
    let latest = State::find(context, &restore).await?;
    let latest = latest.ok_or_else(|| Error::Rejected(backfill::lacks_plan()))?;
    let approved = backfill::approve(context, record, &graph, &latest, options, false).await?;
    Ok(Rollback {
        restore,
        backfill: Some(approved.options),
        response: v1::RollbackApplicationResponse {
            warnings: approved.warnings,
            verdict: Some(approved.verdict),
            backfill: Some(approved.plan),
            ..Default::default()
        },
    })
}

/// One line for each operator whose state the later versions have dropped, so that it would start from nothing.
async fn missing_state(
    context: Context<'_>,
    record: &v1::ApplicationRecord,
    version: &v1::ApplicationVersion,
    graph: &v1::JobGraph,
    state: Option<&State>,
) -> Result<Vec<String>> {
    let target = record.target_version();
    let is_return = target.is_some_and(|target| target.number != version.number)
        && record
            .versions
            .iter()
            .any(|later| later.number > version.number)
        && record.may_have_run(version.number);
    if !is_return {
        return Ok(Vec::new());
    }
    let mut missing = Vec::new();
    if let Some(state) = state {
        missing = state.missing(graph);
        // An operator that is empty under the current version too, such as a source without state, loses nothing.
        let current = record
            .current_version()
            .filter(|_| graph.has_hosted_vertices());
        if let Some(current) = current.filter(|current| current.is_planned()) {
            let stateless = state.missing(&context.load_plan(record, current).await?);
            missing.retain(|line| !stateless.contains(line));
        }
    }
    // A queued operation will run the target version first, whose checkpoints lack what that version has dropped.
    let will_run = record.state().desired_state() == v1::DesiredState::Running
        && !record.state().queue.is_empty();
    if let Some(target) =
        target.filter(|target| will_run && missing.is_empty() && target.is_planned())
    {
        let plan = context.load_plan(record, target).await?;
        let coming = State::of_job(&plan, target.number, context.connectors)?;
        let stateless = coming.missing(&plan);
        missing = coming.missing(graph);
        missing.retain(|line| !stateless.contains(line));
    }
    Ok(missing)
}

/// A rollback to an earlier version's last snapshot.
struct Rewind {
    snapshot: String,
    /// Such as "starts from snapshot ..., so ...".
    consequence: String,
    /// The sinks no longer have the rows that the snapshot's state continues.
    precedes_backfill: bool,
}

impl Rewind {
    fn to(
        record: &v1::ApplicationRecord,
        version: &v1::ApplicationVersion,
        graph: &v1::JobGraph,
        history: &History,
        now_ms: i64,
    ) -> Option<Self> {
        let is_ready = |snapshot: &&v1::ApplicationSnapshot| {
            let writer = record.version(snapshot.version);
            let writer = writer.map_or(snapshot.version, |writer| writer.origin());
            writer == version.origin()
                && snapshot.status() == v1::application_snapshot::Status::Ready
        };
        let snapshots = record.snapshots.iter().filter(is_ready);
        let snapshot = snapshots.max_by_key(|snapshot| snapshot.created_ms)?;
        let operators = graph.operators();
        let sinks: BTreeSet<_> = operators
            .filter_map(|operator| match &operator.kind {
                Some(v1::operator::Kind::Sink(sink)) => Some(sink.table.as_str()),
                Some(v1::operator::Kind::Hosted(hosted))
                    if hosted.sink && graph.hosted.is_some() =>
                {
                    Some(operator.name.as_str())
                }
                _ => None,
            })
            .collect();
        let consequence = format!(
            "starts from snapshot '{}', so the output to '{}' for the input read in the last {} s \
             is written again",
            snapshot.name,
            Vec::from_iter(sinks).join("', '"),
            now_ms.saturating_sub(snapshot.created_ms).max(0) / 1000 + 1
        );
        Some(Self {
            snapshot: snapshot.name.clone(),
            consequence,
            precedes_backfill: snapshot.created_ms <= history.ledger.backfilled_ms,
        })
    }
}

fn refusal(
    name: &str,
    version: u64,
    graph: &v1::JobGraph,
    reasons: Problem,
    rewind: Option<Rewind>,
) -> Error {
    let rewinding = match rewind {
        Some(rewind) if rewind.precedes_backfill => format!(
            "a backfill has changed the sinks since snapshot '{}', so starting from it would leave wrong rows",
            rewind.snapshot
        ),
        Some(rewind) => format!(
            "with --allow-repeated-output, the rollback {}",
            rewind.consequence
        ),
        None => format!("no snapshot of version {version} is left"),
    };
    let redeploy = Action::RedeployDroppingState.worded(format!(
        "save the code that `weir app show {name} --version {version}` prints, and deploy it with `--name {name} --allow-non-restored-state`"
    ));
    let backfill = Action::RollBackWithBackfill.worded(format!(
        "run `weir app rollback {name} --to {version} --backfill`"
    ));
    let headline =
        format!("version {version} cannot continue from the current state, so nothing was changed");
    let dropping = "to drop the state that does not fit";
    let problem = reasons.wrapped(|reasons| {
        if Capabilities::of(graph).backfill {
            format!("{headline}; for exact results, {backfill}\n{reasons}\n  {rewinding}\n  {dropping} instead, {redeploy}")
        } else {
            format!("{headline}; {dropping}, {redeploy}\n{reasons}\n  {rewinding}")
        }
    });
    Error::Rejected(problem.marking(redeploy).marking(backfill))
}
