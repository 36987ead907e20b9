use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::simulation::{Fault, Simulation, TIMING};
use super::*;
use crate::Worker;

const MINUTE_MS: u64 = 60_000;

#[test]
fn demand_starts_task_managers_and_idle_ones_go_after_the_delay() {
    let mut sim = Simulation::new(1, 5, 0);
    sim.submit("a", 10, false);
    sim.run(2000);
    assert!(sim.is_running("a"));
    assert_eq!(sim.starts, 3);
    sim.cancel("a");
    sim.run(TIMING.idle_ms - 500);
    assert_eq!(sim.provisioned().len(), 3);
    sim.run(1000);
    assert_eq!(sim.provisioned().len(), 1);
}

#[test]
fn a_spare_takes_the_next_job_at_once_and_is_replenished() {
    let mut sim = Simulation::new(0, 5, 1);
    sim.run(MINUTE_MS);
    sim.submit("a", 4, false);
    sim.run(100);
    assert!(sim.is_running("a"));
    sim.run(MINUTE_MS);
    assert_eq!((sim.starts, sim.provisioned().len()), (2, 2));
}

#[test]
fn task_managers_started_by_hand_count_as_capacity() {
    let mut sim = Simulation::new(0, 5, 1);
    sim.start_by_hand("manual", 6);
    sim.submit("a", 5, false);
    sim.run(MINUTE_MS);
    assert_eq!(sim.starts, 0);
    sim.submit("b", 2, false);
    sim.run(1000);
    assert!(sim.is_running("b") && sim.starts == 1);
}

/// Three task managers with one job each.
fn fragmented() -> Simulation {
    let mut sim = Simulation::new(0, 3, 0);
    (0..12).for_each(|number| sim.submit(&number.to_string(), 1, false));
    sim.run(2000);
    let cancelled = (0..12).filter(|number| number % 4 != 0);
    cancelled.for_each(|number| sim.cancel(&number.to_string()));
    assert!(sim.machines.values().all(|it| it.used.len() == 1));
    sim
}

#[test]
fn underused_task_managers_are_consolidated_if_their_jobs_can_move() {
    for (are_jobs_movable, expected) in [(true, 1), (false, 3)] {
        let mut sim = fragmented();
        sim.are_jobs_movable = are_jobs_movable;
        sim.run(TIMING.consolidation_ms - 500);
        assert_eq!(sim.provisioned().len(), 3);
        sim.run(MINUTE_MS);
        assert_eq!((sim.provisioned().len(), sim.starts), (expected, 3));
    }
}

#[test]
fn at_the_maximum_a_dedicated_application_does_not_wait_for_the_delays() {
    let mut sim = fragmented();
    sim.submit("own", 1, true);
    sim.run(1500);
    assert!(sim.is_running("own"));
    sim.cancel("own");
    sim.run(2500);
    assert!(sim.machines.values().all(|it| it.pool.is_none()));
}

#[test]
fn a_lifted_quarantine_frees_its_task_manager_although_its_job_cannot_move_yet() {
    let limits = Limits {
        min_task_managers: 0,
        max_task_managers: 2,
        slots: 4,
        spare_slots: 0,
        has_profiles: false,
    };
    let workers = [("shared", None, 4), ("apart", Some("quarantine/1"), 1)].map(
        |(name, pool, used_slots)| Worker {
            instance: Some(name.to_owned()),
            pool: pool.map(str::to_owned),
            slots: 4,
            used_slots,
            is_movable: true,
            ..Worker::default()
        },
    );
    let listed = workers.iter().map(|worker| Instance {
        name: worker.instance.clone().unwrap(),
        pool: worker.pool.clone(),
        state: InstanceState::Running,
        outdated: false,
    });
    let mut planner = Planner::new(limits, TIMING, "tm".to_owned());
    planner.step(0, Event::Listed(Ok(listed.collect())));
    let cluster = Cluster {
        workers: workers.into(),
        demands: vec![crate::Demand {
            slots: 8,
            ..Default::default()
        }],
        ..Cluster::default()
    };
    let actions = planner.step(TIMING.settle_ms, Event::Observed(&cluster));
    assert_eq!(
        actions.last(),
        Some(&Action::Stop("apart".to_owned(), StopMode::Drain))
    );
}

#[test]
fn a_new_leader_adopts_every_instance() {
    let mut sim = Simulation::new(0, 9, 1);
    sim.submit("a", 4, false);
    sim.submit("own", 5, true);
    sim.run(2000);
    let before = sim.provisioned();
    sim.change_leader();
    sim.run(MINUTE_MS);
    assert_eq!((sim.provisioned(), sim.starts), (before, 4));
}

#[test]
fn failing_starts_back_off_and_report_the_reason() {
    for (fault, reason) in [
        (Fault::Refused, "quota exceeded"),
        (Fault::ExitsAtOnce, "bad configuration"),
        (Fault::NeverRegisters, "did not register within 8000 ms"),
    ] {
        let mut sim = Simulation::new(0, 9, 0);
        sim.fault = Some(fault);
        sim.submit("a", 12, false);
        sim.run(5 * MINUTE_MS);
        assert!((8..25).contains(&sim.starts), "{fault:?}: {}", sim.starts);
        let obstacle = sim.planner.obstacle(&None);
        let is_reported = matches!(&obstacle, Some(Obstacle::Failing(it)) if it.contains(reason));
        assert!(is_reported, "{obstacle:?}");
        assert_eq!(sim.planner.missing_slots(), 12);
        sim.fault = None;
        sim.run(MINUTE_MS);
        assert!(sim.is_running("a"), "{fault:?}");
    }
}

