//! The steps of a backfill: a replay job catches up with the running job, which then stops, and the replay writes to the sinks.
//!
//! The replay writes only in its last round, which begins after the application's job has ended and takes a single checkpoint.
//! The new version is current exactly if that checkpoint is in the log.

use weir_common::ids::PREVIOUS_VERSION_SUFFIX;
use weir_common::problem::{ACCEPT_INEXACT, Action, ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::application_snapshot::Trigger;
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::operation_progress::Step;

use super::world::{GRACE_MS, Pass, failure, slots_of};
use super::{Effect, Outcome, Round, ledger, record};

/// Output pauses while the last round reads what has arrived during the round before it.
const SHORT_ROUND_MS: i64 = 1500;
const ROUNDS_MAX: u32 = 100;
/// Failures in a row after which a replay is given up. One that may have written gets more tries.
const REPLAY_FAILURES_MAX: u32 = 5;
const WRITE_FAILURES_MAX: u32 = 10;
/// Attempts to stop the running version. Each can take the step timeout.
const STOPS_MAX: usize = 5;
/// Failures are in a row unless they are this far apart.
const FAILURES_APART_MS: i64 = 300_000;

impl<'a> Pass<'a> {
    fn replay_job(&self, replay: &v1::ReplayProgress) -> Option<&'a v1::JobRecord> {
        self.world.replay.filter(|job| job.job_id == replay.job_id)
    }

    /// Whether a replay is left whose operation has ended or given up. The queue waits for its end.
    pub(super) fn has_stray_replay(&self) -> bool {
        let state = &self.draft.state;
        let owner = state
            .queue
            .first()
            .filter(|progress| progress.step() != Step::Abandon);
        let owner = owner.map(|progress| progress.operation_id);
        state
            .replay
            .as_ref()
            .is_some_and(|replay| Some(replay.operation_id) != owner)
    }

    /// Cancels a stray replay, and records the end of any. Its operation then has an error unless the sinks were written.
    pub(super) fn follow_replay(&mut self) {
        use v1::JobState::{Canceled, Failed, Finished};
        let Some(replay) = self.draft.state.replay.clone() else {
            return;
        };
        let job = self.replay_job(&replay);
        if job.is_some_and(|job| !matches!(job.state(), Finished | Canceled | Failed)) {
            if self.has_stray_replay() {
                self.want(Effect::Cancel {
                    job_id: replay.job_id,
                });
            }
            return;
        }
        self.draft.state.replay = None;
        let last_round = job.and_then(|job| job.last_round);
        if let Some((job, round)) = job.zip(last_round)
            && let Some(last) = job.checkpoints.last()
            && last.checkpoint_id >= round.first_checkpoint_id
        {
            return self.adopt_replay(&replay, job);
        }
        let (id, version) = (replay.operation_id, replay.version);
        if !self.draft.has_error(id) {
            self.draft.add_error(id, &replay_failure(job));
        }
        if last_round.is_some_and(|round| !round.is_atomic) {
            ledger::note_partial_backfill(&mut self.draft.state, self.world.now_ms);
            let warning = format!(
                "sinks without transactions may have a part of the result of version {version}, and lack rows of the running version; repeat the backfill to repair them"
            );
            self.draft.add_error(id, &failure(warning));
        }
    }

    fn adopt_replay(&mut self, replay: &v1::ReplayProgress, job: &v1::JobRecord) {
        debug_assert!(!self.draft.state.job_active);
        self.draft.adopt(&v1::OperationProgress {
            version: replay.version,
            parallelism: replay.parallelism,
            ..Default::default()
        });
        self.draft.clear_error(replay.operation_id);
        let state = &mut self.draft.state;
        // Release 0.3.0 has staged the ledger of a replay, whose checkpoint lacks it.
        ledger::advance(state);
        state.set_sink_contents(v1::SinkContents::Unknown);
        state.job_id.clone_from(&job.job_id);
        state.resume = record::latest_of_job(job, replay.version);
        state.replaced = None;
        state.pending_restore = None;
        state.set_ending(Ending::Stopped);
        state.error.clear();
    }

    pub(super) fn enter_replay(&mut self, progress: &mut v1::OperationProgress) {
        let description = format!("replaying the input for version {}", progress.version);
        self.enter(progress, Step::Replay, &description);
    }

    pub(super) fn replay(&mut self, progress: &mut v1::OperationProgress) {
        if let Some(successor) = self.successor() {
            return self.supersede(progress, successor);
        }
        let Some(mut replay) = self.draft.state.replay.take() else {
            return if self.draft.has_error(progress.operation_id) {
                self.after_replay(progress)
            } else {
                self.begin_replay(progress)
            };
        };
        if self.job_state() != v1::JobState::Running || self.job_restarts() != progress.restarts {
            (replay.steady_since_ms, progress.restarts) = (0, self.job_restarts());
        } else if replay.steady_since_ms == 0 {
            replay.steady_since_ms = self.world.now_ms;
        }
        if self.has_recovered(&replay) {
            replay.recovered_restarts = self.job_restarts();
        }
        if let Some(error) = self.run_round(progress, &mut replay) {
            self.abandon(progress, &error);
        } else if self.world.completed_round == replay.round {
            self.after_round(progress, &mut replay);
        }
        self.draft.state.replay = Some(replay);
    }

    /// Submits the job with the graph of the first round, once there are slots for both jobs.
    fn begin_replay(&mut self, progress: &mut v1::OperationProgress) {
        let since_ms = progress.step_started_ms;
        let graph = match self.want_in_time(Effect::BeginRound(round_of(progress, 1)), since_ms) {
            Outcome::Prepared { graph, .. } => graph,
            Outcome::Failed(error) => return self.fail(progress, &error),
            _ => return,
        };
        let running = self.job().and_then(|job| job.graph.as_ref());
        let running = running.filter(|_| self.draft.state.job_active);
        progress.slots = slots_of(&graph) + running.map_or(0, slots_of);
        match self.want_in_time(self.reservation(progress), since_ms) {
            Outcome::Pending(_) => return,
            Outcome::Failed(error) => {
                let error = error
                    .wrapped(|text| format!("a backfill needs slots for both versions: {text}"));
                return self.fail(progress, &error);
            }
            _ => {}
        }
        let job = v1::NewJob {
            job_id: self.world.new_job_id.to_owned(),
            graph: Some(v1::JobGraph::clone(&graph)),
            ..Default::default()
        };
        self.draft.state.replay = Some(v1::ReplayProgress {
            job_id: job.job_id.clone(),
            operation_id: progress.operation_id,
            version: progress.version,
            parallelism: progress.parallelism,
            round: 1,
            round_started_ms: since_ms,
            previous_round_ms: i64::MAX,
            restarts: 0,
            steady_since_ms: self.job().map_or(0, |job| self.last_recovery_ms(job)),
            recovered_restarts: self.job_restarts(),
        });
        self.submission = Some((job, 0));
    }

    /// Has the job begin the round, and returns the error if it must be given up.
    fn run_round(
        &mut self,
        progress: &v1::OperationProgress,
        replay: &mut v1::ReplayProgress,
    ) -> Option<Problem> {
        let job = self.replay_job(replay)?;
        if job.graph.as_ref()?.replay.as_ref()?.round < replay.round
            && let Outcome::Failed(error) = self.want_in_time(
                Effect::BeginRound(round_of(progress, replay.round)),
                replay.round_started_ms,
            )
        {
            return Some(error);
        }
        if self.world.now_ms - job.restarted_ms >= FAILURES_APART_MS
            || self.world.completed_round == replay.round
        {
            replay.restarts = job.restarts;
        }
        let limit = if progress.step() == Step::Write {
            WRITE_FAILURES_MAX
        } else {
            REPLAY_FAILURES_MAX
        };
        (job.restarts.saturating_sub(replay.restarts) >= limit).then(|| replay_failure(Some(job)))
    }

    /// Rounds get shorter as the replay catches up. It switches when another one would not help.
    fn after_round(
        &mut self,
        progress: &mut v1::OperationProgress,
        replay: &mut v1::ReplayProgress,
    ) {
        if !self.draft.state.job_active {
            return self.enter_write(progress, replay);
        }
        let round_ms = self.world.now_ms - replay.round_started_ms;
        let has_levelled_off = round_ms >= replay.previous_round_ms / 5 * 4
            && round_ms / 2 <= replay.previous_round_ms
            && round_ms <= self.world.limits.stop_timeout_ms;
        if !self.has_recovered(replay) {
            // Another round costs little, and their number bounds the wait.
            if round_ms < self.world.limits.stop_timeout_ms {
                return;
            }
            let failures = self
                .job_restarts()
                .saturating_sub(replay.recovered_restarts);
            if failures >= REPLAY_FAILURES_MAX {
                let error = format!(
                    "the running version keeps failing, so no checkpoint matches its sinks; remove the cause, or stop the application and {ACCEPT_INEXACT}"
                );
                let remedy = Action::AcceptInexact.worded(ACCEPT_INEXACT);
                return self.abandon(progress, &failure(error).marking(remedy));
            }
        } else if round_ms <= SHORT_ROUND_MS || has_levelled_off {
            return self.enter_stop(progress, Step::CutOver);
        }
        if replay.round >= ROUNDS_MAX {
            let error = format!(
                "the replay has not caught up after {ROUNDS_MAX} rounds; check that the running version is healthy, and raise the parallelism or applications.stop_timeout_ms, which limits the last round"
            );
            return self.abandon(progress, &failure(error));
        }
        replay.previous_round_ms = round_ms;
        self.next_round(replay);
    }

    /// After a failure, a job repeats up to one checkpoint interval. Until it has, its sinks have rows from beyond its positions,
    /// which a replay of it would not delete.
    fn has_recovered(&self, replay: &v1::ReplayProgress) -> bool {
        let graph = self.job().and_then(|job| job.graph.as_ref());
        let needed_ms = graph.map_or(GRACE_MS, recovery_ms);
        replay.steady_since_ms > 0 && self.world.now_ms - replay.steady_since_ms >= needed_ms
    }

    /// When the job last began to repeat input. At least 1.
    fn last_recovery_ms(&self, job: &v1::JobRecord) -> i64 {
        let started_ms = if self.world.follows_interruption {
            job.submitted_ms
        } else {
            1
        };
        job.restarted_ms.max(started_ms)
    }

    fn next_round(&self, replay: &mut v1::ReplayProgress) {
        replay.round += 1;
        replay.round_started_ms = self.world.now_ms;
    }

    /// Unlike other updates, it never cancels the job: only a final checkpoint matches what all sinks have received.
    pub(super) fn cut_over(&mut self, progress: &mut v1::OperationProgress) {
        if !self.draft.state.job_active {
            self.draft.state.set_ending(Ending::Stopped);
            let Some(mut replay) = self.draft.state.replay.take() else {
                return self.after_replay(progress);
            };
            self.enter_write(progress, &mut replay);
            self.draft.state.replay = Some(replay);
            return;
        }
        let is_stuck =
            self.job_restarts() > progress.restarts || self.is_overdue(progress.step_started_ms);
        if is_stuck && self.job_state() != v1::JobState::Stopping {
            let description = "replaying further, because the job did not stop at a checkpoint";
            if self.draft.times_noted(progress.operation_id, description) + 1 >= STOPS_MAX {
                let error = format!(
                    "the running version did not stop at a checkpoint in {STOPS_MAX} attempts; remove the cause of its slow or failing checkpoints, and repeat the backfill"
                );
                return self.abandon(progress, &failure(error));
            }
            if let Some(replay) = &mut self.draft.state.replay {
                replay.steady_since_ms = 0;
            }
            return self.enter(progress, Step::Replay, description);
        }
        let job_id = self.job_id();
        self.want(Effect::Suspend {
            job_id,
            drain: false,
        });
    }

    fn enter_write(
        &mut self,
        progress: &mut v1::OperationProgress,
        replay: &mut v1::ReplayProgress,
    ) {
        self.capture_checkpoint(progress, Trigger::Update);
        self.next_round(replay);
        self.enter(progress, Step::Write, "writing the result of the replay");
    }

    pub(super) fn write(&mut self, progress: &mut v1::OperationProgress) {
        debug_assert!(!self.draft.state.job_active);
        let Some(mut replay) = self.draft.state.replay.take() else {
            return self.after_replay(progress);
        };
        if let Some(error) = self.run_round(progress, &mut replay) {
            self.abandon(progress, &error);
        } else if self.is_write_stalled(&replay) {
            let error = self.timed_out(
                "the replay has not read the remaining input; check its sources and the free slots",
            );
            self.abandon(progress, &failure(error));
        }
        self.draft.state.replay = Some(replay);
    }

    /// Output is paused, so only the final checkpoint, which writes the result, may exceed the step timeout.
    fn is_write_stalled(&self, replay: &v1::ReplayProgress) -> bool {
        self.replay_job(replay).is_some_and(|job| {
            let is_writing = job.state() == v1::JobState::Running
                && job
                    .last_round
                    .is_some_and(|round| job.next_checkpoint_id > round.first_checkpoint_id);
            !is_writing && self.is_overdue(replay.round_started_ms.max(job.restarted_ms))
        })
    }

    /// The job is cancelled first, because it may complete its last round until then.
    fn abandon(&mut self, progress: &mut v1::OperationProgress, error: &Problem) {
        self.draft.add_error(progress.operation_id, error);
        self.enter(progress, Step::Abandon, "cancelling the replay");
    }

    pub(super) fn after_replay(&mut self, progress: &mut v1::OperationProgress) {
        debug_assert!(self.draft.state.replay.is_none());
        if self.draft.state.job_active {
            // A stop for the switch may have arrived late. If it succeeds, the version has to start again.
            if self.job_state() == v1::JobState::Stopping {
                return;
            }
            return self.fail(progress, &failure("the running version is unchanged"));
        }
        if self.draft.has_error(progress.operation_id) {
            return self.roll_back(progress);
        }
        // The sinks have the new version's rows, so there is no way back.
        progress.fallback = None;
        let description = format!("starting version {}", progress.version);
        self.enter(progress, Step::Launch, &description);
    }
}

