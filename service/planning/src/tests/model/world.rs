//! Does for one application what the job manager does: it answers requests, runs the reconciler and performs its effects.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weir_application::reconcile::{
    self, Command, Decision, Effect, Limits, Observation, Outcome, RecordExt as _, Round,
};
use weir_common::problem::Problem;
use weir_proto::v1::restore::Kind;
use weir_proto::v1::{self, JobState};

use super::connector::CONNECTORS;
use super::design::Design;
use super::job::{self, Route, Row, Tables, routes};
use crate::context::{Candidate, Cluster, Context};
use crate::deploy::deploy;
use crate::error::{Error, Result};
use crate::launch::{self, Restored};
use crate::storage::load_plan;
use crate::tests::service::{NOW_MS, Service};
use crate::{backfill, resume};

const TICK_MS: i64 = 500;
const TICKS_MAX: usize = 2000;
const LIMITS: Limits = Limits {
    rollback_window_ms: 1000,
    stop_timeout_ms: 20_000,
    step_timeout_ms: 60_000,
};

#[derive(Debug)]
pub enum Change {
    Deploy(Design),
    /// From the savepoint with this path.
    Restore(Design, String),
    Rollback,
}

/// What a deployment or a rollback has said.
#[derive(Debug)]
pub struct Answer {
    pub plan: v1::JobGraph,
    pub verdict: Option<v1::EditVerdict>,
}

struct Job {
    record: v1::JobRecord,
    /// Under the UIDs of this job.
    state: v1::Manifest,
    completed_round: u32,
}

