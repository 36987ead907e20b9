//! Three job managers, whose leader is killed during each operation of an application.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::weir;
use weir_tests::said::{Said, said};

use super::backups::pipeline::{FAULTY, Pipeline};

const TIMEOUT: Duration = Duration::from_secs(120);

pub struct Site {
    pub cluster: Cluster,
}

impl Site {
    pub fn start(conf: &[(&str, &str)]) -> Self {
        let owned = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
        let cluster = Cluster::start(ClusterOptions {
            job_managers: 3,
            task_managers: 1,
            slots: 3,
            heartbeat_timeout_ms: Some(30_000),
            job_manager_conf: conf.iter().map(owned).collect(),
            ..ClusterOptions::default()
        });
        Self {
            cluster: cluster.unwrap(),
        }
    }

    pub fn app(&self, arguments: &[&str]) -> Said {
        let mut command = weir();
        command.arg("app").args(arguments);
        command.args([
            "--format",
            "json",
            "--jobmanager",
            &self.cluster.addresses.join(","),
        ]);
        said(command.current_dir(self.cluster.dir.path()))
    }

    pub fn status(&self) -> Option<Value> {
        serde_json::from_str(&self.app(&["status", "app"]).out).ok()
    }

    pub fn define(&self, script: &str, parallelism: u32, interval: &str) {
        let dir = self.cluster.dir.path();
        let file = format!(
            "name: app\ncode: app.sql\nparallelism: {parallelism}\n\
             checkpoints: {{interval: {interval}}}\n"
        );
        std::fs::write(dir.join("app.sql"), script).unwrap();
        std::fs::write(dir.join("app.yaml"), file).unwrap();
    }

    fn replace_leader(&mut self) {
        let leader = eventually("there is a leader", TIMEOUT, || self.cluster.leader().ok());
        let leader = leader.unwrap();
        self.cluster.kill_job_manager(leader);
        self.cluster.start_job_manager(leader).unwrap();
    }

    /// The task manager is frozen until the leader is dead, so the operation cannot end before.
    fn interrupt(&mut self, arguments: &[&str]) {
        self.cluster.signal_task_manager(0, Signal::SIGSTOP);
        let begun = self.app(&[arguments, &["--no-wait"]].concat());
        assert!(begun.fine().contains("IN_PROGRESS"), "{begun:?}");
        self.replace_leader();
        self.cluster.signal_task_manager(0, Signal::SIGCONT);
    }

    /// The application's status once its operation has ended.
    fn outcome(&self) -> Value {
        let has_ended = |status: &Value| status["operation"]["status"] != "IN_PROGRESS";
        let ended = eventually("the operation ends", TIMEOUT, || {
            self.status().filter(has_ended)
        });
        ended.unwrap_or_else(|error| panic!("{error}: {:?}", self.status()))
    }

    #[track_caller]
    fn survives(&mut self, arguments: &[&str], status: &str, version: u64) -> Value {
        self.interrupt(arguments);
        let found = self.outcome();
        assert_eq!(found["operation"]["status"], "SUCCESSFUL", "{found}");
        assert!(
            found["status"] == status && found["version"] == version,
            "{found}"
        );
        found
    }
}

#[test]
#[ignore = "long: make test-full"]
fn every_operation_survives_the_death_of_the_leader() {
    let storage = tempfile::tempdir().unwrap();
    let mut pipeline = Pipeline::start();
    let mut site = Site::start(&[
        ("applications.storage", storage.path().to_str().unwrap()),
        ("applications.rollback_window_ms", "60000"),
    ]);
    let deploy = ["deploy", "app.yaml"];
    site.define(&pipeline.script("'a'"), 1, "300ms");
    site.survives(&deploy, "RUNNING", 1);
    pipeline.wait_for_output("a");

    let status = site.survives(&["snapshot", "app", "mine"], "RUNNING", 1);
    assert_eq!(status["latest_snapshot"]["name"], "mine");

    site.define(&pipeline.script("'b'"), 1, "300ms");
    site.survives(&deploy, "RUNNING", 2);
    pipeline.wait_for_output("b");

    site.define(&pipeline.script("'b'"), 2, "300ms");
    assert_eq!(site.survives(&deploy, "RUNNING", 3)["parallelism"], 2);
    pipeline.wait_for_output("b");

    // The leader dies a second time, once the old version has stopped.
    site.define(&pipeline.script(FAULTY), 2, "60s");
    let job = site.status().unwrap()["job_id"].clone();
    site.interrupt(&deploy);
    eventually("the job is replaced", TIMEOUT, || {
        site.status().filter(|it| it["job_id"] != job)
    })
    .unwrap();
    site.replace_leader();
    let status = site.outcome();
    assert!(
        status["operation"]["rolled_back"] == true && status["version"] == 3,
        "{status}"
    );
    pipeline.wait_for_output("b");

    site.survives(&["stop", "app"], "READY", 3);
    site.survives(&["start", "app"], "RUNNING", 3);
    site.survives(&["rollback", "app", "--to", "1"], "RUNNING", 1);
    pipeline.wait_for_output("a");
    pipeline.assert_exact();

    site.interrupt(&["delete", "app"]);
    eventually("the application is gone", TIMEOUT, || {
        site.app(&["status", "app"])
            .err
            .contains("not found")
            .then_some(())
    })
    .unwrap();
    let left = std::fs::read_dir(storage.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    assert_eq!(Vec::from_iter(left), ["_clusters"]);
    let jobs = site.cluster.call("list", &["--format", "json"]).unwrap();
    for job in jobs
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
    {
        let state = job["state"].as_str().unwrap();
        assert!(["FINISHED", "CANCELED", "FAILED"].contains(&state), "{job}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn job_managers_with_a_round_trip_of_400_ms_run_an_application() {
    let storage = tempfile::tempdir().unwrap();
    let pipeline = Pipeline::start();
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 1,
        slots: 1,
        proxied: true,
        round_trip: Duration::from_millis(400),
        job_manager_conf: vec![(
            "applications.storage".to_owned(),
            storage.path().display().to_string(),
        )],
        ..ClusterOptions::default()
    });
    let site = Site {
        cluster: cluster.unwrap(),
    };
    site.define(&pipeline.script("'a'"), 1, "300ms");
    site.app(&["deploy", "app.yaml"]).fine();
    for _ in 0..3 {
        pipeline.wait_for_output("a");
    }
    assert_eq!(site.status().unwrap()["job"]["restarts"], 0);
}
