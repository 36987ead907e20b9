//! Backfills that succeed, fail or are interrupted, with a leader change at each step.

use crate::reconcile::{Command, RecordExt as _, Refusal, was_interrupted};
use weir_common::ids::PREVIOUS_VERSION_SUFFIX;
use weir_common::problem::ACCEPT_INEXACT;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::{ApplicationStatus, JobRecord, JobState};

use super::commands::{deploy, update};
use super::failover::{at_each_step, succeeds_as};
use super::jobs::Code;
use super::world::World;

pub fn backfill(code: Code) -> Command {
    let mut deployment = deploy(code, |_| ());
    deployment.backfill = Some(Default::default());
    Command::Deploy(deployment.into())
}

/// Returns the operation's ID once its replay runs and it has reached the step.
fn begin(world: &mut World, step: Step) -> u64 {
    let id = world.request(backfill(Code::Good)).unwrap().unwrap();
    world
        .run_until(|world| world.state().replay.is_some() && world.state().queue[0].step() == step);
    id
}

#[test]
fn a_running_or_stopped_application_is_backfilled() {
    for is_stopped in [false, true] {
        let prepare = |world: &mut World| {
            if is_stopped {
                world.complete(Command::Stop { force: false });
            }
        };
        at_each_step(prepare, &backfill(Code::Good), |world, operation| {
            succeeds_as(2, ApplicationStatus::Running, 1)(world, operation);
            assert_eq!(world.outside.backfills, 1);
            assert_eq!(world.record().snapshots[0].version, 1);
        });
    }
}

#[test]
fn a_failing_replay_leaves_the_job_running() {
    for (code, error) in [
        (Code::Fatal, "bad row"),
        (Code::CrashLoop, "connection lost"),
    ] {
        at_each_step(
            |_| (),
            &backfill(code),
            |world, operation| {
                let operation = operation.unwrap();
                assert!(
                    operation.status() == Status::Failed && operation.error.contains(error),
                    "{operation:?}"
                );
                assert_eq!((world.state().version, world.jobs.len()), (1, 1));
                assert!(world.jobs[0].runs() && world.jobs[0].record.from_savepoint.is_empty());
            },
        );
    }
}

#[test]
fn a_replay_that_fails_in_the_previous_version_names_the_remedy() {
    let expired = format!("input has expired; {ACCEPT_INEXACT}");
    for (suffix, cause, blames_query) in [
        ("", "bad row", false),
        (PREVIOUS_VERSION_SUFFIX, "bad row", true),
        (PREVIOUS_VERSION_SUFFIX, &expired, false),
    ] {
        let mut world = World::running(1);
        let id = begin(&mut world, Step::Replay);
        world.run_until(|world| world.jobs.len() == 2);
        world.jobs[1].record.error = format!("Calc{suffix}: {cause}");
        world.jobs[1].record.set_state(JobState::Failed);
        world.assert_consistent();
        let error = &world.record().operation(id).unwrap().error;
        let has_remedy = error.contains("deploy its correction without a backfill first");
        assert!(
            error.contains(cause) && has_remedy == blames_query,
            "{error}"
        );
        assert_eq!(error.contains(ACCEPT_INEXACT), !suffix.is_empty());
        assert!(world.state().version == 1 && world.jobs[0].runs());
    }
}

#[test]
fn a_failure_while_writing_resumes_the_previous_version_and_says_what_the_sinks_may_have() {
    let mut world = World::running(1);
    let id = begin(&mut world, Step::Write);
    world.run_until(|world| world.jobs[1].record.last_round.is_some());
    world.jobs[1].code = Code::Fatal;
    world.assert_consistent();
    let operation = world.record().operation(id).unwrap();
    assert!(
        operation.rolled_back && operation.error.contains("a part of the result"),
        "{operation:?}"
    );
    assert_eq!(world.state().version, 1);
    assert!(world.state().ledger.as_ref().unwrap().backfilled_ms > 0);
}

