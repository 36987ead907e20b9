//! The leader dies at each step of each operation, and at random.

use crate::reconcile::{Command, RecordExt as _};
use rand::RngExt as _;
use weir_common::testing::random_seeds;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::{self, ApplicationStatus};

use super::commands::{deferred, deploy, discard, export, take, take_standalone, update};
use super::jobs::Code;
use super::world::World;

const SEEDS: u64 = 3;

/// Runs the command once for every event of its course, and kills the leader at that event.
pub fn at_each_step(
    prepare: impl Fn(&mut World),
    command: &Command,
    check: impl Fn(&World, Option<&v1::ApplicationOperation>),
) {
    for seed in 0..SEEDS {
        for kill_at in 0.. {
            let mut world = World::running(seed);
            prepare(&mut world);
            let id = world.request(command.clone()).unwrap().unwrap();
            (0..kill_at).for_each(|_| world.tick());
            let was_over = world.is_idle();
            world.kill_leader();
            world.assert_consistent();
            let operation = world.record.as_ref().and_then(|it| it.operation(id));
            check(&world, operation);
            if world.active_job().is_some() {
                let before = world.outside.committed;
                world.run_until(|world| world.outside.committed > before);
            }
            assert_eq!(world.outside.inexact, 0, "seed {seed}, killed at {kill_at}");
            if was_over {
                break;
            }
        }
    }
}

pub fn succeeds_as(
    version: u64,
    status: ApplicationStatus,
    snapshots: usize,
) -> impl Fn(&World, Option<&v1::ApplicationOperation>) {
    move |world, operation| {
        assert_eq!(
            operation.unwrap().status(),
            Status::Successful,
            "{operation:?}"
        );
        let record = world.record();
        let found = (
            record.state().version,
            record.status(),
            record.snapshots.len(),
        );
        assert_eq!(found, (version, status, snapshots));
    }
}

fn stop(world: &mut World) {
    world.complete(Command::Stop { force: false });
}

#[test]
fn create_start_and_stop_complete() {
    use ApplicationStatus::{Ready, Running};
    let delete = |world: &mut World| {
        let keep_snapshots = false;
        world.request(Command::Delete { keep_snapshots }).unwrap();
        world.settle();
        world.outside.committed = 0;
    };
    at_each_step(delete, &update(Code::Good), succeeds_as(1, Running, 0));
    at_each_step(
        stop,
        &Command::Start(Default::default()),
        succeeds_as(1, Running, 1),
    );
    at_each_step(
        |_| (),
        &Command::Stop { force: false },
        succeeds_as(1, Ready, 1),
    );
    at_each_step(
        |_| (),
        &Command::Stop { force: true },
        succeeds_as(1, Ready, 0),
    );
}

#[test]
fn an_update_and_a_manual_rollback_complete() {
    let running = ApplicationStatus::Running;
    at_each_step(|_| (), &update(Code::Good), succeeds_as(2, running, 1));
    let rollback = Command::Rollback {
        backfill: None,
        to_version: 0,
        restore: Default::default(),
        always_new_version: false,
    };
    let updated = |world: &mut World| drop(world.complete(update(Code::Good)));
    at_each_step(updated, &rollback, succeeds_as(1, running, 2));
}

#[test]
fn a_failing_update_is_rolled_back() {
    for (code, error) in [
        (Code::Fatal, "bad row"),
        (Code::CrashLoop, "connection lost"),
    ] {
        at_each_step(
            |_| (),
            &update(code),
            |world, operation| {
                let operation = operation.unwrap();
                assert_eq!(operation.status(), Status::Failed);
                assert!(
                    operation.rolled_back && operation.error.contains(error),
                    "{operation:?}"
                );
                assert_eq!(
                    (world.state().version, world.state().previous_version),
                    (1, 0)
                );
                assert_eq!(world.record().status(), ApplicationStatus::Running);
            },
        );
    }
}

#[test]
fn a_version_that_commits_while_it_is_being_cancelled_is_kept() {
    let seen = std::cell::RefCell::new(std::collections::BTreeSet::new());
    at_each_step(
        |_| (),
        &update(Code::Flaky),
        |world, operation| {
            let operation = operation.unwrap();
            let expected = match operation.rolled_back {
                true => (Status::Failed, 1),
                false => (Status::Successful, 2),
            };
            assert_eq!((operation.status(), world.state().version), expected);
            let mut steps = operation.steps.iter();
            let was_cancelled = steps.any(|it| it.description == "cancelling version 2");
            seen.borrow_mut()
                .insert((was_cancelled, operation.rolled_back));
        },
    );
    let seen = seen.into_inner();
    assert!(
        seen.contains(&(true, true)) && seen.contains(&(true, false)),
        "{seen:?}"
    );
}

