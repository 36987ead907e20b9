//! Jobs that run Flink's operators.

use weir_job::rescale::Rescale;
use weir_job::testing::program;

use super::*;
use crate::job::action::Stop;

fn running(change: fn(&mut v1::JobGraph)) -> Course {
    let mut job = record(v1::JobState::Created, 0, true);
    let mut graph = program(&[v1::Partitioning::AllToAll]);
    graph.checkpoint = job.graph.unwrap().checkpoint;
    change(&mut graph);
    weir_job::hosted::normalize(&mut graph);
    let start = graph.adaptive.map_or("start 1", |_| "start 1 at 2");
    job.graph = Some(graph);
    let mut course = Course::open(&job);
    course.asked();
    course.does(Input::Slots(Ok(slots())), "choose and read");
    course.does(Input::RestoreChosen(Ok(Choice::default())), start);
    course.does(Input::AttemptStarted(Ok(())), "deploy");
    course.does(Input::Deployed(1, Ok(())), "");
    course.all_report(v1::SubtaskState::Running);
    assert_eq!(course.asked(), "record RUNNING");
    course
}

/// The first checkpoint of a rescale to 3 is committed.
fn rescaling() -> Course {
    let mut course = running(|_| ());
    course.does(Input::Rescale(Rescale::whole(3)), "checkpoint");
    course.snapshot(1, "trigger 1");
    course.does(committed(1), "record RESTARTING");
    course
}

#[test]
fn a_rescale_is_in_the_log_before_the_sources_stop() {
    let mut course = rescaling();
    course.does(Input::Rescale(Rescale::whole(3)), "");
    course.does(recorded(v1::JobState::Restarting), "checkpoint");
    course.snapshot(2, "trigger 2 stop");
    course.all_report(v1::SubtaskState::EndOfData);
    assert_eq!(course.job.status().accepts, Some(1));
    course.does(committed(2), "tear-down");
    course.does(Input::TornDown(1), "release, allocate 3");
    course.does(Input::Slots(Ok(slots())), "choose");
    course.does(Input::RestoreChosen(Ok(Choice::default())), "start 2");
    course.does(Input::AttemptStarted(Ok(())), "deploy");
    course.does(Input::Deployed(2, Ok(())), "");
    course.all_report(v1::SubtaskState::Running);
    assert_eq!(course.asked(), "record RUNNING, rescaled true");
}

#[test]
fn a_failure_during_a_rescale_restarts_with_the_parallelism_in_the_log() {
    let mut course = rescaling();
    course.does(failure("boom", false), "");
    let restarting = || recorded(v1::JobState::Restarting);
    course.does(restarting(), "rescaled false, record RESTARTING");
    course.does(restarting(), "tear-down");
    course
        .at(60_000)
        .does(Input::TornDown(1), "release, allocate 3");
}

#[test]
fn an_adaptive_job_leaves_a_draining_task_manager_by_a_restart() {
    let mut course = running(|graph| {
        graph.adaptive = Some(v1::AdaptiveScheduler {
            upper_bound: 2,
            ..Default::default()
        });
    });
    let resources = Resources {
        open_slots: 1,
        draining: ["b".to_owned()].into(),
        ..Resources::default()
    };
    course.does(Input::Resources(resources), "");
    course.at(1000).does(Input::Tick, "checkpoint");
    course.snapshot(1, "trigger 1");
    course.does(committed(1), "record RESTARTING");
    course.does(recorded(v1::JobState::Restarting), "checkpoint");
    course.snapshot(2, "trigger 2 stop");
    course.does(committed(2), "tear-down");
    course.does(Input::TornDown(1), "release, allocate 2");
    course.does(Input::Slots(Ok(slots()[..1].to_vec())), "choose");
    course.does(Input::RestoreChosen(Ok(Choice::default())), "start 2 at 1");
}

#[test]
fn a_failure_restarts_unconnected_vertices_too() {
    let mut course = running(|graph| graph.edges.clear());
    course.does(failure("boom", false), "record RESTARTING");
    assert!(course.job.context().kept.is_empty());
}

#[test]
fn a_failure_after_the_final_checkpoint_is_not_a_success() {
    let mut course = running(|_| ());
    course.all_report(v1::SubtaskState::EndOfData);
    course.asked();
    course.snapshot(1, "trigger 1 stop");
    course.does(committed(1), "finish");
    let closed = Input::Finished(1, Err("close() failed".to_owned()));
    course.does(closed, "record RESTARTING");
}

#[test]
fn a_program_without_checkpoints_takes_no_final_one() {
    let mut course = running(|graph| graph.checkpoint.as_mut().unwrap().interval_ms = 0);
    course.all_report(v1::SubtaskState::EndOfData);
    assert_eq!(course.asked(), "finish");
}

#[test]
fn a_drain_fails_if_the_operators_cannot_close() {
    let mut course = running(|_| ());
    let stop = Stop {
        base: "s".to_owned(),
        request_id: "r".to_owned(),
        drain: true,
    };
    course.does(Input::Stop(stop), "record STOPPING");
    course.does(recorded(v1::JobState::Stopping), "checkpoint");
    course.snapshot(1, "trigger 1 stop");
    course.does(committed(1), "finish");
    course.does(
        Input::Finished(1, Err("close() failed".to_owned())),
        "stopped false, record FAILED",
    );
}

#[test]
fn a_batch_job_takes_no_snapshots() {
    let mut course = running(|graph| graph.hosted.as_mut().unwrap().batch = true);
    course.at(60_000).does(Input::Tick, "");
    course.does(
        Input::Savepoint(Ticket(1), "/s".to_owned()),
        "savepoint false",
    );
    let (base, request_id) = ("/s".to_owned(), "r".to_owned());
    course.does(
        Input::Stop(Stop {
            base,
            request_id,
            drain: false,
        }),
        "no stop",
    );
    course.does(Input::Rescale(Rescale::whole(3)), "told false");
    course.all_report(v1::SubtaskState::EndOfData);
    assert_eq!(course.asked(), "finish");
    // Its sinks commit now.
    course.does(failure("the worker was lost", false), "record FAILED");
}
