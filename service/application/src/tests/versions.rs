//! Preconditions, versions that are planned late, and version numbers that only increase.

use crate::reconcile::{Command, Deploy, MetadataChange, RecordExt as _, Refusal, VersionExt as _};
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::application_state::Ending;
use weir_proto::v1::{self, ApplicationStatus};

use super::commands::{deferred, deploy, update};
use super::failover::{at_each_step, succeeds_as};
use super::jobs::Code;
use super::operations::{STOP, assert_output_continues, succeed};
use super::world::World;

fn unplanned(code: Code) -> Command {
    let mut deploy = deferred(deploy(code, |_| ()));
    deploy.no_start = true;
    Command::Deploy(deploy.into())
}

fn rollback() -> Command {
    Command::Rollback {
        backfill: None,
        to_version: 0,
        restore: Default::default(),
        always_new_version: true,
    }
}

#[test]
fn a_stopped_application_needs_no_valid_code() {
    let mut world = World::new(1);
    let empty = Deploy {
        no_start: true,
        always_new_version: true,
        ..deploy(Code::Good, |_| ())
    };
    world.request(Command::Deploy(empty.into())).unwrap();
    assert_eq!(world.record().status(), ApplicationStatus::Ready);
    let start = || Command::Start(Default::default());
    assert_eq!(
        world.request(start()),
        Err(Refusal::NoCode("app".to_owned()))
    );

    world.request(unplanned(Code::Invalid)).unwrap();
    assert_eq!(world.complete(start()).error, "syntax error");
    assert_eq!(world.record().status(), ApplicationStatus::Ready);

    world.request(unplanned(Code::Good)).unwrap();
    succeed(&mut world, start());
    assert_eq!(world.state().version, 3);
    assert!(world.record().current_version().unwrap().is_planned());
    assert_output_continues(&mut world);
}

#[test]
fn a_failed_start_is_a_failure_until_the_next_stop_or_deployment() {
    for code in [Code::Invalid, Code::Incompatible] {
        for next in [STOP, unplanned(Code::Good)] {
            let mut world = World::running(2);
            succeed(&mut world, STOP);
            world.request(unplanned(code)).unwrap();
            let error = world.complete(Command::Start(Default::default())).error;
            world.settle();
            assert_eq!(world.record().status(), ApplicationStatus::Ready);
            assert_eq!(world.state().ending(), Ending::Failed);
            assert_eq!(
                world.state().error,
                format!("version 2 failed to start: {error}")
            );

            succeed(&mut world, next);
            world.tick();
            assert_eq!(world.state().ending(), Ending::Stopped);
            assert_eq!(world.state().error, "");
        }
    }
}

#[test]
fn a_late_plan_survives_the_leader() {
    let running = ApplicationStatus::Running;
    at_each_step(|_| (), &unplanned(Code::Good), succeeds_as(2, running, 1));
}

#[test]
fn an_update_that_keeps_the_job_still_takes_a_snapshot() {
    for parallelism in [1, 3] {
        let mut same = deploy(Code::Good, |spec| spec.parallelism = parallelism);
        same.version.as_mut().unwrap().plan_sha256 = "same".to_owned();
        (same.same_plan_as, same.always_new_version) = (1, true);
        at_each_step(
            |_| (),
            &Command::Deploy(same.into()),
            |world, operation| {
                succeeds_as(2, ApplicationStatus::Running, 1)(world, operation);
                assert_eq!(world.record().snapshots[0].version, 1);
                assert_eq!(world.jobs[0].record.from_savepoint, "");
            },
        );
    }
}

#[test]
fn a_failed_update_adds_a_copy_of_the_version_that_runs_again() {
    for code in [Code::Invalid, Code::Incompatible, Code::Fatal] {
        at_each_step(
            |_| (),
            &unplanned(code),
            |world, operation| {
                assert_eq!(operation.unwrap().status(), Status::Failed);
                let current = world.record().current_version().unwrap();
                assert_eq!(
                    (current.number, current.copy_of, current.updated_from),
                    (3, 1, 2)
                );
                assert_eq!(world.record().status(), ApplicationStatus::Running);
            },
        );
    }
}

#[test]
fn a_copy_keeps_the_files_of_a_version_that_is_pruned() {
    let mut world = World::running(2);
    succeed(&mut world, update(Code::Good));
    for _ in 0..25 {
        succeed(&mut world, rollback());
        assert_output_continues(&mut world);
    }
    world.assert_consistent();
    let current = world.record().current_version().unwrap();
    assert_eq!(
        (current.number, current.copy_of, current.origin()),
        (27, 25, 1)
    );
    assert!(world.record().version(1).is_none());
    for _ in 0..21 {
        succeed(&mut world, update(Code::Good));
    }
    world.assert_consistent();
}

#[test]
fn a_request_is_refused_unless_its_precondition_holds() {
    let mut world = World::running(3);
    let created_ms = world.state().created_ms;
    let condition = |version, created_ms, status: ApplicationStatus| v1::Precondition {
        version,
        created_ms,
        statuses: vec![status.into()],
    };
    for (precondition, reason) in [
        (
            condition(2, created_ms, ApplicationStatus::Running),
            "wrong-version",
        ),
        (
            condition(1, created_ms + 1, ApplicationStatus::Running),
            "wrong-creation-time",
        ),
        (
            condition(1, created_ms, ApplicationStatus::Ready),
            "wrong-status",
        ),
    ] {
        world.precondition = Some(precondition);
        let before = world.record().revision;
        assert_eq!(
            world.request(update(Code::Good)).unwrap_err().code().name(),
            reason
        );
        assert_eq!(world.record().revision, before);
    }
    // The world repeats each request, whose precondition no longer holds then.
    world.precondition = Some(condition(1, created_ms, ApplicationStatus::Running));
    succeed(&mut world, update(Code::Good));

    world.precondition = None;
    let mut again = deploy(Code::Good, |_| ());
    again.create_only = true;
    let refused = world.request(Command::Deploy(again.into()));
    assert_eq!(refused, Err(Refusal::ApplicationExists("app".to_owned())));
}

#[test]
fn tags_are_bounded_and_change_no_version() {
    let mut world = World::running(4);
    let tags = |range: std::ops::Range<u32>, remove: &[&str]| {
        Command::UpdateMetadata(Box::new(MetadataChange {
            set_tags: range.map(|it| (it.to_string(), String::new())).collect(),
            remove_tags: remove.iter().map(|it| (*it).to_owned()).collect(),
            ..Default::default()
        }))
    };
    world.request(tags(0..50, &[])).unwrap();
    assert_eq!(
        world.request(tags(49..51, &[])),
        Err(Refusal::TooManyTags(51, 50))
    );
    world.request(tags(50..51, &["0"])).unwrap();
    assert_eq!(
        (world.state().last_version, world.state().last_operation_id),
        (1, 1)
    );
    succeed(&mut world, update(Code::Good));
    assert_eq!(world.state().tags.len(), 50);
}
