//! No operation loses state or repeats output unless the user has asked for that.

use crate::reconcile::{Command, RecordExt as _, layout, rollback_default};
use weir_proto::v1::application_snapshot::Trigger;
use weir_proto::v1::operation_progress::Step;
use weir_proto::v1::restore::Kind;
use weir_proto::v1::{self, ApplicationStatus};

use super::commands::{deploy, discard, take, update};
use super::failover::at_each_step;
use super::jobs::Code;
use super::world::World;

fn restore(kind: Kind, source: &str) -> v1::Restore {
    v1::Restore {
        kind: kind.into(),
        source: source.to_owned(),
        ..Default::default()
    }
}

fn rollback() -> Command {
    Command::Rollback {
        backfill: None,
        to_version: 0,
        restore: Default::default(),
        always_new_version: false,
    }
}

fn commit_more(world: &mut World) {
    let before = world.outside.committed;
    world.run_until(|world| world.outside.committed > before);
}

fn outlast_timeouts(world: &mut World) {
    for _ in 0..4 {
        world.now_ms += 60_000;
        (0..100).for_each(|_| world.tick());
    }
}

#[test]
fn a_location_has_many_spellings() {
    for location in [
        "/a/b/chk-1",
        "file:///a/b/chk-1/_metadata",
        "/a/x/../b//./chk-1/",
    ] {
        assert!(layout::contains("file:///a/b", location), "{location}");
    }
    for location in ["/a/bc", "s3://a/b", "", "/../.."] {
        assert!(!layout::contains("/a/b", location), "{location}");
    }
}

#[test]
fn a_checkpoint_that_is_named_by_its_path_stays_until_the_next_one() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: true });
    let path = world.state().resume.clone().unwrap().path;
    let mut hanging = deploy(Code::Hanging, |_| ());
    hanging.restore = restore(Kind::Savepoint, &path);
    world.complete(Command::Deploy(hanging.into()));
    assert!(world.outside.files.contains_key(&path));
}

#[test]
fn replaced_state_is_saved_even_across_an_outage() {
    let mut world = World::running(1);
    world.complete(take("old"));
    commit_more(&mut world);
    world.complete(Command::Stop { force: true });
    let committed = world.outside.committed;
    world
        .request(Command::Start(restore(Kind::Snapshot, "old")))
        .unwrap();
    world.run_until(|world| world.state().job_active);
    world.storage_is_down = true;
    outlast_timeouts(&mut world);
    world.storage_is_down = false;
    world.assert_consistent();
    assert_eq!(
        world.outside.files[&world.record().snapshots[1].path],
        committed
    );
}

#[test]
fn replaced_state_is_saved_if_it_is_a_deleted_snapshot() {
    let mut world = World::running(1);
    world.request(take("last")).unwrap();
    world.run_until(|world| {
        let latest = world.jobs[0].record.checkpoints.last();
        latest.is_some_and(|checkpoint| checkpoint.savepoint)
    });
    world.jobs[0].code = Code::Hanging;
    world.settle();
    let path = world.record().snapshots[0].path.clone();
    world.request(discard("last")).unwrap();
    world.request(Command::Stop { force: true }).unwrap();
    world.run_until(|world| world.state().queue.is_empty());
    assert_eq!(world.state().resume.as_ref().unwrap().path, path);
    let committed = world.outside.committed;
    world.complete(Command::Start(restore(Kind::None, "")));
    outlast_timeouts(&mut world);
    assert!(!world.outside.files.contains_key(&path));
    assert_eq!(
        world.outside.files[&world.record().snapshots[0].path],
        committed
    );
}

