//! A cluster loses an application, and another recovers it.

use crate::health::without_job;
use crate::reconcile::{
    Command, RecordExt as _, Refusal, relocate, set_uncertain_checkpoint, uncertain_checkpoint,
};
use weir_proto::v1::restore::Kind;
use weir_proto::v1::{self, ApplicationStatus};

use super::backfill::backfill;
use super::commands::{deploy, take, update};
use super::jobs::Code;
use super::world::World;

/// Each moment of each kind of operation, and whether the application runs after it.
fn moments() -> impl Iterator<Item = (World, bool)> {
    let commands = [
        update(Code::Good),
        update(Code::Fatal),
        backfill(Code::Good),
        take("s"),
        Command::Rescale(2),
        Command::Stop { force: false },
    ];
    commands.into_iter().flat_map(|command| {
        (0..80).map(move |ticks| {
            let mut world = World::running(ticks);
            world.request(command.clone()).unwrap();
            (0..ticks).for_each(|_| world.tick());
            (world, !matches!(command, Command::Stop { .. }))
        })
    })
}

#[test]
fn a_recovery_resumes_what_was_running_with_exact_output() {
    for (mut world, runs) in moments() {
        world.recover(true);
        world.assert_consistent();
        assert_eq!(world.state().job_active, runs, "{:#?}", world.record);
        let before = world.outside.committed;
        world.run_until(|world| !runs || world.outside.committed > before);
        assert_eq!(world.outside.inexact, 0);
    }
}

#[test]
fn a_recovery_keeps_the_state_that_a_start_has_chosen() {
    let choices = [restore(Kind::None, ""), restore(Kind::Snapshot, "old")];
    let ways = ["start", "deploy", "deploy, then start"];
    for (chosen, way) in choices
        .iter()
        .flat_map(|chosen| ways.map(|way| (chosen, way)))
    {
        for ticks in 0..30 {
            let mut world = World::running(ticks);
            world.complete(take("old"));
            let before = world.outside.committed;
            world.run_until(|world| world.outside.committed > before);
            world.complete(Command::Stop { force: true });
            let replaced = world.state().resume.clone().unwrap().path;
            let mut deployment = deploy(Code::Good, |_| ());
            deployment.restore = chosen.clone();
            let command = match way {
                "start" => Command::Start(chosen.clone()),
                "deploy" => Command::Deploy(deployment.into()),
                _ => {
                    deployment.no_start = true;
                    world.complete(Command::Deploy(deployment.into()));
                    Command::Start(Default::default())
                }
            };
            let id = world.request(command).unwrap().unwrap();
            (0..ticks).for_each(|_| world.tick());
            world.recover(true);
            world.run_until(|world| world.state().queue.is_empty());

            let context = format!("{way} from {chosen:?} after {ticks} ticks");
            assert_eq!(world.record().operation(id).unwrap().error, "", "{context}");
            assert!(world.state().job_active, "{context}");
            for job in &world.jobs {
                assert_ne!(job.record.from_savepoint, replaced, "{context}");
            }
            world.assert_consistent();
        }
    }
}

const UNCERTAIN: &str = "/bucket/chk-99";

fn recover_uncertain(world: &mut World) {
    world.recover(false);
    let position = world.outside.committed;
    world.outside.files.insert(UNCERTAIN.to_owned(), position);
    set_uncertain_checkpoint(world.record.as_mut().unwrap(), UNCERTAIN, world.now_ms);
    world.run_until(|world| !world.state().job_active);
}

fn restore(kind: Kind, source: &str) -> v1::Restore {
    v1::Restore {
        kind: kind.into(),
        source: source.to_owned(),
        ..Default::default()
    }
}

#[test]
fn an_uncertain_recovery_cancels_a_deletion() {
    let mut world = World::running(0);
    let deletion = Command::Delete {
        keep_snapshots: true,
    };
    world.request(deletion).unwrap();
    recover_uncertain(&mut world);
    world.settle();
    assert_eq!(uncertain_checkpoint(world.state()), Some(UNCERTAIN));
}

