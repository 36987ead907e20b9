//! One contract for the three ways in which a task manager runs subtasks.

#[allow(dead_code)]
#[path = "../../../taskmanager/tests/support/master.rs"]
mod master;

use std::time::Duration;

use sha2::{Digest, Sha256};
use tempfile::TempDir;
use tonic::Code;
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_flink::HostFile;
use weir_proto::v1::{self, SnapshotKind, SubtaskState};
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};
use weir_taskmanager::{TaskManager, TaskManagerOptions};
use weir_tests::hosted;
use weir_tests::process::Process;

use master::{CLUSTER, Master, Worker, fence, until};

const LINE: &str = "2.3";
const SCRIPT: &str = "
    SET 'execution.checkpointing.interval' = '1 h';
    CREATE TABLE t (a INT) WITH ('connector' = 'datagen', 'number-of-rows' = '100');
    CREATE TABLE o (a INT, n BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT MOD(a, 8), COUNT(*) FROM t GROUP BY MOD(a, 8);";

/// One task manager, and a job manager that only listens.
struct Cluster {
    master: Master,
    task_manager: Worker,
    directory: TempDir,
}

impl Cluster {
    async fn of_process() -> (Self, Process) {
        let (master, address) = Master::start().await;
        let directory = tempfile::tempdir().unwrap();
        let mut command = hosted::weir();
        command.args(["cluster", "taskmanager"]);
        for setting in [
            format!("cluster_id={CLUSTER}"),
            format!("taskmanager.jobmanagers=[\"{address}\"]"),
            format!("taskmanager.data_dir={}/data", directory.path().display()),
        ] {
            command.args(["--conf", &setting]);
        }
        let process = Process::start(&mut command, &directory.path().join("log")).unwrap();
        (Self::registered(master, directory).await, process)
    }

    async fn registered(master: Master, directory: TempDir) -> Self {
        let registration = || master.heard(|heard| heard.registrations.pop());
        let registration = until("the registration", registration).await;
        Self {
            task_manager: Worker::new(&registration.task_manager_id, &registration.address),
            master,
            directory,
        }
    }

    /// The graph of a bounded Java program.
    async fn plan_program(&self) -> v1::JobGraph {
        let content = std::fs::read(hosted::jar("tests/programs/cluster", LINE)).unwrap();
        let jar = v1::Artifact {
            name: "sums.jar".to_owned(),
            sha256: hex::encode(Sha256::digest(&content)),
            size_bytes: content.len() as u64,
            content,
        };
        let interval = ("execution.checkpointing.interval", "1 h");
        let program = v1::Program {
            code: Some(jar.clone()),
            kind: v1::program::Kind::Jar.into(),
            main_class: "Sums".to_owned(),
            arguments: vec!["100".to_owned()],
            flink_version: LINE.to_owned(),
            settings: [(interval.0.to_owned(), interval.1.to_owned())].into(),
            ..Default::default()
        };
        let request = v1::PlanProgramRequest {
            cluster_id: CLUSTER.to_owned(),
            log_id: master::JOB.to_owned(),
            program: Some(program),
            timeout_ms: 240_000,
            ..Default::default()
        };
        let planned = self.task_manager.client.clone().plan_program(request).await;
        let mut graph = planned.unwrap().into_inner().graph.unwrap();
        let jars = &mut graph.hosted.as_mut().unwrap().jars;
        *jars
            .iter_mut()
            .find(|listed| listed.sha256 == jar.sha256)
            .unwrap() = jar.clone();
        graph
    }

    /// Repeats the command, and waits until one subtask of each vertex has read its input.
    async fn deploy(&self, graph: &v1::JobGraph, attempt: u64) {
        let mut graph = graph.clone();
        let mut subtasks = Vec::new();
        for vertex in &mut graph.vertices {
            vertex.parallelism = 1;
            let (vertex, index) = (vertex.id, 0);
            let subtask = Some(v1::SubtaskId { vertex, index });
            subtasks.push(v1::SubtaskDeployment { subtask, slot: 0 });
        }
        let count = subtasks.len();
        let request = v1::DeployRequest {
            fence: Some(fence(attempt, 1)),
            task_manager_id: self.task_manager.id.clone(),
            graph: Some(graph),
            subtasks,
            task_managers: vec![v1::TaskManagerLocation {
                task_manager_id: self.task_manager.id.clone(),
                address: self.task_manager.address.clone(),
            }],
            slots: vec![0],
            checkpoint_base: format!("file://{}/checkpoints", self.directory.path().display()),
            ..Default::default()
        };
        for _ in 0..2 {
            let mut client = self.task_manager.client.clone();
            client.deploy(request.clone()).await.unwrap();
        }
        self.master
            .all_report(attempt, SubtaskState::EndOfData, count)
            .await;
    }

    async fn wait_for_attempts(&self, expected: &[u64]) {
        until(&format!("a heartbeat with attempts {expected:?}"), || {
            let heartbeat = self.master.heard(|heard| heard.heartbeats.pop_first())?.1;
            let attempts = heartbeat.running.iter().map(|running| running.attempt);
            attempts.eq(expected.iter().copied()).then_some(())
        })
        .await;
    }

    async fn trigger(&self, attempt: u64, checkpoint: u64) -> Result<(), Code> {
        let triggering = self
            .task_manager
            .trigger(fence(attempt, 1), checkpoint, None, false);
        triggering.await.map_err(|status| status.code())
    }

    /// A subtask can reach the end of its input before the others have started.
    async fn trigger_when_started(&self, attempt: u64, checkpoint: u64) {
        for _ in 0..600 {
            match self.trigger(attempt, checkpoint).await {
                Err(Code::NotFound) => tokio::time::sleep(Duration::from_millis(50)).await,
                result => return result.unwrap(),
            }
        }
        panic!("attempt {attempt} has not started");
    }

    /// Repeats each command.
    async fn checkpoint(&self, attempt: u64, checkpoint: u64, subtasks: usize) {
        for _ in 0..2 {
            self.trigger_when_started(attempt, checkpoint).await;
        }
        let acknowledged = self
            .master
            .manifest(checkpoint, subtasks, SnapshotKind::Checkpoint);
        acknowledged.await;
        for _ in 0..2 {
            let request = v1::NotifyCheckpointRequest {
                fence: Some(fence(attempt, 1)),
                checkpoint_id: checkpoint,
                completed: true,
            };
            let mut client = self.task_manager.client.clone();
            let response = client.notify_checkpoint(request).await.unwrap();
            assert_eq!(response.get_ref().committed_subtasks, Some(subtasks as u32));
        }
    }

    async fn finish(&self, attempt: u64) -> Vec<SubtaskState> {
        let request = v1::FinishRequest {
            fence: Some(fence(attempt, 1)),
            keep_local_copies: false,
        };
        let response = self.task_manager.client.clone().finish(request).await;
        let subtasks = response.unwrap().into_inner().subtasks;
        subtasks.iter().map(v1::SubtaskStatus::state).collect()
    }

    async fn check_contract(&self, graph: &v1::JobGraph) {
        let (task_manager, subtasks) = (&self.task_manager, graph.vertices.len());
        assert_eq!(self.trigger(1, 1).await, Err(Code::NotFound));

        // An aborted checkpoint does not hold up the next one.
        self.deploy(graph, 1).await;
        self.wait_for_attempts(&[1]).await;
        self.trigger_when_started(1, 1).await;
        let acknowledged = self.master.manifest(1, subtasks, SnapshotKind::Checkpoint);
        acknowledged.await;
        task_manager.notify(fence(1, 1), 1, false).await.unwrap();
        self.checkpoint(1, 2, subtasks).await;

        // A deployment replaces the previous attempt.
        self.deploy(graph, 2).await;
        self.wait_for_attempts(&[2]).await;
        assert_eq!(self.trigger(1, 3).await, Err(Code::FailedPrecondition));

        for _ in 0..2 {
            task_manager.cancel(fence(2, 1)).await.unwrap();
        }
        self.wait_for_attempts(&[]).await;
        assert_eq!(self.trigger(2, 3).await, Err(Code::NotFound));

        self.deploy(graph, 3).await;
        self.wait_for_attempts(&[3]).await;
        let stale = v1::RunningAttempt {
            job_id: master::JOB.to_owned(),
            attempt: 3,
            ..Default::default()
        };
        self.master.heard(|heard| heard.stale.push(stale));
        self.wait_for_attempts(&[]).await;

        self.deploy(graph, 4).await;
        self.checkpoint(4, 3, subtasks).await;
        assert_eq!(self.finish(4).await, vec![SubtaskState::Finished; subtasks]);
        assert_eq!(self.finish(4).await, []);
        self.wait_for_attempts(&[]).await;

        // No repeated command has started a subtask or a checkpoint twice.
        self.master.heard(|heard| {
            let states = Vec::from_iter(heard.reports.iter().map(|(_, report)| report.state()));
            assert!(
                !states.contains(&SubtaskState::Failed),
                "{:?}",
                heard.reports
            );
            let ends = states
                .iter()
                .filter(|state| **state == SubtaskState::EndOfData);
            assert_eq!(ends.count(), 4 * subtasks);
            assert_eq!(heard.acknowledgements.len(), 3 * subtasks);
        });
    }
}

/// The executable does this for itself.
fn register_java_host() {
    let root = hosted::repository().join("languages/java/host");
    let entries = walkdir::WalkDir::new(&root).into_iter().flatten();
    let files = entries.filter(|entry| entry.file_type().is_file());
    let files = files.map(|file| HostFile {
        path: Box::leak(file.path().strip_prefix(&root).unwrap().into()),
        content: std::fs::read(file.path()).unwrap().leak(),
    });
    weir_flink::register_host(files.collect());
}

#[tokio::test(flavor = "multi_thread")]
async fn on_slots() {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let statements = parse_script(SCRIPT).unwrap();
    let mut results = statements
        .iter()
        .map(|statement| session.execute(statement).unwrap());
    let graph = results.find_map(|result| match result {
        StatementResult::Job(job) => Some(job.graph),
        _ => None,
    });
    let (cluster, _process) = Cluster::of_process().await;
    cluster.check_contract(&graph.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-full"]
async fn in_a_worker() {
    hosted::library(LINE);
    let (cluster, _process) = Cluster::of_process().await;
    cluster.check_contract(&cluster.plan_program().await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-full"]
async fn in_the_jvm() {
    hosted::library(LINE);
    let graph = {
        let (planner, _process) = Cluster::of_process().await;
        planner.plan_program().await
    };
    register_java_host();
    let (master, address) = Master::start().await;
    let directory = tempfile::tempdir().unwrap();
    let mut config = Config {
        cluster_id: CLUSTER.to_owned(),
        ..Default::default()
    };
    config.taskmanager.jobmanagers = vec![address];
    config.taskmanager.data_dir = directory.path().join("data");
    let options = TaskManagerOptions::from_config(&config, CONNECTORS);
    let task_manager = TaskManager::start_with(options).await.unwrap();
    let cluster = Cluster::registered(master, directory).await;
    cluster.check_contract(&graph).await;
    task_manager.shutdown().await;
}
