//! One application from `kubectl apply` to `kubectl delete`, with TLS and authentication.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::kube::Kubelet;
use weir_tests::service::TIMEOUT;

use super::ledger::{Ledger, script};
use super::release::{Id, Release, application, condition, snapshot};

const ORDERS: Id = Id("weirapplications", weir_tests::kube::NAMESPACE, "orders");

struct Scene {
    kubelet: Kubelet,
    ledger: Ledger,
    spec: Value,
    release: Release,
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_is_created_upgraded_and_deleted_with_kubectl() {
    let mut release = Release::prepare();
    release.secure();
    release.install();
    release.restart_job_manager();
    let ledger = Ledger::new(&release.kube.path("ledger"));
    let mut scene = Scene {
        kubelet: Kubelet::start(&release.kube).unwrap(),
        spec: ledger.spec(),
        ledger,
        release,
    };
    let active = scene.release.start_operator("operator-1");
    scene.create();

    // As in a rollout: two replicas overlap, and the old one ends during an update.
    let standby = scene.release.start_operator("operator-2");
    scene.reject_bad_edits();
    assert!(!standby.log_text().contains("acquired the lease"));
    scene.edit(&script("'two'", "account"));
    active.signal(Signal::SIGTERM);
    scene.assert_upgraded();

    scene.take_snapshot();
    scene.adopt_pods_after_a_restart();
    scene.stop_and_start();
    scene.delete();
}

impl Scene {
    fn edit(&mut self, sql: &str) {
        self.spec["sql"] = json!(sql);
        self.release.apply(ORDERS, &self.spec).fine();
    }

    fn history(&self, kind: &str) -> usize {
        let history = self.release.weir_json(&["app", "history", "orders"]);
        let operations = history["operations"].as_array().unwrap();
        operations.iter().filter(|it| it["kind"] == kind).count()
    }

    fn create(&mut self) {
        assert!(self.release.pods().is_empty());
        self.spec["parallelism"] = json!(3);
        self.edit(&script("'one'", "account"));
        let kube = &self.release.kube;
        kube.kubectl(&[
            "wait",
            "--for=condition=Ready",
            "weirapp/orders",
            "--timeout=80s",
        ])
        .fine();
        assert_eq!(self.release.pods().len(), 2, "three slots need two pods");
        let table = kube.kubectl(&["get", "weir"]);
        let row: Vec<&str> = table
            .fine()
            .lines()
            .nth(1)
            .unwrap()
            .split_whitespace()
            .collect();
        assert!(row[0].ends_with("orders"), "{table:?}");
        assert_eq!(
            [row[1], row[3], row[5], row[6]],
            ["True", "Running", "1", "3"]
        );
        self.ledger.assert_processed_by("one");
    }

    fn reject_bad_edits(&mut self) {
        let job = self.release.get(ORDERS)["status"]["jobId"].take();
        for (count, sql, expected) in [
            (1, script("no_such_column", "account"), "no_such_column"),
            (
                2,
                script("'two'", "amount"),
                "restore.allow_non_restored_state",
            ),
        ] {
            self.edit(&sql);
            let resource = self.release.wait_for(ORDERS, "Refused", expected);
            assert_eq!(condition(&resource, "Synced")["status"], "False");
            assert_eq!(resource["status"]["phase"], "Running");
            assert_eq!(resource["status"]["jobId"], job);
            self.ledger.assert_processed_by("one");
            let events = self.release.events(ORDERS, "Refused", count);
            assert_eq!(events.len(), count, "{events:?}");
            assert!(events[count - 1].contains(expected), "{events:?}");
        }
    }

    fn assert_upgraded(&mut self) {
        let resource = self.release.wait_for(ORDERS, "Running", "");
        assert_eq!(resource["status"]["version"], 2);
        self.ledger.assert_processed_by("two");
        assert_eq!(self.history("UPDATE"), 1);
    }

    fn snapshots(&self) -> String {
        self.release
            .weir(&["app", "snapshots", "orders"])
            .fine()
            .to_owned()
    }

    fn take_snapshot(&self) {
        let (release, spec) = (&self.release, json!({"application": "orders"}));
        release.apply(snapshot("monday"), &spec).fine();
        let resource = release.wait_for(snapshot("monday"), "Created", "");
        assert_eq!(resource["status"]["version"], 2);
        let path = resource["status"]["path"].as_str().unwrap();
        release.weir(&["job", "state", "ls", path]).fine();
        assert!(self.snapshots().contains("monday"));
        release.delete(snapshot("monday"));
        assert!(!self.snapshots().contains("monday"));

        release
            .weir(&["app", "snapshot", "orders", "manual"])
            .fine();
        release.apply(snapshot("manual"), &spec).fine();
        release.wait_for(snapshot("manual"), "NameConflict", "already exists");
        release.delete(snapshot("manual"));
        assert!(self.snapshots().contains("manual"));
    }

    fn adopt_pods_after_a_restart(&mut self) {
        let processes = self.kubelet.processes();
        self.release.restart_job_manager();
        self.ledger.assert_processed_by("two");
        self.release.wait_for(ORDERS, "Running", "");
        assert_eq!(self.kubelet.processes(), processes);
        assert_eq!(self.release.pods().len(), processes.len());
    }

    /// The new job manager removes the pods that it has adopted.
    fn stop_and_start(&mut self) {
        let pods = self.kubelet.processes();
        self.spec["state"] = json!("stopped");
        self.release.apply(ORDERS, &self.spec).fine();
        self.release.wait_for(ORDERS, "Stopped", "");
        self.release.wait_until_no_pod_is_left();
        let drained = self.kubelet.drained();
        assert!(pods.keys().all(|pod| drained.contains(pod)), "{drained:?}");

        self.ledger.pay("two");
        self.spec["state"] = json!("running");
        self.spec["parallelism"] = json!(1);
        self.release.apply(ORDERS, &self.spec).fine();
        self.release.wait_for(ORDERS, "Running", "");
        self.ledger.assert_exact();
    }

    fn delete(&self) {
        self.release.delete(application("orders"));
        self.release
            .weir(&["app", "status", "orders"])
            .refuses(&["orders"]);
        self.release.wait_until_no_pod_is_left();
        let has_ended = || self.kubelet.processes().is_empty().then_some(());
        eventually("no process is left", TIMEOUT, has_ended).unwrap();
        self.ledger.assert_exact();
    }
}
