//! The checkpoint at the start, failing checkpoints, and failures after which a restart is unsafe.

use super::*;

fn restarted_from(manifest: v1::Manifest) -> Course {
    let mut course = Course::open(&record(v1::JobState::Created, 0, true));
    course.asked();
    course.does(Input::Slots(Ok(slots())), "choose and read");
    let from = v1::RestoreFrom {
        manifest: Some(manifest),
        ..Default::default()
    };
    let choice = Choice {
        restore: Restore {
            checkpoint_id: 4,
            from: Some(from),
            ..Restore::default()
        },
        newest_checkpoint_id: 4,
        ..Choice::default()
    };
    course.does(Input::RestoreChosen(Ok(choice)), "start 1");
    course.does(Input::AttemptStarted(Ok(())), "deploy");
    course.does(Input::Deployed(1, Ok(())), "");
    course.all_report(v1::SubtaskState::Running);
    assert_eq!(course.asked(), "record RUNNING");
    course
}

/// A running job whose next checkpoint is not due before its interval has passed.
pub(super) fn restored() -> Course {
    restarted_from(v1::Manifest::default())
}

#[test]
fn an_attempt_checkpoints_at_once_unless_it_restored_a_committed_checkpoint() {
    use v1::CommitStatus::{Confirmed, Unconfirmed};
    use v1::SnapshotKind::{Checkpoint, Savepoint};

    Course::running(true).does(Input::Tick, "checkpoint");
    Course::running(false).does(Input::Tick, "");
    for (kind, status, expected) in [
        (Checkpoint, Confirmed, ""),
        (Checkpoint, Unconfirmed, "checkpoint"),
        (Savepoint, Confirmed, "checkpoint"),
    ] {
        let manifest = v1::Manifest {
            kind: kind.into(),
            commit_status: status.into(),
            ..Default::default()
        };
        restarted_from(manifest).does(Input::Tick, expected);
    }
}

#[test]
fn a_new_leader_checkpoints_at_once_if_the_job_has_no_checkpoint() {
    let mut course = Course::open(&record(v1::JobState::Running, 1, true));
    course.all_report(v1::SubtaskState::Running);
    course.does(Input::Tick, "checkpoint");
}

#[test]
fn checkpoint_timeouts_end_the_attempt_and_point_to_the_silent_task_manager() {
    let mut job = record(v1::JobState::Running, 1, true);
    let checkpoint = job.graph.as_mut().unwrap().checkpoint.as_mut().unwrap();
    (checkpoint.timeout_ms, checkpoint.tolerable_failures) = (1000, 2);
    let mut course = Course::open(&job);
    course.all_report(v1::SubtaskState::Running);
    course.does(Input::Tick, "checkpoint");
    for (id, expected) in [(1, "drop 1, checkpoint"), (2, "drop 2, record RESTARTING")] {
        let allocated = Input::Checkpoint(1, Event::Allocated(Ok(id)));
        course.does(allocated, &format!("trigger {id}"));
        let subtasks = subtasks_of(&course.job.context().graph);
        for subtask in subtasks.into_iter().filter(|subtask| subtask.index == 0) {
            let operators = Vec::new();
            let event = Event::Acknowledged {
                id,
                subtask,
                operators,
            };
            course.does(Input::Checkpoint(1, event), "");
        }
        course.at(id as i64 * 1000).does(Input::Tick, expected);
    }
    assert_eq!(course.suspects, ["suspect b 2"]);
}

#[test]
fn a_failed_subtask_points_to_its_task_manager() {
    let mut course = Course::running(true);
    course.does(failure("disk full", false), "record RESTARTING");
    assert_eq!(course.suspects, ["suspect a 1"]);
    let mut course = Course::running(true);
    let broken = failure("cannot connect to task manager b at b:1", false);
    course.does(broken, "record RESTARTING");
    assert_eq!(course.suspects, ["suspect a+b 1"]);
}

#[test]
fn a_commit_without_a_checkpoint_is_not_followed_by_a_restart() {
    for (connector, expected) in [
        (
            "'filesystem', 'path' = '/out', 'format' = 'json'",
            "record FAILED",
        ),
        ("'print'", "record RESTARTING"),
    ] {
        let script = format!(
            "SET 'restart-strategy.type' = 'fixed-delay';
             CREATE TABLE t (id INT) WITH ('connector' = {connector});
             INSERT INTO t VALUES (1);"
        );
        let mut job = record(v1::JobState::Running, 1, false);
        job.graph = weir_sql::plan_script(&script, weir_sql::SessionDefaults::new(CONNECTORS))
            .unwrap()
            .pop();
        let mut course = Course::open(&job);
        course.all_report(v1::SubtaskState::EndOfData);
        assert_eq!(course.asked(), "finish");
        course.does(Input::Finished(1, Err("gone".to_owned())), expected);
        // A new leader cannot know whether the commit had begun.
        Course::open(&job).at(500).does(Input::Tick, expected);
    }
}