#[test]
fn a_hung_instance_is_replaced_at_once_and_killed_later() {
    let mut sim = Simulation::new(0, 2, 0);
    sim.submit("a", 1, false);
    sim.run(2000);
    sim.fail("t0-1", false);
    sim.run(1000);
    assert!(sim.is_running("a"));
    assert_eq!(sim.provisioned(), ["t0-1", "t0-2"]);
    sim.run(TIMING.unresponsive_ms);
    assert_eq!(sim.provisioned(), ["t0-2"]);
}

#[test]
fn outdated_instances_are_replaced_one_at_a_time() {
    let mut sim = Simulation::new(0, 9, 0);
    (0..12).for_each(|number| sim.submit(&number.to_string(), 1, false));
    sim.run(2000);
    (sim.machines.values_mut()).for_each(|machine| machine.is_outdated = true);
    for _ in 0..50 {
        sim.run(100);
        assert!(sim.jobs.iter().all(|job| sim.is_running(&job.owner)));
        let running = (sim.machines.values()).filter(|it| it.state == InstanceState::Running);
        assert!(running.count() <= 4);
    }
    assert_eq!(sim.provisioned(), ["t0-4", "t0-5", "t0-6"]);
}

#[test]
fn nothing_is_decided_before_the_first_list_and_unknown_instances_are_dismissed() {
    let mut planner = Simulation::new(0, 9, 0).planner;
    let stranger = Worker {
        instance: Some("stranger".to_owned()),
        slots: 4,
        ..Worker::default()
    };
    let cluster = Cluster {
        memory: Default::default(),
        workers: vec![stranger],
        demands: Vec::new(),
    };
    planner.step(0, Event::Listed(Err("forbidden".to_owned())));
    assert_eq!(planner.step(0, Event::Observed(&cluster)), []);
    let failing = Obstacle::Failing("forbidden".to_owned());
    assert_eq!(planner.obstacle(&None), Some(failing));
    planner.step(0, Event::Listed(Ok(Vec::new())));
    let dismissal = Action::Dismiss("stranger".to_owned());
    assert_eq!(planner.step(0, Event::Observed(&cluster)), [dismissal]);
}

fn disturb(sim: &mut Simulation, random: &mut SmallRng, number: u32) {
    let instance = sim.provisioned().choose(random).cloned();
    let job = sim.jobs.choose(random).map(|job| job.owner.clone());
    match (random.random_range(0..12), instance, job) {
        (0..4, ..) => {
            let (slots, is_dedicated) = (random.random_range(1..8), random.random_bool(0.25));
            sim.submit(&format!("job{number}"), slots, is_dedicated);
        }
        (4..7, _, Some(job)) => sim.cancel(&job),
        (7, Some(name), _) => sim.fail(&name, random.random()),
        (8, Some(name), _) => sim.machines.get_mut(&name).unwrap().is_outdated = true,
        (9, ..) => sim.change_leader(),
        (10, ..) => {
            let faults = [Fault::Refused, Fault::ExitsAtOnce, Fault::NeverRegisters];
            sim.fault = faults.choose(random).copied();
        }
        _ => sim.fault = None,
    }
}

/// The simulation itself checks the maximum, and that no busy or healthy instance is killed.
#[test]
fn any_history_converges_and_leaves_nothing_behind() {
    for seed in weir_common::testing::random_seeds(20) {
        let mut random = SmallRng::seed_from_u64(seed);
        let (min, max) = (random.random_range(0..2), random.random_range(2..8));
        let mut sim = Simulation::new(min, max, random.random_range(0..3));
        for number in 0..40 {
            disturb(&mut sim, &mut random, number);
            sim.run(random.random_range(0..4000));
        }
        sim.fault = None;
        sim.run(MINUTE_MS);
        let sizing = Sizing::new(sim.limits, &sim.cluster());
        for job in &sim.jobs {
            let is_served = sim.is_running(&job.owner) || sizing.is_refused(&job.owner);
            assert!(is_served, "seed {seed}: {job:?} in {:#?}", sim.planner);
        }
        let needed = |pool| sizing.target_slots(pool).div_ceil(sim.limits.slots);
        let settled = sim.provisioned();
        assert_eq!(
            settled.len(),
            sizing.pools().map(needed).sum::<usize>(),
            "seed {seed}"
        );
        sim.run(2 * TIMING.consolidation_ms);
        assert_eq!(sim.provisioned(), settled, "seed {seed}");
        (0..40).for_each(|number| sim.cancel(&format!("job{number}")));
        sim.run(2 * TIMING.idle_ms);
        let warm = min.max(sim.limits.spare_slots.div_ceil(sim.limits.slots));
        assert_eq!(sim.provisioned().len(), warm, "seed {seed}");
    }
}