pub struct World {
    pub random: StdRng,
    pub tables: Tables,
    /// Commits fail, and the cluster is lost, at random.
    pub has_faults: bool,
    /// The next job that runs fails before its first checkpoint.
    pub fails_next_job: bool,
    /// Jobs that have started with positions from the ledger.
    pub resumptions: u64,
    /// The record, the files and the manifests.
    pub service: Service,
    /// The user accepts the repeated output of a drain.
    pub is_drained: bool,
    keeps_positions: bool,
    now_ms: i64,
    term: u64,
    jobs: Vec<Job>,
    effects: Vec<(Effect, Outcome)>,
    /// The routes of the newest checkpoint.
    checkpointed: BTreeSet<Route>,
    events: Vec<String>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            tables: Tables::default(),
            has_faults: false,
            fails_next_job: false,
            resumptions: 0,
            service: Service::default(),
            is_drained: false,
            keeps_positions: seed % 2 == 1,
            now_ms: NOW_MS,
            term: 1,
            jobs: Vec::new(),
            effects: Vec::new(),
            checkpointed: BTreeSet::new(),
            events: vec![format!("WEIR_RANDOM_SEED={seed}")],
        }
    }

    pub fn context(&self) -> Context<'_> {
        Context {
            connectors: CONNECTORS,
            cluster: self,
            ..self.service.context()
        }
    }

    pub fn record(&self) -> &v1::ApplicationRecord {
        self.service.record()
    }

    /// For the message of a failure.
    pub fn story(&self) -> String {
        format!("\n{}", self.events.join("\n"))
    }

    pub fn last_replay(&self) -> &v1::JobGraph {
        let mut graphs = self.jobs.iter().flat_map(|job| &job.record.graph);
        graphs.rfind(|graph| graph.replay.is_some()).unwrap()
    }

    pub fn skipped(&self) -> BTreeSet<Row> {
        let records = self.record().state().skipped_records.iter();
        records
            .flat_map(|record| &record.position)
            .map(job::skipped_row)
            .collect()
    }

    /// Those that both the state and the current version have.
    pub async fn established_routes(&self) -> BTreeSet<Route> {
        &routes(&self.plan(self.record().state().version).await) & &self.checkpointed
    }

    pub async fn deploy(&mut self, design: &Design) {
        self.request(&Change::Deploy(design.clone()), false, false)
            .await
            .unwrap();
        self.settle().await;
    }

    /// Leaves the operation in the queue. `accepts` passes the flags that accept missing or repeated rows.
    pub async fn request(
        &mut self,
        change: &Change,
        replays: bool,
        accepts: bool,
    ) -> std::result::Result<Answer, Problem> {
        let backfill = replays.then_some(v1::Backfill {
            allow_inexact: accepts,
            ..Default::default()
        });
        let answer = match change {
            Change::Deploy(design) => self.request_deployment(design, "", backfill, accepts).await,
            Change::Restore(design, path) => {
                self.request_deployment(design, path, None, accepts).await
            }
            Change::Rollback => self.request_rollback(backfill, accepts).await,
        };
        let answer = answer.map_err(Problem::from);
        let outcome = answer.as_ref().map(|answer| {
            (
                self.record().target_version().unwrap().number,
                &answer.verdict,
            )
        });
        let event = format!("{change:?}, backfill: {replays}, flags: {accepts}\n    {outcome:?}");
        self.events.push(event);
        answer
    }

    async fn request_deployment(
        &mut self,
        design: &Design,
        savepoint: &str,
        backfill: Option<v1::Backfill>,
        accepts: bool,
    ) -> Result<Answer> {
        let spec = v1::ApplicationSpec {
            name: "orders".to_owned(),
            code: "orders.sql".to_owned(),
            settings: [(
                "execution.checkpointing.interval".to_owned(),
                "1 s".to_owned(),
            )]
            .into(),
            ..Default::default()
        };
        let request = v1::DeployApplicationRequest {
            code: design.script().into_bytes(),
            backfill,
            restore: Some(v1::Restore {
                allow_non_restored_state: accepts && backfill.is_none(),
                allow_repeated_output: self.is_drained,
                kind: if savepoint.is_empty() {
                    Kind::Unspecified
                } else {
                    Kind::Savepoint
                }
                .into(),
                source: savepoint.to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let candidate = Candidate {
            context: self.context(),
            ..self.service.candidate(&spec)
        };
        let deployment = Box::pin(deploy(candidate, request, &self.service.author)).await?;
        self.service
            .store(&deployment.artifacts.unwrap_or_default());
        self.accept(Command::Deploy(Box::new(deployment.command)))?;
        let verdict = deployment.response.verdict;
        Ok(Answer {
            plan: self.service.plan().await,
            verdict,
        })
    }

    async fn request_rollback(
        &mut self,
        backfill: Option<v1::Backfill>,
        accepts: bool,
    ) -> Result<Answer> {
        let request = v1::RollbackApplicationRequest {
            backfill,
            allow_repeated_output: accepts,
            ..Default::default()
        };
        let version = resume::rollback_target(self.record(), &request)?;
        let checked = resume::rollback(self.context(), self.record(), version, &request).await?;
        let to_version = version.number;
        self.accept(Command::Rollback {
            to_version,
            restore: checked.restore,
            always_new_version: false,
            backfill: checked.backfill,
        })?;
        let verdict = checked.response.verdict;
        Ok(Answer {
            plan: self.plan(to_version).await,
            verdict,
        })
    }

    /// Waits for the end of the operation.
    pub async fn send(&mut self, command: Command) {
        self.events.push(format!("{command:?}"));
        if self.accept(command).is_ok() {
            self.settle().await;
        }
    }

    /// In the first source that reads its stream.
    pub async fn skip(&mut self, row: Row) {
        let plan = self.service.plan().await;
        let mut sources = plan.sources().map(|(_, source)| source);
        let Some(source) = sources.find(|it| it.options["names"].contains(row.stream)) else {
            return;
        };
        let record = v1::SkippedRecord {
            position: Some(v1::RecordPosition {
                split: row.stream.to_string(),
                offset: row.value.to_string(),
                ..Default::default()
            }),
            ..weir_edits::skips::record_of(source, CONNECTORS)
        };
        self.send(Command::Repair(v1::repair::Kind::Skip(record)))
            .await;
    }

    /// Stops the running application, and returns the path of a copy of its state.
    pub async fn stop_with_savepoint(&mut self) -> String {
        self.send(Command::Stop { force: false }).await;
        let latest = self.record().latest_restore_point(None).unwrap();
        let path = format!("s3://savepoints/{}", self.now_ms);
        let manifest = self.service.manifests[&latest.path].clone();
        self.service.manifests.insert(path.clone(), manifest);
        self.events.push(format!("savepoint {path}"));
        path
    }

    /// The application must be stopped. Its tables stay.
    pub fn delete(&mut self) {
        self.events.push("deletion".to_owned());
        self.service.record = None;
    }

    /// The job ends between a checkpoint and its commit.
    pub async fn stop_before_commit(&mut self) {
        if let Some(index) = self.writer() {
            self.tables.length += 1;
            self.checkpoint(index, None, false);
            self.events.push("the commit fails".to_owned());
            self.end(index, JobState::Failed);
            self.send(Command::Stop { force: true }).await;
        }
    }

    /// All jobs are lost, and another cluster continues from the backup.
    pub fn recover(&mut self, may_run: bool) {
        self.events.push(format!("recovery, running: {may_run}"));
        for index in 0..self.jobs.len() {
            if !has_ended(&self.jobs[index].record) {
                self.end(index, JobState::Canceled);
            }
        }
        self.effects.clear();
        self.term += 1;
        let job = self.index_of(&self.record().state().job_id);
        self.service.record = Some(reconcile::recovered(
            self.record(),
            job.map(|index| &self.jobs[index].record),
            may_run,
            "user",
            self.now_ms,
        ));
    }

    /// Starts the application, and commits all of its input. Returns the job's graph, unless it cannot start.
    pub async fn catch_up(&mut self) -> Option<v1::JobGraph> {
        if !self.record().state().job_active {
            let restore = v1::Restore {
                allow_repeated_output: self.is_drained,
                ..Default::default()
            };
            let restore = resume::start(self.context(), self.record(), restore, false)
                .await
                .ok()?;
            self.send(Command::Start(restore)).await;
        }
        let index = self.writer()?;
        self.checkpoint(index, None, true);
        self.jobs[index].record.graph.clone()
    }

    pub async fn settle(&mut self) {
        let mut idle_ticks = 0;
        for _ in 0..TICKS_MAX {
            let is_quiet = self.tick().await;
            let state = self.record().state();
            idle_ticks = if is_quiet && state.queue.is_empty() && state.replay.is_none() {
                idle_ticks + 1
            } else {
                0
            };
            if idle_ticks == 2 {
                let last = self.record().operations.last().unwrap();
                let event = format!("    {:?} {:?} {}", last.kind(), last.status(), last.error);
                self.events.push(event);
                return;
            }
        }
        panic!(
            "stuck: {:#?}\n{:#?}{}",
            self.record(),
            self.effects,
            self.story()
        );
    }

    fn accept(&mut self, command: Command) -> Result<()> {
        let new = v1::ApplicationRecord {
            name: "orders".to_owned(),
            state: Some(v1::ApplicationState {
                directory: "s3://storage/orders".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let request = reconcile::Request {
            request_id: String::new(),
            requested_by: "tester".to_owned(),
            reason: String::new(),
            precondition: None,
            command,
        };
        let accepted = reconcile::accept(
            self.service.record.as_ref().unwrap_or(&new),
            &request,
            self.now_ms,
        )?;
        if let Some(change) = accepted.change {
            self.service.record =
                reconcile::change::apply(self.service.record.as_ref(), &change).unwrap();
        }
        Ok(())
    }

    /// Returns whether the reconciler has written nothing.
    async fn tick(&mut self) -> bool {
        self.now_ms += TICK_MS;
        self.tables.length += u64::from(self.random.random_ratio(1, 2));
        if self.has_faults && self.random.random_ratio(1, 150) {
            self.recover(true);
        }
        for index in 0..self.jobs.len() {
            self.advance(index);
        }
        match self.decide() {
            Decision::Write(command) => {
                let change = command.change.as_ref().unwrap();
                self.service.record =
                    reconcile::change::apply(self.service.record.as_ref(), change).unwrap();
                if let Some(new) = command.job {
                    self.submit(new);
                }
                return false;
            }
            Decision::Run(wanted) => {
                self.effects.retain(|(effect, outcome)| {
                    wanted.contains(effect) && !matches!(outcome, Outcome::Pending(_))
                });
                for effect in wanted {
                    if self.effects.iter().all(|(known, _)| *known != effect) {
                        let outcome = self.perform(&effect).await;
                        self.effects.push((
                            effect,
                            outcome.unwrap_or_else(|error| Outcome::Failed(error.into())),
                        ));
                    }
                }
            }
        }
        true
    }

    fn decide(&self) -> Decision {
        let state = self.record().state();
        let replay = state
            .replay
            .as_ref()
            .and_then(|replay| self.index_of(&replay.job_id))
            .map(|index| &self.jobs[index]);
        let observation = Observation {
            now_ms: self.now_ms,
            term: self.term,
            leading_ms: self.now_ms - NOW_MS,
            limits: LIMITS,
            job: self
                .index_of(&state.job_id)
                .map(|index| &self.jobs[index].record),
            job_waits: false,
            running_ms: i64::MAX,
            replay: replay.map(|job| &job.record),
            completed_round: replay.map_or(0, |job| job.completed_round),
            follows_interruption: false,
            has_profiles: false,
            has_default_profile: false,
            outcomes: &self.effects,
            taken_by: None,
            new_job_id: &format!("job-{}", self.jobs.len()),
        };
        reconcile::step(self.record(), &observation)
    }

    async fn perform(&mut self, effect: &Effect) -> Result<Outcome> {
        match effect {
            Effect::Prepare {
                version, restore, ..
            } => return self.prepare(*version, restore).await,
            Effect::BeginRound(round) => return self.begin_round(round).await,
            Effect::FindUncommitted { path } => {
                return Ok(Outcome::Uncommitted(weir_edits::uncommitted_tables(
                    &self.service.manifests[path],
                    CONNECTORS,
                )));
            }
            Effect::Copy { from, to } => {
                let manifest = self.service.manifests[from].clone();
                self.service.manifests.insert(to.clone(), manifest);
            }
            Effect::Cancel { job_id }
            | Effect::Suspend { job_id, .. }
            | Effect::Savepoint { job_id, .. } => {
                let index = self.index_of(job_id).unwrap();
                match effect {
                    _ if has_ended(&self.jobs[index].record) => {
                        return Ok(Outcome::failed("the job has ended"));
                    }
                    Effect::Cancel { .. } => self.end(index, JobState::Canceled),
                    _ if self.jobs[index].record.state() != JobState::Running => {
                        return Ok(Outcome::Pending(String::new()));
                    }
                    Effect::Savepoint { path, .. } => self.checkpoint(index, Some(path), true),
                    _ => {
                        let drained = matches!(effect, Effect::Suspend { drain: true, .. });
                        self.finish(index);
                        let path = &self.jobs[index].record.checkpoints[0].path;
                        self.service.manifests.get_mut(path).unwrap().drained = drained;
                    }
                }
            }
            Effect::Reserve { .. } | Effect::Remove { .. } | Effect::RemovePlan { .. } => {}
            other => unreachable!("{other:?}"),
        }
        Ok(Outcome::Done)
    }

    async fn plan(&self, version: u64) -> v1::JobGraph {
        let record = self.record();
        let plan = load_plan(&self.service, record, record.version(version).unwrap());
        plan.await.unwrap()
    }

    async fn prepare(&self, version: u64, restore: &v1::Restore) -> Result<Outcome> {
        let (record, mut graph) = (self.record(), self.plan(version).await);
        let point = record.restore_point(restore, self.job(&record.state().job_id).as_deref())?;
        let restored = point.as_ref().map(|point| Restored {
            point,
            manifest: self.service.manifests[&point.path].clone(),
        });
        let launch = launch::prepare(self.context(), version, &mut graph, restored).await?;
        Ok(Outcome::Prepared {
            graph: Arc::new(graph),
            ledgers: Some(Box::new((launch.pending, launch.own))),
        })
    }

    async fn plan_round(&self, round: &Round) -> Result<v1::JobGraph> {
        let (context, record) = (self.context(), self.record());
        let previous = self
            .plan(
                backfill::previous_version(record)
                    .map_err(Error::Rejected)?
                    .number,
            )
            .await;
        let new = self.plan(round.version).await;
        let point = record
            .latest_restore_point(self.job(&record.state().job_id).as_deref())
            .unwrap();
        let manifest = &self.service.manifests[&point.path];
        backfill::graph(context, record, (previous, new), manifest, round).await
    }

    async fn begin_round(&mut self, round: &Round) -> Result<Outcome> {
        if self.record().state().job_active {
            let Some(index) = self.writer() else {
                return Ok(Outcome::Pending(String::new()));
            };
            self.checkpoint(index, None, true);
        }
        let graph = self.plan_round(round).await?;
        let Some(index) = self
            .record()
            .state()
            .replay
            .as_ref()
            .and_then(|replay| self.index_of(&replay.job_id))
        else {
            return Ok(Outcome::Prepared {
                graph: Arc::new(graph),
                ledgers: None,
            });
        };
        let (job, replay) = (&mut self.jobs[index], graph.replay.as_deref().unwrap());
        job.record.last_round = replay.is_last.then_some(v1::LastRound {
            is_atomic: replay.is_atomic,
            is_exact: replay.is_exact,
            first_checkpoint_id: 1,
        });
        (job.record.graph, job.completed_round) = (Some(graph), 0);
        Ok(Outcome::Pending(String::new()))
    }

    fn submit(&mut self, new: v1::NewJob) {
        let graph = new.graph.unwrap();
        let restored = self.service.manifests.get(&new.from_savepoint).cloned();
        let state = restored.map(|manifest| {
            weir_edits::fit(&graph, manifest, new.allow_non_restored_state, CONNECTORS).unwrap()
        });
        self.resumptions += u64::from(
            graph
                .sources()
                .any(|(_, source)| source.resumed_positions.is_some()),
        );
        let record = v1::JobRecord {
            job_id: new.job_id,
            application: "orders".to_owned(),
            name: graph.name.clone(),
            graph: Some(graph),
            state: JobState::Created.into(),
            from_savepoint: new.from_savepoint,
            submitted_ms: self.now_ms,
            ..Default::default()
        };
        self.jobs.push(Job {
            record,
            state: state.unwrap_or_default(),
            completed_round: 0,
        });
    }

    fn advance(&mut self, index: usize) {
        let job = &mut self.jobs[index];
        let graph = job.record.graph.as_ref().unwrap();
        match (job.record.state(), &graph.replay) {
            (JobState::Created | JobState::Restarting, _) => {
                self.tables.commit(&job.state, graph);
                job.record.set_state(JobState::Running);
            }
            (JobState::Running, Some(replay)) if !replay.is_last => {
                job.completed_round = replay.round
            }
            (JobState::Running, Some(_)) => {
                self.tables.backfills += 1;
                self.finish(index);
            }
            (JobState::Running, None)
                if self.fails_next_job && job.record.checkpoints.is_empty() =>
            {
                self.fails_next_job = false;
                self.tables.length += 1;
                self.tables.attempt(graph, &job.state);
                self.events.push("    the job fails".to_owned());
                self.end(index, JobState::Failed);
            }
            (JobState::Running, None) if self.random.random_ratio(1, 3) => {
                let commits = !self.fails();
                self.checkpoint(index, None, commits);
                if !commits {
                    let record = &mut self.jobs[index].record;
                    (record.restarts, record.restarted_ms) = (record.restarts + 1, self.now_ms);
                    record.set_state(JobState::Restarting);
                }
            }
            _ => {}
        }
    }

    fn fails(&mut self) -> bool {
        let fails = self.has_faults && self.random.random_ratio(1, 15);
        self.events
            .extend(fails.then(|| "    a commit fails".to_owned()));
        fails
    }

    fn finish(&mut self, index: usize) {
        let commits = !self.fails();
        self.checkpoint(index, None, commits);
        self.end(
            index,
            if commits {
                JobState::Finished
            } else {
                JobState::Canceled
            },
        );
    }

    fn checkpoint(&mut self, index: usize, savepoint: Option<&str>, commits: bool) {
        let job = &mut self.jobs[index];
        let graph = job.record.graph.as_ref().unwrap();
        job.state = job::run(graph, &job.state, &mut self.tables, self.keeps_positions);
        if commits {
            self.tables.commit(&job.state, graph);
            job.state.set_commit_status(v1::CommitStatus::Confirmed);
        }
        // The graph of a replay also has the routes of the previous version.
        self.checkpointed = if graph.replay.is_some() {
            BTreeSet::new()
        } else {
            routes(graph)
        };
        job.record.next_checkpoint_id += 1;
        let checkpoint_id = job.record.next_checkpoint_id;
        let path = savepoint.map_or_else(
            || {
                format!(
                    "s3://storage/orders/checkpoints/{}/chk-{checkpoint_id}",
                    job.record.job_id
                )
            },
            str::to_owned,
        );
        self.service
            .manifests
            .insert(path.clone(), job.state.clone());
        self.now_ms += 1;
        job.record.checkpoints = vec![v1::CheckpointInfo {
            checkpoint_id,
            path,
            savepoint: savepoint.is_some(),
            completed_ms: self.now_ms,
            ..Default::default()
        }];
    }

    fn end(&mut self, index: usize, state: JobState) {
        let end_number = self
            .jobs
            .iter()
            .filter(|job| has_ended(&job.record))
            .count() as u64
            + 1;
        let record = &mut self.jobs[index].record;
        (record.ended_ms, record.end_number) = (self.now_ms, end_number);
        record.set_state(state);
    }

    fn index_of(&self, job_id: &str) -> Option<usize> {
        self.jobs.iter().position(|job| job.record.job_id == job_id)
    }

    /// The application's job, if it is active. It is running afterwards.
    fn writer(&mut self) -> Option<usize> {
        let index = self
            .index_of(&self.record().state().job_id)
            .filter(|index| !has_ended(&self.jobs[*index].record))?;
        if self.jobs[index].record.state() != JobState::Running {
            self.advance(index);
        }
        Some(index)
    }
}

fn has_ended(job: &v1::JobRecord) -> bool {
    matches!(
        job.state(),
        JobState::Finished | JobState::Canceled | JobState::Failed
    )
}

#[async_trait]
impl Cluster for World {
    fn now_ms(&self) -> i64 {
        self.now_ms
    }

    fn job(&self, id: &str) -> Option<Arc<v1::JobRecord>> {
        Some(Arc::new(self.jobs[self.index_of(id)?].record.clone()))
    }

    fn jobs(&self) -> Vec<Arc<v1::JobRecord>> {
        self.jobs
            .iter()
            .map(|job| Arc::new(job.record.clone()))
            .collect()
    }

    fn applications(&self) -> Vec<Arc<v1::ApplicationRecord>> {
        Vec::new()
    }

    fn check_memory(&self, _: &v1::ApplicationSpec, _: &v1::JobGraph) -> Result<()> {
        Ok(())
    }

    fn check_isolation(&self, _: &v1::ApplicationSpec) -> Result<()> {
        Ok(())
    }

    async fn check_graph(&self, _: &v1::ApplicationVersion, _: &v1::JobGraph) -> Result<()> {
        Ok(())
    }
}
