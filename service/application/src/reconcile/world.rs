//! The reconciler's inputs and outputs, and the context of one pass.

use std::sync::Arc;

use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::operation_progress::Step;

use super::draft::Draft;
use super::record::changes_job;

/// How long a job may be down before it counts as stuck rather than starting.
pub(super) const GRACE_MS: i64 = 3000;
/// How long after the rollback window a later operation waits for an update's first checkpoint.
const FIRST_CHECKPOINT_GRACE_MS: i64 = 10_000;

/// See `ApplicationsConfig`.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub rollback_window_ms: u64,
    pub stop_timeout_ms: i64,
    pub step_timeout_ms: i64,
}

/// Work outside the log. Each is safe to repeat and to abandon.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Plans a version that has no plan yet, and stores the plan with the version's files.
    Plan {
        operation: u64,
        version: u64,
        restore: v1::Restore,
    },
    /// Loads a version's plan, applies the parallelism and checks that it can restore the state.
    Prepare {
        /// Tells the checks of different operations and steps apart.
        key: (u64, i64),
        version: u64,
        parallelism: u32,
        profile: String,
        restore: v1::Restore,
    },
    /// Plans a round of a replay up to the application's newest positions. The graph of the first round is the outcome. Later
    /// ones go to the replay job, whose record shows the result.
    BeginRound(Round),
    /// Reads which sinks have output in a checkpoint whose commit is not confirmed.
    FindUncommitted {
        path: String,
    },
    /// Obtains slots, and keeps them while the effect is wanted.
    Reserve {
        operation: u64,
        slots: u32,
        /// What the plan or the field `memory` states.
        slot_bytes: Option<u64>,
        dedicated: bool,
        profile: String,
    },
    /// Stops a job at a final checkpoint. The job's record shows the result.
    Suspend {
        job_id: String,
        drain: bool,
    },
    /// Cancels a job. The job's record shows the result.
    Cancel {
        job_id: String,
    },
    Rescale {
        operation: u64,
        job_id: String,
        parallelism: u32,
    },
    Savepoint {
        job_id: String,
        path: String,
    },
    /// Copies a checkpoint or savepoint into a self-contained savepoint.
    Copy {
        from: String,
        to: String,
    },
    /// Writes a snapshot as a savepoint in Flink's canonical format.
    Convert {
        from: String,
        to: String,
    },
    /// Deletes a directory, once no other application or job can start from it.
    Remove {
        path: String,
    },
    /// Deletes a plan that no version has, and the files that only it needs.
    RemovePlan {
        /// The version whose directory has it.
        origin: u64,
        sha256: String,
    },
}

/// One round of the replay for a backfill.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Round {
    pub operation: u64,
    pub version: u64,
    pub parallelism: u32,
    pub options: v1::Backfill,
    /// From 1.
    pub number: u32,
    pub is_last: bool,
}

/// How far an effect has come under this leader.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It has not ended. The text says what it waits for, if that is known.
    Pending(String),
    Done,
    Planned(PlannedVersion),
    Prepared {
        graph: Arc<v1::JobGraph>,
        /// The application's ledger until the job has a checkpoint, and from then on. `None` for a replay.
        ledgers: Option<Box<(v1::Ledger, v1::Ledger)>>,
    },
    /// The SQL names of sinks.
    Uncommitted(Vec<String>),
    /// Repeating it will not help.
    Failed(Problem),
}

impl Outcome {
    /// A failure that has no code of its own.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::Failed(failure(message))
    }
}

/// An operation's error that has no code of its own.
pub(super) fn failure(message: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::OperationFailed, message)
}

/// Whether the job has completed a checkpoint since its last restart.
pub(super) fn has_recovered(job: &v1::JobRecord) -> bool {
    job.checkpoints
        .last()
        .is_some_and(|last| last.completed_ms >= job.restarted_ms)
}

/// Slot k of a job runs subtask k of every vertex.
pub(super) fn slots_of(graph: &v1::JobGraph) -> u32 {
    graph.widest_parallelism().unwrap_or(1)
}

/// The result of [`Effect::Plan`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PlannedVersion {
    pub plan_sha256: String,
    pub program_sha256: String,
    /// Replaces the version's Python bundle, if planning has inspected its functions.
    pub python_sha256: Option<String>,
    /// Likewise for its Java bundle.
    pub java_sha256: Option<String>,
    pub shared: Option<v1::SharedDefinitions>,
    pub flink_version: String,
    pub parallelism: u32,
    /// A version whose plan is the same apart from the parallelism, or 0.
    pub same_plan_as: u64,
    /// The plan's own settings allow it to drop state.
    pub allow_non_restored_state: bool,
}

