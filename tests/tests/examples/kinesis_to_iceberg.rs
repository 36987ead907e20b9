//! `kinesis-to-iceberg.sql` is exact, as read by PyIceberg, across a concurrent writer, a lost
//! commit response, `kill -9` during commits and a rescale.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use nix::sys::signal::Signal;
use parking_lot::Mutex;
use serde_json::json;
use weir_tests::aws::front::Faults;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::iceberg::{Catalog, Lake};

use super::example::Example;
use super::page_views::{TIMEOUT, assert_exact_until, start_stream, write};

const TABLE: &str = "analytics.views_per_minute";

/// Holds a commit on its way to the catalog, so that the test can act at that moment.
#[derive(Default)]
struct Gate {
    armed: Mutex<Option<Hold>>,
}

struct Hold {
    arrived: SyncSender<()>,
    released: Receiver<Faults>,
}

impl Gate {
    /// Calls `cause`, and `meanwhile` during the next commit, which then continues with `faults`.
    fn hold(&self, cause: impl FnOnce(), meanwhile: impl FnOnce(), faults: Faults) {
        let (arrived, arrival) = sync_channel(1);
        let (release, released) = sync_channel(1);
        *self.armed.lock() = Some(Hold { arrived, released });
        cause();
        arrival.recv_timeout(TIMEOUT).expect("the job commits");
        meanwhile();
        release.send(faults).unwrap();
    }

    fn pass(&self) -> Option<Faults> {
        let hold = self.armed.lock().take()?;
        hold.arrived.send(()).ok()?;
        hold.released.recv_timeout(TIMEOUT).ok()
    }
}

fn counts_every_event(catalog: Catalog) {
    let kinesis = start_stream();
    let mut lake = Lake::start(catalog).unwrap();
    let gate = Arc::new(Gate::default());
    let before_commit = {
        let gate = Arc::clone(&gate);
        move |_: u64| gate.pass().unwrap_or_default()
    };
    let _proxy = lake.intercept_commits(before_commit).unwrap();
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 3,
        s3_endpoint: Some(lake.s3.endpoint()),
        job_manager_conf: vec![("jobmanager.reattach_timeout_ms".into(), "1000".into())],
        ..ClusterOptions::default()
    })
    .unwrap();
    let example = Example::load("kinesis-to-iceberg.sql")
        .aws_endpoint(&kinesis.endpoint)
        .iceberg_catalog(&lake.catalog_options())
        .checkpoints_in("s3://weir")
        .checkpoint_interval("500 ms");
    let job = cluster
        .submit(example.script(), &["--parallelism", "2"])
        .unwrap();

    let pyiceberg = &lake.pyiceberg;
    let counts = || pyiceberg.rows(TABLE, "page != 'other'");
    let other_writer = || pyiceberg.append(TABLE, &json!({"page": "other"}));
    let write_hour = |hour: u64| write(&kinesis, hour * 3600..(hour + 1) * 3600);
    let check_hour = |hour: u64| assert_exact_until(hour * 3600 + 3000, counts);
    let delivered = Faults::default();
    let unanswered = Faults {
        lost_answer: 1.0,
        ..delivered
    };
    let refused = Faults {
        unavailable: 1.0,
        ..delivered
    };

    // The other writer makes the waiting commit stale.
    gate.hold(|| write_hour(0), other_writer, delivered);
    check_hour(0);
    gate.hold(|| write_hour(1), || (), unanswered);
    check_hour(1);
    assert_eq!(cluster.status(&job).unwrap()["restarts"], 0);

    // The checkpoint is complete and its commit is not, so the restore has to make it.
    let before_kill = || write(&kinesis, 7200..10_400);
    gate.hold(before_kill, || cluster.kill_task_manager(0), refused);
    cluster.start_task_manager(0).unwrap();
    // After a restore, a shard holds back the watermark until it delivers another record.
    write(&kinesis, 10_400..10_800);
    check_hour(2);

    cluster.wait_for_state(&job, "RUNNING", TIMEOUT).unwrap();
    write_hour(3);
    cluster.rescale(&job, &["--parallelism", "3"]).unwrap();
    check_hour(3);

    // This commit succeeds unnoticed, and the restore has to find it below another writer's snapshot.
    let mut files = 0;
    let freeze = || {
        cluster.signal_task_manager(0, Signal::SIGSTOP);
        files = pyiceberg.files(TABLE, "true");
    };
    gate.hold(|| write_hour(4), freeze, delivered);
    let has_grown = || (pyiceberg.files(TABLE, "true") > files).then_some(());
    eventually("the commit takes effect", TIMEOUT, has_grown).unwrap();
    cluster.kill_job_manager(0);
    cluster.kill_task_manager(0);
    other_writer();
    write_hour(5);
    cluster.start_job_manager(0).unwrap();
    cluster.start_task_manager(0).unwrap();
    check_hour(5);

    assert_eq!(pyiceberg.rows(TABLE, "page = 'other'").len(), 2);
    assert_eq!(
        pyiceberg.describe(TABLE)["partitioning"],
        json!(["day(window_start)"])
    );
    pyiceberg.verify(TABLE);
}

#[test]
#[ignore = "long: make test-full"]
fn counts_every_event_with_glue() {
    counts_every_event(Catalog::Glue);
}

#[test]
#[ignore = "long: make test-full"]
fn counts_every_event_with_a_rest_catalog() {
    counts_every_event(Catalog::Rest);
}
