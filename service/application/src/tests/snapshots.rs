//! Standalone snapshots, failed ones and exports.

use crate::reconcile::{Command, RecordExt as _, Refusal};
use weir_proto::v1;
use weir_proto::v1::application_operation::Status as OperationStatus;
use weir_proto::v1::application_snapshot::Status;

use super::commands::{deploy, discard, export, take, take_standalone, update};
use super::failover::at_each_step;
use super::jobs::Code;
use super::operations::{assert_output_continues, succeed};
use super::world::World;

const DELETE: Command = Command::Delete {
    keep_snapshots: false,
};

fn with_policy(seed: u64, policy: v1::SnapshotsSpec) -> World {
    let mut world = World::new(seed);
    let first = deploy(Code::Good, |spec| spec.snapshots = Some(policy));
    succeed(&mut world, Command::Deploy(first.into()));
    assert_output_continues(&mut world);
    world
}

fn discard_standalone(name: &str, created_ms: i64) -> Command {
    Command::DeleteSnapshot {
        name: name.to_owned(),
        created_ms,
        standalone: true,
    }
}

#[test]
fn a_stop_without_a_snapshot_keeps_the_state() {
    let policy = v1::SnapshotsSpec {
        automatic: Some(false),
        ..Default::default()
    };
    let mut world = with_policy(1, policy);
    succeed(&mut world, Command::Stop { force: false });
    succeed(&mut world, Command::Start(Default::default()));
    succeed(&mut world, update(Code::Good));
    assert_output_continues(&mut world);
    assert_eq!(world.record().snapshots, []);
}

#[test]
fn a_cancelled_snapshot_is_listed_as_failed_only_on_request() {
    for (command, expected) in [
        (take("a"), None),
        (take_standalone("a"), Some(Status::Failed)),
    ] {
        let mut world = World::running(2);
        world.request(command).unwrap();
        assert_eq!(world.record().snapshots[0].status(), Status::Creating);
        succeed(&mut world, Command::Stop { force: true });
        world.assert_consistent();
        let snapshot = world.record().snapshot("a").cloned();
        assert_eq!(snapshot.as_ref().map(|it| it.status()), expected);
        if let Some(failed) = snapshot {
            assert_eq!(failed.operations[0].error, "cancelled by a forced stop");
            let refused = world.request(take_standalone("a"));
            assert_eq!(refused, Err(Refusal::SnapshotExists("a".to_owned())));
            succeed(&mut world, discard("a"));
        }
    }
}

#[test]
fn only_standalone_snapshots_outlive_their_application() {
    let prepare = |world: &mut World| {
        succeed(world, take("own"));
        succeed(world, take_standalone("kept"));
        world.request(export("kept")).unwrap();
    };
    at_each_step(prepare, &DELETE, |world, _| {
        let [kept] = &world.record().snapshots[..] else {
            panic!("{:?}", world.record());
        };
        assert!(world.record().is_remainder());
        let export = &kept.operations[1];
        assert_eq!(export.status(), OperationStatus::Successful);
        assert_eq!(
            world.outside.files[&export.path],
            world.outside.files[&kept.path]
        );
    });
}

#[test]
fn a_deletion_waits_for_exports_and_other_applications() {
    let policy = v1::SnapshotsSpec {
        standalone: true,
        ..Default::default()
    };
    let mut world = with_policy(3, policy);
    let name = succeed(&mut world, Command::Stop { force: false }).snapshot;
    assert!(name.starts_with("SYSTEMSNAPSHOT-"), "{name}");
    world.request(DELETE).unwrap();
    world.settle();
    let snapshot = world.record().snapshots[0].clone();

    world.borrowed = vec![snapshot.path.clone()];
    world.request(export(&name)).unwrap();
    assert_eq!(
        world.request(export(&name)).unwrap_err().code().name(),
        "limit"
    );
    let stale = world.request(discard_standalone(&name, 1));
    assert_eq!(stale.unwrap_err().code().name(), "wrong-creation-time");
    world
        .request(discard_standalone(&name, snapshot.created_ms))
        .unwrap();
    (0..500).for_each(|_| world.tick());
    assert!(world.outside.files.contains_key(&snapshot.path));

    world.borrowed.clear();
    world.run_until(|world| world.record.is_none());
    let left: Vec<_> = world.outside.files.keys().collect();
    assert!(
        matches!(left[..], [path] if path.starts_with("/exports/export-")),
        "{left:?}"
    );
}

#[test]
fn long_names_and_many_exports_stay_bounded() {
    let mut world = World::running(4);
    let name = "n".repeat(256);
    succeed(&mut world, take(&name));
    for _ in 0..15 {
        world.request(export(&name)).unwrap();
        world.settle();
    }
    let snapshot = &world.record().snapshots[0];
    assert!(snapshot.path.split('/').all(|it| it.len() < 255));
    assert_eq!(snapshot.operations.len(), 1 + 10);
    let reserved = world.request(take_standalone("SystemSnapshot-1"));
    assert_eq!(reserved.unwrap_err().code().name(), "invalid");
}
