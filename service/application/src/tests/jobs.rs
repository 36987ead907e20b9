//! Simulated jobs. Each copies numbered rows to a sink that commits on checkpoints.

use std::collections::BTreeMap;

use weir_proto::v1::{self, JobState};

/// How a version's code behaves. It is stored as the spec's description.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    Good,
    Bounded,
    /// Cannot restore any state.
    Incompatible,
    /// Fails on its first row, for good.
    Fatal,
    /// Fails on its first row in every attempt.
    CrashLoop,
    /// Fails on its first row in the first attempt.
    Flaky,
    /// Runs, but completes no checkpoint or savepoint.
    Hanging,
    /// Cannot be planned. With a plan, it is like `Good`.
    Invalid,
}

impl Code {
    pub const ALL: [Self; 8] = [
        Self::Good,
        Self::Bounded,
        Self::Incompatible,
        Self::Fatal,
        Self::CrashLoop,
        Self::Flaky,
        Self::Hanging,
        Self::Invalid,
    ];

    pub fn name(self) -> String {
        format!("{self:?}")
    }

    pub fn named(name: &str) -> Self {
        *Self::ALL.iter().find(|it| it.name() == name).unwrap()
    }
}

/// The object store and the sink.
#[derive(Default)]
pub struct Outside {
    /// The source position in each checkpoint and savepoint; 0 for other files.
    pub files: BTreeMap<String, u64>,
    /// The number of committed rows.
    pub committed: u64,
    /// Rows that were committed twice, or skipped.
    pub inexact: u64,
    /// Replays that have committed their result.
    pub backfills: u64,
}

impl Outside {
    pub fn remove(&mut self, directory: &str) {
        let prefix = format!("{directory}/");
        self.files
            .retain(|path, _| path != directory && !path.starts_with(&prefix));
    }
}

pub struct Job {
    pub record: v1::JobRecord,
    pub code: Code,
    /// The round after which a replay waits.
    pub completed_round: u32,
    pub running_since_ms: i64,
    /// The position of its latest restore point, and the current one.
    saved: u64,
    position: u64,
}

impl Job {
    pub fn new(new: &v1::NewJob, outside: &Outside) -> Self {
        let graph = new.graph.clone().unwrap();
        let storage = weir_common::storage_layout::of_profile("", &graph.profile);
        assert!(
            new.from_savepoint.is_empty() || new.from_savepoint.starts_with(&storage),
            "{storage} lacks {}",
            new.from_savepoint
        );
        let saved = match new.from_savepoint.as_str() {
            "" => 0,
            path => *outside.files.get(path).expect("the restore point exists"),
        };
        Self {
            code: Code::named(&graph.name),
            record: v1::JobRecord {
                job_id: new.job_id.clone(),
                checkpoint_directory: graph.checkpoint.as_ref().unwrap().directory.clone(),
                graph: Some(graph),
                state: JobState::Created.into(),
                from_savepoint: new.from_savepoint.clone(),
                ..Default::default()
            },
            completed_round: 0,
            running_since_ms: 0,
            saved,
            position: saved,
        }
    }

    pub fn has_ended(&self) -> bool {
        use JobState::{Canceled, Failed, Finished};
        matches!(self.record.state(), Finished | Canceled | Failed)
    }

    pub fn runs(&self) -> bool {
        self.record.state() == JobState::Running
    }

    pub fn can_snapshot(&self) -> bool {
        let is_broken = matches!(self.code, Code::Fatal | Code::CrashLoop | Code::Hanging);
        self.runs() && !is_broken
    }

    pub fn parallelism(&self) -> u32 {
        self.record.graph.as_ref().unwrap().vertices[0].parallelism
    }

    /// 0 unless it is a replay.
    pub fn round(&self) -> u32 {
        let replay = self.record.graph.as_ref().unwrap().replay.as_ref();
        replay.map_or(0, |replay| replay.round)
    }

