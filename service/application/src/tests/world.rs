//! A simulated cluster: the log, a leader that can die at any moment, and the effects.

use std::sync::Arc;

use crate::reconcile::{
    self, Command, Decision, Effect, Limits, Observation, Outcome, PlannedVersion, RecordExt as _,
    Refusal, Request, Round, VersionExt as _, change, layout,
};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::application_snapshot::Status as SnapshotStatus;
use weir_proto::v1::{self, JobState};

use super::commands::update;
use super::jobs::{Code, Job, Outside};

const LIMITS: Limits = Limits {
    rollback_window_ms: 3000,
    stop_timeout_ms: 10_000,
    step_timeout_ms: 30_000,
};
const EVENTS_MAX: usize = 50_000;

pub struct World {
    pub random: StdRng,
    pub now_ms: i64,
    pub record: Option<v1::ApplicationRecord>,
    pub jobs: Vec<Job>,
    pub outside: Outside,
    pub slots: u32,
    pub has_profiles: bool,
    /// Every storage call fails while this is set.
    pub storage_is_down: bool,
    /// The paths of snapshots that other applications start from.
    pub borrowed: Vec<String>,
    pub taken_by: Option<&'static str>,
    /// Attached to every request.
    pub precondition: Option<v1::Precondition>,
    /// How often a version has been planned.
    pub plans: u32,
    pub removed_plans: Vec<String>,
    term: u64,
    elected_ms: i64,
    effects: Vec<(Effect, Outcome)>,
    /// Proposals whose answers were lost. The log may still get them.
    in_flight: Vec<v1::ChangeApplicationCommand>,
    counter: u64,
    /// The directories of the snapshots that a deletion has kept.
    kept: Vec<String>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            now_ms: 1_700_000_000_000,
            record: None,
            jobs: Vec::new(),
            outside: Outside::default(),
            slots: 4,
            has_profiles: false,
            storage_is_down: false,
            borrowed: Vec::new(),
            taken_by: None,
            precondition: None,
            plans: 0,
            removed_plans: Vec::new(),
            term: 1,
            elected_ms: 0,
            effects: Vec::new(),
            in_flight: Vec::new(),
            counter: 0,
            kept: Vec::new(),
        }
    }

    /// With version 1 running and some output committed.
    pub fn running(seed: u64) -> Self {
        let mut world = Self::new(seed);
        world.complete(update(Code::Good));
        world.run_until(|world| world.outside.committed > 3);
        world
    }

    pub fn record(&self) -> &v1::ApplicationRecord {
        self.record.as_ref().unwrap()
    }

    pub fn state(&self) -> &v1::ApplicationState {
        self.record().state()
    }

    pub fn active_job(&mut self) -> Option<&mut Job> {
        self.jobs.iter_mut().find(|job| !job.has_ended())
    }

    /// Sends the request twice, as a client does that has lost the answer.
    pub fn request(&mut self, mut command: Command) -> Result<Option<u64>, Refusal> {
        self.counter += 1;
        if let Command::Deploy(deploy) = &mut command
            && let Some(version) = &mut deploy.version
            && !deploy.always_new_version
        {
            version.plan_sha256 = self.counter.to_string();
        }
        if command
            == (Command::Delete {
                keep_snapshots: true,
            })
        {
            self.kept.push(layout::snapshots(&self.state().directory));
        }
        let requested_by = match command {
            Command::Rescale(_) => "autoscaler",
            _ => "user",
        };
        let request = Request {
            request_id: format!("request-{}", self.counter),
            requested_by: requested_by.to_owned(),
            reason: String::new(),
            precondition: self.precondition.clone(),
            command,
        };
        let record = self.record.clone().unwrap_or(v1::ApplicationRecord {
            name: "app".to_owned(),
            state: Some(v1::ApplicationState {
                directory: format!("/app-{:012x}", self.counter),
                ..Default::default()
            }),
            ..Default::default()
        });
        let accepted = reconcile::accept(&record, &request, self.now_ms)?;
        if let Some(change) = accepted.change {
            for version in &change.versions {
                let file = if version.is_planned() { "plan" } else { "code" };
                if version.copy_of == 0 {
                    let path = format!("{}/{file}", record.directory_of(version));
                    self.outside.files.insert(path, 0);
                }
            }
            assert!(self.append(&v1::ChangeApplicationCommand {
                change: Some(change),
                ..Default::default()
            }));
        }
        let again = reconcile::accept(self.record(), &request, self.now_ms).unwrap();
        assert_eq!(again.change, None);
        assert!(accepted.operation.is_none() || accepted.operation == again.operation);
        Ok(accepted.operation.map(|it| it.id))
    }

    pub fn complete(&mut self, command: Command) -> v1::ApplicationOperation {
        let id = self.request(command).unwrap().unwrap();
        self.settle();
        self.record().operation(id).unwrap().clone()
    }

    /// Returns whether the log has accepted the command.
    fn append(&mut self, command: &v1::ChangeApplicationCommand) -> bool {
        let change = command.change.as_ref().unwrap();
        let Ok(after) = change::apply(self.record.as_ref(), change) else {
            return false;
        };
        if command.job.is_some() || after.is_none() {
            let is_replay = command
                .job
                .iter()
                .flat_map(|job| &job.graph)
                .any(|graph| graph.replay.is_some());
            let may_stay = |job: &Job| job.has_ended() || (is_replay && job.round() == 0);
            assert!(self.jobs.iter().all(may_stay), "a job is still active");
        }
        let target = |it: &v1::ApplicationRecord| it.target_version().unwrap().number;
        if let Some(after) = after.as_ref().filter(|it| it.state().increasing_versions) {
            assert_eq!(target(after), after.state().last_version);
        }
        self.record = after.or(change.remainder.clone());
        if let Some(new) = &command.job {
            self.jobs.push(Job::new(new, &self.outside));
        }
        let record = self.record.as_ref();
        let is_needed = |id: &str| record.is_some_and(|it| change::needs_job(it, id));
        for job in self
            .jobs
            .extract_if(.., |job| !is_needed(&job.record.job_id))
        {
            assert!(job.has_ended(), "a running job has no owner");
            self.outside.remove(&job.directory());
        }
        true
    }

    pub fn kill_leader(&mut self) {
        // Its last decision may or may not have reached the log.
        if let Some(Decision::Write(command)) = self.decide()
            && self.random.random()
        {
            self.append(&command);
        }
        for (effect, outcome) in std::mem::take(&mut self.effects) {
            let is_pending = matches!(outcome, Outcome::Pending(_));
            match (effect, self.random.random_range(0..3)) {
                (effect, 0) if is_pending => drop(self.perform(&effect)),
                (Effect::Savepoint { path, .. } | Effect::Copy { to: path, .. }, 1)
                    if is_pending =>
                {
                    self.outside.files.insert(format!("{path}/part"), 0);
                }
                _ => {}
            }
        }
        self.in_flight.clear();
        self.term += 1;
        self.elected_ms = self.now_ms;
    }

    /// All jobs end at their last checkpoint, and another cluster continues with the record.
    pub fn recover(&mut self, may_run: bool) {
        self.kill_leader();
        for job in self.jobs.iter_mut().filter(|job| !job.has_ended()) {
            job.record.set_state(JobState::Canceled);
        }
        let mut jobs = self.jobs.iter().map(|job| &job.record);
        self.record = Some(reconcile::recovered(
            self.record(),
            jobs.find(|job| job.job_id == self.state().job_id),
            may_run,
            "user",
            self.now_ms,
        ));
    }

    fn decide(&mut self) -> Option<Decision> {
        self.counter += 1;
        let record = self.record.as_ref()?;
        let mut jobs = self.jobs.iter();
        let job = jobs.find(|job| job.record.job_id == record.state().job_id);
        let replay_id = record.state().replay.as_ref().map(|replay| &replay.job_id);
        let replay = self
            .jobs
            .iter()
            .find(|job| Some(&job.record.job_id) == replay_id);
        let observation = Observation {
            now_ms: self.now_ms,
            term: self.term,
            leading_ms: self.now_ms - self.elected_ms,
            limits: LIMITS,
            job: job.map(|job| &job.record),
            job_waits: job.is_some_and(|job| !job.has_ended() && job.parallelism() > self.slots),
            running_ms: (job.filter(|job| job.runs()))
                .map_or(0, |job| self.now_ms - job.running_since_ms),
            replay: replay.map(|job| &job.record),
            completed_round: replay.map_or(0, |job| job.completed_round),
            follows_interruption: false,
            has_profiles: self.has_profiles,
            has_default_profile: self.has_profiles,
            outcomes: &self.effects,
            taken_by: self.taken_by,
            new_job_id: &format!("job-{}", self.counter),
        };
        Some(reconcile::step(record, &observation))
    }

    fn reconcile(&mut self) {
        match self.decide() {
            Some(Decision::Write(command)) => {
                if self.random.random_ratio(9, 10) {
                    assert!(self.append(&command));
                }
                if self.random.random_ratio(1, 4) {
                    self.in_flight.push(*command);
                }
            }
            Some(Decision::Run(wanted)) => {
                self.effects.retain(|(effect, _)| wanted.contains(effect));
                for effect in wanted {
                    if !self.effects.iter().any(|(known, _)| *known == effect) {
                        self.effects.push((effect, Outcome::Pending(String::new())));
                    }
                }
            }
            None => self.effects.clear(),
        }
    }

    /// One random event.
    pub fn tick(&mut self) {
        self.now_ms += 10;
        match self.random.random_range(0..10) {
            0..4 => self.reconcile(),
            4..7 if !self.effects.is_empty() => {
                let index = self.random.random_range(0..self.effects.len());
                if let (effect, Outcome::Pending(_)) = self.effects[index].clone() {
                    self.effects[index].1 = self.perform(&effect);
                }
            }
            7 => {
                if let Some(command) = self.in_flight.pop() {
                    self.append(&command);
                }
            }
            _ => {
                for job in &mut self.jobs {
                    job.advance(&mut self.outside, self.slots, self.now_ms);
                }
            }
        }
    }

    fn perform(&mut self, effect: &Effect) -> Outcome {
        let pending = Outcome::Pending(String::new());
        match effect {
            Effect::Plan { .. }
            | Effect::Prepare { .. }
            | Effect::BeginRound(_)
            | Effect::FindUncommitted { .. }
            | Effect::Copy { .. }
            | Effect::Remove { .. }
            | Effect::RemovePlan { .. }
                if self.storage_is_down =>
            {
                return Outcome::Pending("the storage is down".to_owned());
            }
            Effect::Plan { version, .. } => {
                self.plans += 1;
                return self.plan(*version);
            }
            Effect::Prepare {
                version,
                parallelism,
                restore,
                profile,
                ..
            } => return self.prepare(*version, *parallelism, profile, restore),
            Effect::BeginRound(round) => return self.begin_round(round),
            Effect::FindUncommitted { .. } => return Outcome::Uncommitted(vec!["out".to_owned()]),
            Effect::Reserve { slots, .. } if *slots > self.slots => return pending,
            Effect::Reserve { .. } => {}
            Effect::Copy { from, to } | Effect::Convert { from, to } => {
                match self.outside.files.get(from) {
                    Some(position) => drop(self.outside.files.insert(to.clone(), *position)),
                    None => return Outcome::failed(format!("{from} is gone")),
                }
            }
            Effect::Remove { path } if self.borrowed.contains(path) => return pending,
            Effect::Remove { path } => self.outside.remove(path),
            Effect::RemovePlan { sha256, .. } => self.removed_plans.push(sha256.clone()),
            Effect::Suspend { job_id, .. }
            | Effect::Cancel { job_id }
            | Effect::Rescale { job_id, .. }
            | Effect::Savepoint { job_id, .. } => return self.ask_job(job_id, effect),
        }
        Outcome::Done
    }

    fn ask_job(&mut self, job_id: &str, effect: &Effect) -> Outcome {
        let mut active = self.jobs.iter_mut().filter(|job| !job.has_ended());
        let Some(job) = active.find(|job| job.record.job_id == job_id) else {
            return Outcome::failed("the job has ended");
        };
        match effect {
            Effect::Cancel { .. } => job.record.set_state(JobState::Cancelling),
            Effect::Suspend { .. } if job.can_snapshot() => {
                job.finish(&mut self.outside, self.now_ms)
            }
            Effect::Suspend { .. } => return Outcome::Pending(String::new()),
            // Stands for the checkpoint timeout.
            _ if job.code == Code::Hanging && job.runs() && self.random.random_ratio(999, 1000) => {
                return Outcome::Pending(String::new());
            }
            _ if !job.can_snapshot() => {
                return Outcome::failed("the job is not running");
            }
            Effect::Savepoint { path, .. } => {
                job.snapshot(&mut self.outside, Some(path), self.now_ms)
            }
            Effect::Rescale { parallelism, .. } => {
                job.snapshot(&mut self.outside, None, self.now_ms);
                job.record.graph.as_mut().unwrap().vertices[0].parallelism = *parallelism;
            }
            _ => unreachable!(),
        }
        Outcome::Done
    }

    fn plan(&mut self, number: u64) -> Outcome {
        let found = self
            .record
            .as_ref()
            .and_then(|it| Some((it, it.version(number)?)));
        let Some((record, version)) = found else {
            return Outcome::failed("deleted");
        };
        if version.spec.as_ref().unwrap().description == Code::Invalid.name() {
            return Outcome::failed("syntax error");
        }
        let path = format!("{}/plan", record.directory_of(version));
        self.outside.files.insert(path, 0);
        Outcome::Planned(PlannedVersion {
            plan_sha256: format!("plan-{number}"),
            program_sha256: version.program_sha256.clone(),
            parallelism: version.parallelism,
            ..Default::default()
        })
    }

    fn prepare(
        &self,
        number: u64,
        parallelism: u32,
        profile: &str,
        restore: &v1::Restore,
    ) -> Outcome {
        let Some(record) = &self.record else {
            return Outcome::failed("deleted");
        };
        let directory = &layout::home(&record.state().directory, profile);
        let plan = format!(
            "{}/plan",
            record.directory_of(record.version(number).unwrap())
        );
        if !self.outside.files.contains_key(&plan) {
            return Outcome::failed(format!("{plan} is gone"));
        }
        let code = &record
            .version(number)
            .unwrap()
            .spec
            .as_ref()
            .unwrap()
            .description;
        let job = self.jobs.last().map(|job| &job.record);
        let has_state = matches!(record.restore_point(restore, job), Ok(Some(_)));
        if has_state && Code::named(code) == Code::Incompatible && !restore.allow_non_restored_state
        {
            return Outcome::failed("the state does not fit");
        }
        let graph = Arc::new(v1::JobGraph {
            name: code.clone(),
            profile: profile.to_owned(),
            vertices: vec![v1::Vertex {
                parallelism,
                ..Default::default()
            }],
            checkpoint: Some(v1::CheckpointConfig {
                interval_ms: 10_000,
                directory: layout::checkpoints(directory),
                ..Default::default()
            }),
            ..Default::default()
        });
        let pending = record.state().ledger.clone().unwrap_or_default();
        let own = v1::Ledger {
            serial: pending.serial + 1,
            uncommitted: None,
            ..pending.clone()
        };
        Outcome::Prepared {
            graph,
            ledgers: Some(Box::new((pending, own))),
        }
    }

    fn begin_round(&mut self, round: &Round) -> Outcome {
        let empty = v1::Restore {
            kind: v1::restore::Kind::None.into(),
            ..Default::default()
        };
        let mut graph = match self.prepare(
            round.version,
            round.parallelism,
            &self.state().profile,
            &empty,
        ) {
            Outcome::Prepared { graph, .. } => Arc::unwrap_or_clone(graph),
            failed => return failed,
        };
        let current = self
            .jobs
            .iter()
            .find(|job| job.record.job_id == self.state().job_id);
        let has_ended = current.is_none_or(Job::has_ended);
        let point = self
            .record()
            .latest_restore_point(current.map(|job| &job.record));
        let Some(limit) = point.and_then(|point| self.outside.files.get(&point.path)) else {
            return Outcome::failed("there is no checkpoint");
        };
        graph.options.insert("limit".to_owned(), limit.to_string());
        graph.replay = Some(Box::new(v1::Replay {
            round: round.number,
            is_last: round.is_last,
            ..Default::default()
        }));
        if round.number == 1 {
            return Outcome::Prepared {
                graph: Arc::new(graph),
                ledgers: None,
            };
        }
        if let Some(job) = self
            .jobs
            .iter_mut()
            .find(|job| job.runs() && job.completed_round + 1 == round.number)
        {
            assert!(has_ended || !round.is_last, "two jobs write");
            job.begin_round(graph);
        }
        Outcome::Pending(String::new())
    }

    pub fn run_until(&mut self, condition: impl Fn(&Self) -> bool) {
        for _ in 0..EVENTS_MAX {
            if condition(self) {
                return;
            }
            self.tick();
        }
        panic!("stuck: {:#?}\n{:#?}", self.record, self.effects);
    }

    /// Whether no operation is in progress and no file waits for its deletion.
    pub fn is_idle(&self) -> bool {
        self.record.as_ref().is_none_or(|record| {
            let state = record.state();
            let mut snapshots = record.snapshots.iter();
            let is_busy = |it: &v1::SnapshotOperation| it.status() == Status::InProgress;
            let is_leaving = record.is_remainder() && record.snapshots.is_empty();
            state.queue.is_empty()
                && state.replay.is_none()
                && !is_leaving
                && !snapshots.any(|it| it.operations.iter().any(is_busy))
        })
    }

    pub fn settle(&mut self) {
        self.run_until(Self::is_idle);
    }

    /// Settles, and checks that the store holds exactly what the record refers to.
    pub fn assert_consistent(&mut self) {
        let has_garbage =
            |world: &Self| world.record.iter().any(|it| !it.state().garbage.is_empty());
        self.settle();
        if has_garbage(self) {
            self.now_ms += 600_000;
        }
        self.run_until(|world| world.is_idle() && !has_garbage(world));
        let mut expected: Vec<String> = self.jobs.iter().map(Job::directory).collect();
        expected.push("/exports".to_owned());
        expected.extend(self.kept.clone());
        if let Some(record) = &self.record {
            let versions = record.versions.iter();
            expected.extend(versions.map(|it| record.directory_of(it)));
            let snapshots = record.snapshots.iter();
            for snapshot in snapshots.filter(|it| it.status() != SnapshotStatus::Failed) {
                assert!(
                    self.outside.files.contains_key(&snapshot.path),
                    "{snapshot:?}"
                );
                expected.push(snapshot.path.clone());
            }
        }
        for path in self.outside.files.keys() {
            let is_in = |it: &String| path == it || path.starts_with(&format!("{it}/"));
            assert!(expected.iter().any(is_in), "{path} has leaked");
        }
        assert!(self.jobs.len() <= 2, "{} jobs are pinned", self.jobs.len());
    }
}