#[test]
fn only_a_submitted_job_settles_an_uncertain_checkpoint() {
    let mut world = World::running(0);
    recover_uncertain(&mut world);
    let mut stored = deploy(Code::Good, |_| ());
    (stored.no_start, stored.restore) = (true, restore(Kind::None, ""));
    assert!(matches!(
        world.request(Command::Deploy(stored.into())),
        Err(Refusal::UncertainCheckpoint { .. })
    ));

    // As if the uncertain checkpoint were the first.
    let state = world.record.as_mut().unwrap().state.as_mut().unwrap();
    state.resume = None;
    let start = || Command::Start(restore(Kind::Savepoint, UNCERTAIN));
    world.storage_is_down = true;
    assert_ne!(world.complete(start()).error, "");
    assert_eq!(uncertain_checkpoint(world.state()), Some(UNCERTAIN));
    let health = without_job("app", world.state(), None);
    assert!(format!("{health:?}").contains(UNCERTAIN), "{health:?}");

    world.storage_is_down = false;
    world.request(start()).unwrap();
    world.run_until(|world| world.state().job_active);
    assert_eq!(uncertain_checkpoint(world.state()), None);
    let state = world.state();
    for point in [&state.resume, &state.started_from] {
        assert_eq!(point.as_ref().unwrap().version, 1);
    }
}

#[test]
fn after_an_uncertain_recovery_a_start_must_name_its_state() {
    let mut world = World::running(0);
    recover_uncertain(&mut world);
    let known = world.state().resume.clone().unwrap().path;

    let start = |kind: Kind, source: &str| Command::Start(restore(kind, source));
    for kind in [Kind::Unspecified, Kind::Latest] {
        let refusal = world.request(start(kind, "")).unwrap_err().to_string();
        assert!(
            refusal.contains(UNCERTAIN) && refusal.contains(&known),
            "{refusal}"
        );
    }

    // The choice holds before the job runs, because a stop could follow.
    world.request(start(Kind::None, "")).unwrap();
    world.run_until(|world| world.state().job_active);
    assert_eq!(world.state().pending_restore, None);
    assert_eq!(world.state().resume, None);
}

#[test]
fn a_copy_stays_stopped() {
    for (mut world, _) in moments() {
        world.recover(false);
        let before = world.outside.committed;
        (0..100).for_each(|_| world.tick());
        assert_eq!(
            (world.record().status(), world.outside.committed),
            (ApplicationStatus::Ready, before)
        );
    }
}

#[test]
fn a_disowned_application_stops_and_is_deleted_without_its_files() {
    let mut world = World::running(1);
    world.complete(take("kept"));
    let snapshot = world.record().snapshots[0].path.clone();
    world.taken_by = Some("cluster 'other'");
    world.run_until(|world| !world.state().job_active);
    assert_eq!(
        world.state().error,
        "the application belongs to cluster 'other'"
    );
    assert!(matches!(
        world.request(update(Code::Good)),
        Err(Refusal::OtherCluster { .. })
    ));
    world
        .request(Command::Delete {
            keep_snapshots: false,
        })
        .unwrap();
    world.run_until(|world| world.record.is_none());
    assert!(world.outside.files.contains_key(&snapshot));
}

#[test]
fn no_location_of_a_copy_points_to_the_original() {
    for (world, _) in moments() {
        let jobs = world.jobs.iter().map(|job| v1::JobRecord {
            graph: None,
            ..job.record.clone()
        });
        let mut backup = v1::ApplicationBackup {
            record: world.record.clone(),
            jobs: jobs.collect(),
        };
        relocate(&mut backup, "s3://copy/app-1");
        let text = format!("{backup:?}");
        assert!(
            text.contains("s3://copy/app-1/checkpoints/") && !text.contains("\"/app-1"),
            "{text}"
        );
    }
}
