//! Little is in flight in front of a slow operator, so checkpoints complete.

use serde_json::Value;
use weir_tests::eventually::eventually;
use weir_tests::hosted;

use super::PROGRAMS;
use super::support::{Site, WAIT, options, submit};

fn checkpoints_pass(line: &str, task_managers: usize) {
    let directory = tempfile::tempdir().unwrap();
    let jar = hosted::jar(PROGRAMS, line);
    let cluster = Site::start(options(directory.path(), 1, task_managers, 1));
    let parallelism = task_managers.to_string();
    let flags = ["--class", "SlowMap", "--parallelism", &parallelism];
    let job = submit(&cluster, &jar, line, &flags, &[]);
    let checkpoint = eventually("a third checkpoint", WAIT, || {
        let status = cluster.status(&job).ok()?;
        let (sources, maps) = status["subtasks"]
            .as_array()?
            .split_at_checked(task_managers)?;
        let processed = total(maps, "records_in");
        let in_flight = total(sources, "records_out").saturating_sub(processed);
        assert!(in_flight < 3000, "{in_flight} records are in flight");
        let newest = status["checkpoints"].as_array()?.last()?;
        (processed > 100 && newest["checkpoint_id"].as_u64()? >= 3).then(|| newest.clone())
    });
    println!("{} ms for a checkpoint", checkpoint.unwrap()["duration_ms"]);
}

fn total(subtasks: &[Value], counter: &str) -> u64 {
    subtasks
        .iter()
        .filter_map(|subtask| subtask[counter].as_u64())
        .sum()
}

#[test]
#[ignore = "long: make test-full"]
fn checkpoints_pass_a_slow_operator() {
    checkpoints_pass("1.20", 1);
}

#[test]
#[ignore = "long: make test-full"]
fn checkpoints_pass_a_slow_operator_across_task_managers() {
    checkpoints_pass("2.3", 2);
}