/// How long a job takes to repeat the input that it had read after its last checkpoint.
fn recovery_ms(graph: &v1::JobGraph) -> i64 {
    let config = graph.checkpoint.as_ref();
    GRACE_MS.saturating_add_unsigned(config.map_or(0, |config| config.interval_ms))
}

/// Whether sinks may have rows from beyond the last checkpoint of these ended jobs, which are ordered newest first.
pub fn was_interrupted<'a>(
    jobs: impl IntoIterator<Item = &'a v1::JobRecord>,
    graph: &v1::JobGraph,
) -> bool {
    for job in jobs {
        if job.state() != v1::JobState::Finished {
            return true;
        }
        if job.last_round.is_some()
            || job.ended_ms - job.submitted_ms.max(job.restarted_ms) >= recovery_ms(graph)
        {
            return false;
        }
        if job.restarts > 0 {
            return true;
        }
    }
    false
}

fn round_of(progress: &v1::OperationProgress, round: u32) -> Round {
    Round {
        operation: progress.operation_id,
        version: progress.version,
        parallelism: progress.parallelism,
        options: progress.backfill.unwrap_or_default(),
        number: round,
        is_last: progress.step() == Step::Write,
    }
}

fn replay_failure(job: Option<&v1::JobRecord>) -> Problem {
    let cause = job
        .map(|job| job.error.as_str())
        .filter(|error| !error.is_empty());
    let cause = cause.unwrap_or("its job was cancelled");
    let message = if cause.contains(PREVIOUS_VERSION_SUFFIX) && !cause.contains(ACCEPT_INEXACT) {
        format!(
            "the replay failed in the previous version's query, which it runs to find the rows to delete; \
             if that query is at fault, deploy its correction without a backfill first, and then repeat the backfill; \
             if that is refused, leave out the rows on which it fails, whose keys then stay in the sink: {ACCEPT_INEXACT}\n  {cause}"
        )
    } else {
        format!("the replay failed: {cause}")
    };
    let mut problem = failure(message).marking(Action::AcceptInexact.worded(ACCEPT_INEXACT));
    if cause.contains(ACCEPT_INEXACT) {
        problem.code = ErrorCode::InexactBackfill;
    }
    problem
}
