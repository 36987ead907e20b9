//! When the main() of a Flink program runs again.

use crate::reconcile::{Command, Deploy, RecordExt as _};
use weir_proto::v1;
use weir_proto::v1::restore::Kind;

use super::commands::deploy;
use super::jobs::Code;
use super::operations::STOP;
use super::world::World;

fn program(code: Code, change: impl FnOnce(&mut Deploy)) -> Command {
    let mut deploy = deploy(code, |_| ());
    let version = deploy.version.as_mut().unwrap();
    version.program_sha256 = "inputs".to_owned();
    change(&mut deploy);
    Command::Deploy(deploy.into())
}

fn rollback(stored_plan: bool) -> Command {
    Command::Rollback {
        backfill: None,
        to_version: 1,
        restore: v1::Restore {
            stored_plan,
            ..Default::default()
        },
        always_new_version: false,
    }
}

#[test]
fn main_runs_for_each_job_that_a_user_starts_from_an_earlier_plan() {
    let start = |stored_plan| {
        Command::Start(v1::Restore {
            stored_plan,
            ..Default::default()
        })
    };
    let good = || program(Code::Good, |_| ());
    let same = |kind| {
        program(Code::Good, |deploy| {
            deploy.same_plan_as = 1;
            deploy.restore.set_kind(kind);
        })
    };
    for (name, commands, runs_main) in [
        ("creation", vec![], false),
        ("start", vec![STOP, start(false)], true),
        ("stored start", vec![STOP, start(true)], false),
        ("update", vec![good()], false),
        ("rollback", vec![good(), rollback(false)], true),
        ("stored rollback", vec![good(), rollback(true)], false),
        ("new policy", vec![same(Kind::Latest)], false),
        ("other state", vec![same(Kind::None)], true),
        ("new policy starts", vec![STOP, same(Kind::Latest)], true),
        ("rescale", vec![Command::Rescale(2)], false),
        (
            "automatic rollback",
            vec![program(Code::Fatal, |_| ())],
            false,
        ),
    ] {
        let mut world = World::new(1);
        for command in [good()].into_iter().chain(commands) {
            world.complete(command);
        }
        assert!(world.state().job_active, "{name}");
        assert_eq!(world.plans > 0, runs_main, "{name}");
    }
}

#[test]
fn the_stored_plan_cannot_start_from_other_state() {
    let mut world = World::new(1);
    world.complete(program(Code::Good, |_| ()));
    world.complete(STOP);
    let start = Command::Start(v1::Restore {
        kind: Kind::None.into(),
        stored_plan: true,
        ..Default::default()
    });
    let refusal = world.request(start).unwrap_err().to_string();
    assert!(refusal.contains("--stored-plan"), "{refusal}");
}

#[test]
fn the_stored_plan_needs_state_that_descends_from_its_last_run() {
    let without_state = || program(Code::Good, |deploy| deploy.restore.set_kind(Kind::None));
    let stored_start = || {
        Command::Start(v1::Restore {
            stored_plan: true,
            ..Default::default()
        })
    };
    let mut world = World::new(1);
    world.complete(program(Code::Good, |_| ()));
    world.request(without_state()).unwrap();
    let queued = world.complete(rollback(true));
    assert!(queued.error.contains("--stored-plan"), "{queued:?}");

    let mut world = World::new(1);
    world.complete(program(Code::Good, |_| ()));
    world.complete(without_state());
    world.complete(program(Code::Good, |_| ()));
    let refusal = world.request(rollback(true)).unwrap_err().to_string();
    assert!(refusal.contains("--stored-plan"), "{refusal}");
    world.complete(STOP);
    world.complete(rollback(false));
    assert!(world.request(stored_start()).is_err());

    world.complete(Command::Start(v1::Restore::default()));
    world.complete(STOP);
    assert_eq!(world.complete(stored_start()).error, "");
}

#[test]
fn a_stop_fails_if_its_drain_does_not_complete() {
    for is_running in [true, false] {
        let mut world = World::new(1);
        world.complete(program(Code::Good, |_| ()));
        if !is_running {
            world
                .jobs
                .last_mut()
                .unwrap()
                .record
                .set_state(v1::JobState::Failed);
        }
        let stop = world.complete(Command::Drain);
        assert_eq!(stop.error.is_empty(), is_running, "{stop:?}");
        assert!(!world.state().job_active);
    }
}

#[test]
fn a_new_plan_replaces_the_stored_one_only_if_its_job_runs() {
    let other_state = || {
        program(Code::Good, |deploy| {
            deploy.version = None;
            deploy.restore.set_kind(Kind::None);
        })
    };
    let plan = |world: &World| world.record().versions[0].plan_sha256.clone();
    let mut world = World::new(1);
    world.complete(program(Code::Good, |_| ()));
    let first = plan(&world);
    world.slots = 0;
    let id = world.request(other_state()).unwrap().unwrap();
    world.run_until(|world| plan(world) != first);
    world.complete(Command::Stop { force: true });
    assert!(!world.record().operation(id).unwrap().error.is_empty());
    assert_eq!(plan(&world), first);

    world.slots = 4;
    world.complete(other_state());
    assert_eq!(plan(&world), "plan-1");

    let mut world = World::new(1);
    world.complete(program(Code::Incompatible, |_| ()));
    world.run_until(|world| world.outside.committed > 0);
    world.complete(STOP);
    let first = plan(&world);
    let start = world.complete(Command::Start(Default::default()));
    assert!(start.error.contains("does not fit"), "{start:?}");
    assert_eq!(plan(&world), first);
}

#[test]
fn of_two_plans_the_one_that_the_version_does_not_keep_is_deleted() {
    for (code, keeps_new) in [(Code::Good, true), (Code::Incompatible, false)] {
        let mut world = World::new(1);
        world.complete(program(code, |_| ()));
        world.run_until(|world| world.outside.committed > 0);
        world.complete(STOP);
        let first = world.record().versions[0].plan_sha256.clone();
        world.complete(Command::Start(Default::default()));
        world.assert_consistent();
        let unused = if keeps_new { &first } else { "plan-1" };
        world.removed_plans.dedup();
        assert_eq!(world.removed_plans, [unused]);
    }
}

#[test]
fn planning_waits_for_the_deletion_of_a_replaced_plan() {
    let mut world = World::new(1);
    world.complete(program(Code::Good, |_| ()));
    for command in [STOP, Command::Start(Default::default()), STOP] {
        world.complete(command);
    }
    let plans = world.plans;
    world.now_ms += 600_000;
    world.request(Command::Start(Default::default())).unwrap();
    world.run_until(|world| world.plans > plans);
    assert!(!world.removed_plans.is_empty());
}