impl PlannedVersion {
    pub fn apply_to(&self, version: &mut v1::ApplicationVersion) {
        version.plan_sha256.clone_from(&self.plan_sha256);
        version.program_sha256.clone_from(&self.program_sha256);
        version.flink_version.clone_from(&self.flink_version);
        version.parallelism = self.parallelism;
        version.shared.clone_from(&self.shared);
        if let (Some(code), Some(hash)) = (&mut version.code, &self.python_sha256) {
            code.python_sha256.clone_from(hash);
        }
        if let (Some(code), Some(hash)) = (&mut version.code, &self.java_sha256) {
            code.java_sha256.clone_from(hash);
        }
    }
}

/// The world as the leader sees it.
#[derive(Debug, Clone)]
pub struct Observation<'a> {
    pub now_ms: i64,
    /// The leader's term, from 1.
    pub term: u64,
    /// How long this leader has owned the application.
    pub leading_ms: i64,
    pub limits: Limits,
    /// The application's current or last job. It must be read after the outcomes.
    pub job: Option<&'a v1::JobRecord>,
    /// The job waits for slots.
    pub job_waits: bool,
    /// How long this leader has seen the job running without interruption.
    pub running_ms: i64,
    /// The replay job of a backfill.
    pub replay: Option<&'a v1::JobRecord>,
    /// The round after which that job waits; 0 if it does not.
    pub completed_round: u32,
    /// See [`super::was_interrupted`], for the jobs before the current one.
    pub follows_interruption: bool,
    /// The cluster has profiles, so an application that names none runs in `default`.
    pub has_profiles: bool,
    pub has_default_profile: bool,
    pub outcomes: &'a [(Effect, Outcome)],
    /// See `ApplicationState.taken_by`.
    pub taken_by: Option<&'a str>,
    /// For a job that this step submits.
    pub new_job_id: &'a str,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Decision {
    /// Append this to the log and step again. Running effects continue meanwhile.
    Write(Box<v1::ChangeApplicationCommand>),
    /// Start these effects unless they were started, and abandon and forget all others.
    Run(Vec<Effect>),
}

/// One call of [`super::step`].
pub(super) struct Pass<'a> {
    pub draft: Draft,
    pub world: &'a Observation<'a>,
    /// The job to submit, and the delay of its first checkpoint.
    pub submission: Option<(v1::NewJob, u64)>,
    pub is_deleted: bool,
    effects: Vec<Effect>,
}

impl<'a> Pass<'a> {
    pub fn new(draft: Draft, world: &'a Observation<'a>) -> Self {
        Self {
            draft,
            world,
            submission: None,
            is_deleted: false,
            effects: Vec::new(),
        }
    }

    pub fn into_decision(self, before: &v1::ApplicationRecord) -> Decision {
        let Some(change) = self.draft.into_change(before, self.world.now_ms) else {
            return Decision::Run(self.effects);
        };
        let (job, delay_ms) = self.submission.unzip();
        Decision::Write(Box::new(v1::ChangeApplicationCommand {
            change: Some(change),
            job,
            first_checkpoint_delay_ms: delay_ms.unwrap_or(0),
        }))
    }

    /// Asks for an effect, and returns how far it has come.
    pub fn want(&mut self, effect: Effect) -> Outcome {
        let known = self.world.outcomes.iter().find(|(it, _)| *it == effect);
        let outcome = known.map(|(_, outcome)| outcome.clone());
        if !self.effects.contains(&effect) {
            self.effects.push(effect);
        }
        outcome.unwrap_or(Outcome::Pending(String::new()))
    }

    /// Like [`Self::want`], but the effect fails after the step timeout.
    pub fn want_in_time(&mut self, effect: Effect, since_ms: i64) -> Outcome {
        match self.want(effect) {
            Outcome::Pending(cause) if self.is_overdue(since_ms) => {
                Outcome::failed(self.timed_out(&cause))
            }
            outcome => outcome,
        }
    }