#[test]
fn it_can_be_cancelled_until_it_switches() {
    let mut world = World::running(1);
    let operation = begin(&mut world, Step::Replay);
    assert_eq!(
        world.request(update(Code::Good)),
        Err(Refusal::Backfilling("app".to_owned()))
    );
    assert_eq!(
        world
            .complete(Command::CancelBackfill { operation })
            .status(),
        Status::Cancelled
    );
    world.assert_consistent();
    assert_eq!(
        (
            world.state().version,
            world.jobs.len(),
            world.outside.backfills
        ),
        (1, 1, 0)
    );

    let operation = begin(&mut world, Step::CutOver);
    let refusal = world.request(Command::CancelBackfill { operation });
    assert_eq!(refusal, Err(Refusal::BackfillSwitching("app".to_owned())));
}

#[test]
fn after_a_stop_at_any_moment_the_version_matches_the_sinks() {
    for ticks in 0..300 {
        let mut world = World::running(ticks);
        world.request(backfill(Code::Good)).unwrap();
        (0..ticks / 3).for_each(|_| world.tick());
        world.complete(Command::Stop {
            force: ticks % 3 > 0,
        });
        assert_eq!(
            world.state().version,
            1 + world.outside.backfills,
            "{ticks}"
        );
        world.complete(Command::Start(Default::default()));
        let before = world.outside.committed;
        world.run_until(|world| world.outside.committed > before);
        world.assert_consistent();
        assert_eq!(world.outside.inexact, 0, "{ticks}");
    }
}

#[test]
fn the_switch_waits_until_a_restarted_job_has_repeated_its_checkpoint_interval() {
    let mut world = World::running(1);
    begin(&mut world, Step::Replay);
    world.jobs[0].crash();
    let crashed_ms = world.now_ms;
    world.run_until(|world| world.state().queue[0].step() == Step::CutOver);
    assert!(world.now_ms - crashed_ms >= 10_000);
}

#[test]
fn it_is_given_up_if_the_running_version_keeps_failing() {
    let mut world = World::running(1);
    let id = begin(&mut world, Step::Replay);
    world.jobs[0].code = Code::CrashLoop;
    world.jobs[0].crash();
    world.assert_consistent();
    let error = &world.record().operation(id).unwrap().error;
    assert!(
        error.contains("the running version keeps failing"),
        "{error}"
    );
    assert_eq!((world.state().version, world.outside.backfills), (1, 0));
}

#[test]
fn it_is_given_up_if_the_running_version_takes_no_checkpoint() {
    let mut world = World::running(1);
    let id = begin(&mut world, Step::Replay);
    world.jobs[0].code = Code::Hanging;
    world.run_until(|world| world.state().queue.is_empty());
    let error = &world.record().operation(id).unwrap().error;
    assert!(error.contains("at a checkpoint in 5 attempts"), "{error}");
    assert_eq!((world.state().version, world.outside.backfills), (1, 0));
    assert!(world.state().job_active);
}

#[test]
fn a_job_that_stops_while_its_backfill_is_given_up_is_started_again() {
    let mut world = World::running(1);
    begin(&mut world, Step::Replay);
    world.jobs[0].code = Code::Hanging;
    world.run_until(|world| world.state().queue[0].step() == Step::Abandon);
    world.jobs[0].record.set_state(JobState::Stopping);
    world.run_until(|world| world.state().replay.is_none());
    (0..100).for_each(|_| world.tick());
    world.jobs[0].finish(&mut world.outside, world.now_ms);
    let before = world.outside.committed;
    world.run_until(|world| world.state().queue.is_empty() && world.outside.committed > before);
    assert_eq!((world.state().version, world.outside.inexact), (1, 0));
}

#[test]
fn a_short_job_does_not_hide_an_interruption() {
    let job = |state: JobState, ended_ms| JobRecord {
        state: state.into(),
        ended_ms,
        ..Default::default()
    };
    let [failed, short, long] = [
        job(JobState::Failed, 9000),
        job(JobState::Finished, 100),
        job(JobState::Finished, 9000),
    ];
    let restarted = JobRecord {
        restarts: 1,
        restarted_ms: 8900,
        ..long.clone()
    };
    let histories = [
        [&short, &failed],
        [&restarted, &long],
        [&long, &failed],
        [&short, &short],
    ];
    assert_eq!(
        histories.map(|jobs| was_interrupted(jobs, &Default::default())),
        [true, true, false, false]
    );
}