    pub fn begin_round(&mut self, graph: v1::JobGraph) {
        self.record.last_round = graph
            .replay
            .as_ref()
            .unwrap()
            .is_last
            .then_some(v1::LastRound {
                is_atomic: false,
                first_checkpoint_id: 1,
                is_exact: true,
            });
        self.record.graph = Some(graph);
        self.record.set_state(JobState::Restarting);
        self.completed_round = 0;
    }

    /// The last round takes its checkpoint in one step, and finishes in the next.
    fn replay(&mut self, outside: &mut Outside) {
        if self.record.last_round.is_none() {
            self.completed_round = self.round();
        } else if self.record.checkpoints.is_empty() {
            let limit = self.record.graph.as_ref().unwrap().options["limit"]
                .parse()
                .unwrap();
            let path = format!("{}/chk-1", self.directory());
            outside.files.insert(path.clone(), limit);
            outside.backfills += 1;
            self.record.checkpoints.push(v1::CheckpointInfo {
                checkpoint_id: 1,
                path,
                ..Default::default()
            });
        } else {
            self.record.set_state(JobState::Finished);
        }
    }

    pub fn directory(&self) -> String {
        let record = &self.record;
        format!("{}/{}", record.checkpoint_directory, record.job_id)
    }

    /// Takes the job's next step.
    pub fn advance(&mut self, outside: &mut Outside, slots: u32, now_ms: i64) {
        match self.record.state() {
            JobState::Created | JobState::Restarting if self.parallelism() <= slots => {
                let latest = self.record.checkpoints.last().map(|it| &it.path);
                let path = latest.unwrap_or(&self.record.from_savepoint);
                assert!(
                    path.is_empty() || outside.files.contains_key(path),
                    "{path} is gone"
                );
                self.record.set_state(JobState::Running);
                self.running_since_ms = now_ms;
            }
            JobState::Running => self.process(outside, now_ms),
            JobState::Cancelling => self.record.set_state(JobState::Canceled),
            _ => {}
        }
    }

    fn process(&mut self, outside: &mut Outside, now_ms: i64) {
        self.position += 1;
        match self.code {
            Code::Fatal => {
                self.record.error = "bad row".to_owned();
                self.record.set_state(JobState::Failed);
            }
            Code::CrashLoop => {
                self.record.restarted_ms = now_ms;
                self.crash();
            }
            Code::Flaky if self.record.restarts == 0 => self.crash(),
            _ if self.round() > 0 => self.replay(outside),
            Code::Hanging => {}
            Code::Bounded => self.finish(outside, now_ms),
            _ => self.snapshot(outside, None, now_ms),
        }
    }

    pub fn crash(&mut self) {
        self.completed_round = 0;
        self.position = self.saved;
        self.record.restarts += 1;
        self.record.error = "connection lost".to_owned();
        self.record.set_state(JobState::Restarting);
    }

    pub fn finish(&mut self, outside: &mut Outside, now_ms: i64) {
        self.snapshot(outside, None, now_ms);
        self.record.set_state(JobState::Finished);
    }

    /// Completes and commits a checkpoint, or a savepoint at this path.
    pub fn snapshot(&mut self, outside: &mut Outside, savepoint: Option<&str>, now_ms: i64) {
        self.position += 1;
        self.record.next_checkpoint_id += 1;
        let own = format!(
            "{}/chk-{}",
            self.directory(),
            self.record.next_checkpoint_id
        );
        let path = savepoint.map_or(own, str::to_owned);
        let replaced = outside.files.insert(path.clone(), self.position);
        assert_eq!(replaced, None, "{path} was written twice");
        if savepoint.is_none() {
            for old in self.record.checkpoints.extract_if(.., |it| !it.savepoint) {
                outside.remove(&old.path);
            }
        }
        self.record.checkpoints.push(v1::CheckpointInfo {
            path,
            savepoint: savepoint.is_some(),
            completed_ms: now_ms,
            ..Default::default()
        });
        outside.inexact += outside.committed.abs_diff(self.saved);
        outside.committed = self.position;
        self.saved = self.position;
    }
}
