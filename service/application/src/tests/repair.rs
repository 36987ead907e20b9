//! Resets of event time and skipped records.

use crate::reconcile::Command;
use weir_proto::v1;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::repair::{Kind, ResetEventTime};

use super::commands::update;
use super::failover::at_each_step;
use super::jobs::Code;
use super::world::World;

fn reset(to_ms: Option<i64>) -> Command {
    Command::Repair(Kind::ResetEventTime(ResetEventTime { to_ms }))
}

fn record(offset: u32) -> v1::SkippedRecord {
    v1::SkippedRecord {
        table: "orders".to_owned(),
        origin_sha256: "origin".to_owned(),
        position: Some(v1::RecordPosition {
            split: "orders:0".to_owned(),
            offset: offset.to_string(),
            ..Default::default()
        }),
        data: Vec::new(),
    }
}

fn job_resets(world: &World) -> bool {
    let job = world.jobs.iter().find(|job| !job.has_ended()).unwrap();
    job.record
        .graph
        .as_ref()
        .unwrap()
        .event_time_reset
        .is_some()
}

#[test]
fn a_reset_backs_up_and_restarts_under_any_leader() {
    at_each_step(
        |_| (),
        &reset(None),
        |world, operation| {
            assert_eq!(operation.unwrap().status(), Status::Successful);
            assert_eq!(world.record().snapshots.len(), 1);
            assert!(job_resets(world));
        },
    );
}

#[test]
fn a_reset_lasts_until_the_first_checkpoint() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: true });
    world.complete(reset(Some(5)));
    assert!(!world.state().job_active);
    world.complete(update(Code::Fatal));
    world.run_until(|world| !world.state().job_active);
    let committed = world.outside.committed;
    world.complete(update(Code::Good));
    assert!(job_resets(&world));
    world.run_until(|world| world.outside.committed > committed);
    world.complete(update(Code::Good));
    assert!(!job_resets(&world));
}

#[test]
fn skips_accumulate_although_the_job_fails_again() {
    let mut world = World::new(1);
    world.complete(update(Code::Fatal));
    for offset in [1, 2, 2] {
        let job_id = world.state().job_id.clone();
        world.complete(Command::Repair(Kind::Skip(record(offset))));
        assert_ne!(world.state().job_id, job_id);
    }
    world.complete(update(Code::Good));
    assert_eq!(world.state().skipped_records, [record(1), record(2)]);
    world.complete(Command::Repair(Kind::UndoSkip(record(1))));
    assert_eq!(world.state().skipped_records, [record(2)]);
}

#[test]
fn the_oldest_skip_gives_way() {
    let mut world = World::running(1);
    world.complete(Command::Stop { force: false });
    for offset in 0..=100 {
        world.complete(Command::Repair(Kind::Skip(record(offset))));
    }
    assert_eq!(
        world.state().skipped_records,
        Vec::from_iter((1..=100).map(record))
    );
}

#[test]
fn meaningless_repairs_are_refused() {
    let mut world = World::running(1);
    for command in [
        reset(Some(-1)),
        reset(Some(i64::MAX)),
        Command::Repair(Kind::UndoSkip(record(1))),
    ] {
        assert!(world.request(command).is_err());
    }
}