    /// Only time under this leader counts, so that an outage does not use up a step's timeout.
    pub fn age_ms(&self, since_ms: i64) -> i64 {
        let age_ms = self.world.now_ms.saturating_sub(since_ms);
        age_ms.min(self.world.leading_ms)
    }

    pub fn is_overdue(&self, since_ms: i64) -> bool {
        self.age_ms(since_ms) >= self.world.limits.step_timeout_ms
    }

    pub fn timed_out(&self, cause: &str) -> String {
        let seconds = self.world.limits.step_timeout_ms / 1000;
        let separator = if cause.is_empty() { "" } else { ": " };
        format!("timed out after {seconds} s ('applications.step_timeout_ms'){separator}{cause}")
    }

    pub fn job(&self) -> Option<&'a v1::JobRecord> {
        let job = self.world.job;
        job.filter(|job| job.job_id == self.draft.state.job_id)
    }

    pub fn job_id(&self) -> String {
        self.draft.state.job_id.clone()
    }

    pub fn job_state(&self) -> v1::JobState {
        self.job().map(|job| job.state()).unwrap_or_default()
    }

    pub fn job_restarts(&self) -> u32 {
        self.job().map_or(0, |job| job.restarts)
    }

    pub fn job_has_checkpoint(&self) -> bool {
        self.job().is_some_and(|job| !job.checkpoints.is_empty())
    }

    /// `None` unless the job has a parallelism that a rescale sets.
    pub fn job_parallelism(&self) -> Option<u32> {
        let graph = self.job()?.graph.as_ref()?;
        let scalable = graph.vertices.iter();
        let scalable = scalable.filter(|it| !it.fixed_parallelism && !it.own_parallelism);
        let parallelism = scalable.map(|it| it.parallelism).max();
        parallelism.filter(|_| graph.adaptive.is_none())
    }

    /// The ID of a waiting operation that will stop or replace the job.
    pub fn successor(&self) -> Option<u64> {
        let mut waiting = self.draft.state.queue.iter().skip(1);
        let successor = waiting.find(|it| changes_job(it.kind()));
        successor.map(|it| it.operation_id)
    }

    /// The successor, if the step makes no progress and should give way to it.
    pub fn gives_way_to(&self, progress: &v1::OperationProgress) -> Option<u64> {
        let age_ms = self.age_ms(progress.step_started_ms);
        let is_down = self.world.job_waits || self.job_restarts() > progress.restarts;
        // A job whose sink is unreachable runs, but never completes its first checkpoint.
        let is_unconfirmed = progress.step() == Step::Await
            && self.job_state() == v1::JobState::Running
            && age_ms >= self.world.limits.rollback_window_ms as i64 + FIRST_CHECKPOINT_GRACE_MS;
        let is_stuck = (is_down && age_ms >= GRACE_MS)
            || is_unconfirmed
            || age_ms >= self.world.limits.stop_timeout_ms;
        self.successor().filter(|_| is_stuck)
    }

    pub fn give_way_if_stuck(&mut self, progress: &v1::OperationProgress) {
        if let Some(successor) = self.gives_way_to(progress) {
            self.supersede(progress, successor);
        }
    }

    pub fn enter(&mut self, progress: &mut v1::OperationProgress, step: Step, description: &str) {
        progress.set_step(step);
        progress.step_started_ms = self.world.now_ms;
        progress.restarts = self.job_restarts();
        self.draft
            .note(progress.operation_id, description, self.world.now_ms);
    }

    /// Ends the operation. It has failed if an error was added to it.
    pub fn finish(&mut self, progress: &v1::OperationProgress) {
        let id = progress.operation_id;
        let status = match self.draft.has_error(id) {
            true => Status::Failed,
            false => Status::Successful,
        };
        self.draft.end(id, status, self.world.now_ms);
    }

    pub fn fail(&mut self, progress: &v1::OperationProgress, error: &Problem) {
        self.draft.add_error(progress.operation_id, error);
        self.finish(progress);
    }

    /// Ends the operation in favor of a later one.
    pub fn supersede(&mut self, progress: &v1::OperationProgress, successor: u64) {
        let id = progress.operation_id;
        let status = match self.draft.has_error(id) {
            true => Status::Failed,
            false => Status::Cancelled,
        };
        let reason = format!("superseded by operation {successor}");
        self.draft
            .add_error(id, &Problem::new(ErrorCode::Cancelled, reason));
        self.draft.end(id, status, self.world.now_ms);
    }
}