#[test]
fn rescales_complete_without_a_new_job() {
    let mut by_deploy = deploy(Code::Good, |spec| spec.parallelism = 3);
    by_deploy.same_plan_as = 1;
    for (command, version) in [
        (Command::Deploy(by_deploy.into()), 2),
        (Command::Rescale(3), 1),
    ] {
        at_each_step(
            |_| (),
            &command,
            |world, operation| {
                succeeds_as(version, ApplicationStatus::Running, 0)(world, operation);
                assert_eq!(
                    (world.state().parallelism, world.jobs[0].parallelism()),
                    (3, 3)
                );
                assert_eq!(world.jobs[0].record.from_savepoint, "");
            },
        );
    }
}

#[test]
fn snapshots_are_taken_and_deleted() {
    let running = ApplicationStatus::Running;
    let take = take("mine");
    at_each_step(|_| (), &take, succeeds_as(1, running, 1));
    let taken = |world: &mut World| drop(world.complete(take.clone()));
    let delete = discard("mine");
    at_each_step(taken, &delete, succeeds_as(1, running, 0));
}

#[test]
fn a_deletion_leaves_nothing() {
    let updated = |world: &mut World| drop(world.complete(update(Code::Good)));
    let keep_snapshots = false;
    at_each_step(updated, &Command::Delete { keep_snapshots }, |world, _| {
        assert!(world.record.is_none() && world.jobs.is_empty() && world.outside.files.is_empty());
    });
}

fn random_command(world: &mut World, uses_extensions: bool) -> Command {
    let code = Code::ALL[world.random.random_range(0..Code::ALL.len())];
    let parallelism = world.random.random_range(1..=5);
    let name = format!("s{}", world.random.random_range(0..3));
    let flag = world.random.random_ratio(1, 4);
    let mut version = deploy(code, |spec| {
        spec.parallelism = parallelism;
        spec.automatic_rollback = Some(!flag);
        spec.snapshots = Some(v1::SnapshotsSpec {
            schedule: "* * * * *".to_owned(),
            keep: 1,
            ..Default::default()
        });
    });
    version.no_start = world.random.random_ratio(1, 8);
    if uses_extensions {
        version = deferred(version);
    } else if !version.no_start && world.random.random() {
        version.backfill = Some(Default::default());
    }
    match world.random.random_range(0..10) {
        8 if uses_extensions && flag => export(&name),
        8 if uses_extensions => take_standalone(&name),
        0..3 => Command::Deploy(version.into()),
        3 => update(Code::Good),
        4 => Command::Start(Default::default()),
        5 => Command::Stop { force: flag },
        6 => Command::Rollback {
            backfill: None,
            to_version: 0,
            restore: Default::default(),
            always_new_version: false,
        },
        7 if flag => discard(&name),
        7 | 8 => take(&name),
        _ => Command::Rescale(parallelism),
    }
}

#[test]
fn random_operations_and_faults_keep_the_output_exact() {
    for seed in random_seeds(12) {
        let mut world = World::running(seed);
        for _ in 0..2500 {
            match world.random.random_range(0..200) {
                0..4 => {
                    let command = random_command(&mut world, seed % 2 == 1);
                    let _ = world.request(command);
                }
                4..7 => world.kill_leader(),
                7 => world
                    .active_job()
                    .filter(|job| job.runs())
                    .into_iter()
                    .for_each(|job| job.crash()),
                8..12 => world.now_ms += world.random.random_range(0..8000),
                12 => world.storage_is_down = world.random.random_ratio(1, 4),
                13 if world.random.random_ratio(1, 4) => world.recover(true),
                _ => world.tick(),
            }
            assert_eq!(world.outside.inexact, 0, "seed {seed}");
        }
        world.storage_is_down = false;
        world.run_until(|world| world.state().queue.is_empty());
        // Whatever has happened, a good version runs afterwards.
        let mut good = world.complete(update(Code::Good));
        good.steps.clear();
        assert_eq!(good.status(), Status::Successful, "seed {seed}: {good:?}");
        let before = world.outside.committed;
        world.run_until(|world| world.outside.committed > before);
        world.assert_consistent();
        assert_eq!(world.outside.inexact, 0, "seed {seed}");
    }
}
