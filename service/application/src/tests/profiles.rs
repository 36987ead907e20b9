//! The world asserts that a job starts from its own profile's storage, and that output stays exact.

use crate::reconcile::{Command, Deploy, RecordExt as _};
use rand::RngExt as _;
use weir_proto::v1;

use super::commands::{deploy, discard, take};
use super::jobs::Code;
use super::world::World;

fn in_profile(profile: &str, code: Code, no_start: bool) -> Command {
    let deploy = deploy(code, |spec| spec.profile = profile.to_owned());
    Command::Deploy(Box::new(Deploy { no_start, ..deploy }))
}

fn wait_until_all_state_is_in(world: &mut World, profile: &str) {
    let storage = format!("/_profiles/{profile}/");
    world.run_until(|world| {
        let mut files = world.outside.files.keys();
        world.is_idle()
            && files.all(|path| path.starts_with(&storage) || path.contains("/versions/"))
    });
}

#[test]
fn state_follows_the_profile_across_leader_changes() {
    for seed in 0..60 {
        let mut world = World::running(seed);
        world.complete(take("first"));
        world.has_profiles = true;
        wait_until_all_state_is_in(&mut world, "default");
        for profile in ["shop", "pay", "shop"] {
            world
                .request(in_profile(profile, Code::Good, false))
                .unwrap();
            for _ in 0..world.random.random_range(0..120) {
                world.tick();
            }
            world.kill_leader();
            wait_until_all_state_is_in(&mut world, profile);
        }
        let committed = world.outside.committed;
        world.run_until(|world| world.outside.committed > committed);
        world.assert_consistent();
        world
            .request(Command::Delete {
                keep_snapshots: false,
            })
            .unwrap();
        world.assert_consistent();
        assert!(world.outside.files.is_empty());
    }
}

#[test]
fn a_failed_move_leaves_nothing_in_the_other_profile() {
    for seed in 0..20 {
        let mut world = World::running(seed);
        world.complete(in_profile("shop", Code::Good, false));
        assert!(
            world
                .complete(in_profile("pay", Code::Fatal, false))
                .rolled_back
        );
        wait_until_all_state_is_in(&mut world, "shop");
        world.assert_consistent();
    }
}

#[test]
fn the_checkpoint_of_a_stopped_application_moves_too() {
    for seed in 0..20 {
        let mut world = World::running(seed);
        world.complete(Command::Stop {
            force: seed % 2 == 0,
        });
        for profile in ["shop", "pay"] {
            world.complete(in_profile(profile, Code::Good, true));
            wait_until_all_state_is_in(&mut world, profile);
        }
        let committed = world.outside.committed;
        world.complete(Command::Start(v1::Restore::default()));
        world.run_until(|world| world.outside.committed > committed);
        world.assert_consistent();
    }
}

#[test]
fn a_failed_move_into_the_first_profile_returns_to_no_profile() {
    let mut world = World::running(0);
    let id = world
        .request(in_profile("shop", Code::Fatal, false))
        .unwrap()
        .unwrap();
    world.has_profiles = true;
    world.run_until(|world| {
        world
            .record()
            .operations
            .iter()
            .any(|operation| operation.id == id && operation.rolled_back)
    });
    assert_eq!(
        (world.state().job_active, world.state().profile.as_str()),
        (true, "")
    );
}

#[test]
fn an_interrupted_move_of_a_snapshot_leaves_no_copy() {
    for is_deleted in [false, true] {
        let mut world = World::running(0);
        world.complete(in_profile("shop", Code::Good, false));
        world.complete(take("first"));
        world.complete(Command::Stop { force: true });
        world.storage_is_down = true;
        world.complete(in_profile("pay", Code::Good, true));
        world.run_until(|world| world.state().profile == "pay");
        let first = world.record().snapshot("first").unwrap();
        let name = first.path.rsplit('/').next().unwrap();
        let (directory, changes) = (&world.state().directory, world.state().profile_changes);
        let partial = format!("/_profiles/pay{directory}/snapshots/p{changes}-{name}/part");
        world.outside.files.insert(partial.clone(), 0);
        if is_deleted {
            world.request(discard("first")).unwrap();
        } else {
            world.complete(in_profile("other", Code::Good, true));
            world.run_until(|world| world.state().profile == "other");
        }
        world.storage_is_down = false;
        world.settle();
        world.now_ms += 600_000;
        world.run_until(|world| !world.outside.files.contains_key(&partial));
    }
}