#[test]
fn replaced_state_is_saved_if_it_is_a_checkpoint_that_was_named_by_its_path() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: true });
    let path = format!(
        "{}/other/chk-7",
        layout::checkpoints(&world.state().directory)
    );
    let committed = world.outside.committed;
    world.outside.files.insert(path.clone(), committed);
    let mut hanging = deploy(Code::Hanging, |_| ());
    hanging.restore = restore(Kind::Savepoint, &path);
    world.complete(Command::Deploy(hanging.into()));
    world.complete(Command::Stop { force: true });
    assert_eq!(world.state().resume.as_ref().unwrap().path, path);

    let before = world.record().snapshots.len();
    world.complete(Command::Start(restore(Kind::None, "")));
    let saved = &world.record().snapshots[before];
    assert_eq!(world.outside.files[&saved.path], committed);
    assert!(saved.created_ms > 0);
}

#[test]
fn the_retention_of_a_failed_update_deletes_nothing() {
    let keeping = |code, keep| {
        let snapshots = v1::SnapshotsSpec {
            schedule: "* * * * *".to_owned(),
            keep,
            ..Default::default()
        };
        Command::Deploy(deploy(code, |spec| spec.snapshots = Some(snapshots)).into())
    };
    let scheduled = |world: &World| {
        world
            .record()
            .snapshots
            .iter()
            .filter(|snapshot| snapshot.trigger() == Trigger::Schedule)
            .count()
    };
    let mut world = World::new(1);
    world.complete(keeping(Code::Good, 3));
    outlast_timeouts(&mut world);
    assert!(world.complete(keeping(Code::Fatal, 1)).rolled_back);
    assert_eq!(scheduled(&world), 3);
}

#[test]
fn a_rollback_discards_a_staged_restore() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: false });
    let mut staged = deploy(Code::Good, |_| ());
    (staged.no_start, staged.restore) = (true, restore(Kind::None, ""));
    for command in [
        Command::Deploy(staged.into()),
        rollback(),
        Command::Start(Default::default()),
    ] {
        world.complete(command);
    }
    commit_more(&mut world);
    assert_eq!((world.state().version, world.outside.inexact), (1, 0));
}

#[test]
fn an_update_outlasts_a_storage_outage() {
    let mut world = World::running(1);
    world.request(update(Code::Good)).unwrap();
    world.run_until(|world| world.state().queue[0].step() == Step::Launch);
    world.storage_is_down = true;
    outlast_timeouts(&mut world);
    world.storage_is_down = false;
    world.assert_consistent();
    assert_eq!(world.record().status(), ApplicationStatus::Running);
}

#[test]
fn a_deletion_that_keeps_snapshots_keeps_the_final_state() {
    at_each_step(
        |_| (),
        &Command::Delete {
            keep_snapshots: true,
        },
        |world, _| {
            assert_eq!(
                world.outside.files.values().max(),
                Some(&world.outside.committed)
            );
        },
    );
}

#[test]
fn a_rollback_returns_to_the_last_different_code_that_worked() {
    let version = |code, hash: &str, parallelism| {
        let mut deployment = deploy(code, |spec| spec.parallelism = parallelism);
        deployment.version.as_mut().unwrap().code_sha256 = hash.to_owned();
        Command::Deploy(deployment.into())
    };
    let mut world = World::running(1);
    for (hash, parallelism) in [("good", 1), ("bad", 1), ("bad", 2)] {
        world.complete(version(Code::Good, hash, parallelism));
    }
    assert_eq!(rollback_default(world.record(), false), Some(2));
    world.active_job().unwrap().code = Code::Fatal;
    world.run_until(|world| !world.state().job_active);
    world.complete(version(Code::Fatal, "failed fix", 1));
    assert_eq!(
        [(); 2].map(|()| world.complete(rollback()).to_version),
        [2, 1]
    );
    assert_eq!(rollback_default(world.record(), false), None);
}

#[test]
fn the_declared_parallelism_can_be_restored() {
    let mut world = World::running(1);
    world.complete(Command::Rescale(3));
    world.complete(Command::SetParallelism(1));
    assert_eq!(world.active_job().unwrap().parallelism(), 1);
}

