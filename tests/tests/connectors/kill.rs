//! A kill in the middle of a bounded job.

use std::time::Duration;

use weir_tests::cluster::Cluster;
use weir_tests::eventually::eventually;

const WAIT: Duration = Duration::from_secs(120);

/// Runs a script at parallelism 2 to its end, and kills the first task manager after a checkpoint.
///
/// The script generates `rows` rows at `$RATE` per second. Until the job has recovered, the input
/// is too slow to end within a wait. It then continues from a savepoint at `rate`.
pub fn finish_across_a_kill(cluster: &mut Cluster, script: &str, rows: u64, rate: u64) {
    let at = |rate: u64| script.replace("$RATE", &rate.to_string());
    let slow = at(rows / WAIT.as_secs());
    let job = cluster.submit(&slow, &["--parallelism", "2"]).unwrap();
    // Otherwise the checkpoint could be one from before the first row.
    eventually("a row is read", WAIT, || {
        let status = cluster.status(&job).ok()?;
        let mut subtasks = status["subtasks"].as_array()?.iter();
        let has_read = subtasks.any(|subtask| subtask["records_in"].as_u64() > Some(0));
        has_read.then_some(())
    })
    .unwrap();
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
    cluster.kill_task_manager(0);
    cluster.start_task_manager(0).unwrap();
    let recovered = eventually("the job recovers", WAIT, || {
        let status = cluster.status(&job).ok()?;
        (status["restarts"] != 0 && status["state"] == "RUNNING").then_some(status)
    })
    .unwrap();
    assert_eq!(recovered["restarts"], 1, "{recovered}");
    cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();

    let target = cluster.dir.path().join("savepoints").display().to_string();
    let savepoint = cluster
        .call("stop", &[&job, "--savepoint", &target])
        .unwrap();
    let arguments = ["--parallelism", "2", "--from-savepoint", &savepoint];
    let job = cluster.submit(&at(rate), &arguments).unwrap();
    let status = cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(status["restarts"], 0, "{status}");
}