#[test]
fn a_cancelled_creation_keeps_its_savepoint() {
    let mut world = World::new(1);
    world.outside.files.insert("/imported".to_owned(), 7);
    world.outside.committed = 7;
    let mut creation = deploy(Code::Good, |_| {});
    creation.restore = restore(Kind::Savepoint, "/imported");
    world.request(Command::Deploy(creation.into())).unwrap();
    world.complete(Command::Stop { force: true });
    world.complete(Command::Start(Default::default()));
    commit_more(&mut world);
    assert_eq!(world.outside.inexact, 0);
}

#[test]
fn a_recovery_keeps_the_permission_of_a_job_that_is_starting() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: false });
    let mut update = deploy(Code::Incompatible, |_| {});
    update.restore.allow_non_restored_state = true;
    world.request(Command::Deploy(update.into())).unwrap();
    world.run_until(|world| world.state().job_active);
    world.recover(true);
    commit_more(&mut world);
    assert_eq!(world.outside.inexact, 0);
}

#[test]
fn a_rollback_undoes_a_restore_that_has_committed_nothing() {
    for code in [Code::Fatal, Code::CrashLoop, Code::Hanging] {
        for chosen in [restore(Kind::None, ""), restore(Kind::Snapshot, "old")] {
            for waits in [true, false] {
                let mut world = World::running(1);
                world.complete(take("old"));
                commit_more(&mut world);
                world.complete(Command::Stop { force: true });
                let mut deployment = deploy(code, |_| ());
                deployment.restore = chosen.clone();
                world.request(Command::Deploy(deployment.into())).unwrap();
                if waits {
                    outlast_timeouts(&mut world);
                }
                world.complete(rollback());
                commit_more(&mut world);
                assert_eq!(world.outside.inexact, 0, "{code:?} {chosen:?} {waits}");
                world.assert_consistent();
                assert_eq!(world.state().replaced, None);
            }
        }
    }
}

#[test]
fn python_functions_and_jars_count_as_code_for_a_rollback() {
    for is_java in [false, true] {
        let mut world = World::running(1);
        for (hash, parallelism) in [("good", 1), ("bad", 1), ("bad", 2)] {
            let mut deployment = deploy(Code::Good, |spec| spec.parallelism = parallelism);
            let version = deployment.version.as_mut().unwrap();
            version.code_sha256 = "script".to_owned();
            let code = version.code.get_or_insert_default();
            let bundle = if is_java {
                &mut code.java_sha256
            } else {
                &mut code.python_sha256
            };
            *bundle = hash.to_owned();
            world.complete(Command::Deploy(deployment.into()));
        }
        assert_eq!(rollback_default(world.record(), false), Some(2));
    }
}

#[test]
fn a_rollback_keeps_the_state_that_a_start_has_named() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: true });
    // The record is behind the output, as after the recovery of an earlier backup.
    world.outside.committed += 5;
    world
        .outside
        .files
        .insert("/newer".to_owned(), world.outside.committed);
    let mut deployment = deploy(Code::Hanging, |_| ());
    deployment.no_start = true;
    world.complete(Command::Deploy(deployment.into()));
    world.complete(Command::Start(restore(Kind::Savepoint, "/newer")));
    world.complete(rollback());
    commit_more(&mut world);
    assert_eq!(world.outside.inexact, 0);
}

#[test]
fn a_rollback_after_a_rescale_does_not_return_to_undone_code() {
    let version = |hash: &str, parallelism| {
        let mut deployment = deploy(Code::Good, |spec| spec.parallelism = parallelism);
        deployment.version.as_mut().unwrap().code_sha256 = hash.to_owned();
        Command::Deploy(deployment.into())
    };
    let mut world = World::running(1);
    world.complete(version("good", 1));
    world.complete(version("undone", 1));
    assert_eq!(world.complete(rollback()).to_version, 2);
    world.complete(version("good", 2));
    assert_ne!(rollback_default(world.record(), false), Some(3));
}
