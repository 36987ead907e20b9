use weir_proto::v1;

use super::*;
use crate::cluster::members::{Applicant, Wanted};

fn register(members: &mut Members, id: &str, pool: &str, slots: u32) {
    let request = v1::RegisterTaskManagerRequest {
        task_manager_id: id.to_owned(),
        address: format!("{id}:1"),
        instance: id.to_owned(),
        pool: pool.to_owned(),
        slots,
        ..Default::default()
    };
    members.register(&request, 0, 0);
    members.set_connectable(id, true);
}

/// The job `id` belongs to the application that its first letter names.
fn claim(members: &mut Members, id: &str, slots: usize, is_dedicated: bool) {
    let claim = Claim {
        owner: id[..1].to_owned(),
        is_dedicated,
        slots,
        ..Claim::default()
    };
    members.set_claim(id, Some(claim));
}

fn job(id: &str) -> Applicant<'_> {
    Applicant::new(id, &v1::JobGraph::default())
}

/// The task managers of the slots that the job gets.
fn allocate(members: &mut Members, id: &str, slots: usize) -> Vec<String> {
    let places = members.allocate(job(id), Wanted::exactly(slots), &[], 0);
    let places = places.unwrap_or_default().into_iter();
    places.map(|place| place.task_manager_id).collect()
}

fn booking(owner: &str, slots: usize) -> Booking {
    Booking {
        owner: owner.to_owned(),
        slots,
        ..Booking::default()
    }
}

#[test]
fn a_job_runs_only_in_its_pool_and_leaves_any_other() {
    let mut members = Members::default();
    register(&mut members, "shared", "", 1);
    register(&mut members, "own", "a", 4);
    claim(&mut members, "b1", 2, false);
    assert!(allocate(&mut members, "b1", 2).is_empty());
    claim(&mut members, "a1", 1, false);
    assert_eq!(allocate(&mut members, "a1", 1), ["shared"]);
    claim(&mut members, "a1", 1, true);
    let resources = members.open_to(job("a1"));
    assert!(resources.draining.contains("shared") && resources.open_slots == 4);
}

#[test]
fn a_booking_keeps_the_slots_between_two_jobs_of_an_application() {
    let mut members = Members::default();
    register(&mut members, "t", "", 3);
    claim(&mut members, "a1", 2, false);
    allocate(&mut members, "a1", 2);
    let id = members.book(booking("a", 2));
    assert_eq!(members.available("b", ""), 1);
    members.release("a1");
    members.set_claim("a1", None);
    assert!(allocate(&mut members, "b1", 2).is_empty());
    claim(&mut members, "a2", 2, false);
    assert_eq!(members.cluster(false).demands.len(), 1);
    assert_eq!(allocate(&mut members, "a2", 2).len(), 2);
    members.release("a2");
    members.unbook(id);
    assert_eq!(allocate(&mut members, "b1", 3).len(), 3);
}

#[test]
fn two_bookings_that_do_not_both_fit_do_not_block_each_other() {
    let mut members = Members::default();
    register(&mut members, "t", "", 3);
    members.book(booking("a", 2));
    members.book(booking("b", 2));
    let available = ["a", "b", "c"].map(|owner| members.available(owner, ""));
    assert_eq!(available, [3, 1, 0]);
}

#[test]
fn an_empty_provisioned_task_manager_is_used_last_unless_the_job_ran_there() {
    let mut members = Members::default();
    register(&mut members, "t1", "", 4);
    register(&mut members, "t2", "", 4);
    assert_eq!(allocate(&mut members, "a1", 1), ["t1"]);
    assert_eq!(allocate(&mut members, "b1", 2), ["t1", "t1"]);
    let former = v1::SlotPlace {
        task_manager_id: "t2".to_owned(),
        ..Default::default()
    };
    let places = members.allocate(job("c1"), Wanted::exactly(1), &[former], 0);
    assert_eq!(places.unwrap()[0].task_manager_id, "t2");
}

#[test]
fn a_new_leader_does_not_demand_the_slots_that_jobs_still_hold() {
    let mut members = Members::default();
    claim(&mut members, "a1", 1, false);
    members.hold("a1", &[v1::SlotPlace::default()]);
    let demanded = |is_settling| members.cluster(is_settling).demands[0].slots;
    assert_eq!((demanded(true), demanded(false)), (0, 1));
}

#[test]
fn only_a_confirmed_crash_makes_suspects() {
    let mut members = Members::default().isolating_after(1);
    claim(&mut members, "a1", 1, false);
    register(&mut members, "t", "", 1);
    allocate(&mut members, "a1", 1);
    members.set_retiring("t", true);
    members.remove("t");
    register(&mut members, "t", "", 1);
    assert_eq!(members.expire(5000, 1000), ["t"]);
    assert_eq!(members.pool_of("a1"), "");
    members.blame("t", 5000);
    assert_eq!(members.pool_of("a1"), "a");
}

#[test]
fn jobs_that_restart_on_task_managers_that_are_already_dead_are_no_suspects() {
    for count in [2, 6] {
        let mut members = Members::default().isolating_after(3);
        let jobs = &["a1", "b1", "c1", "d1", "e1", "f1"][..count];
        for round in 0..4 {
            let hosts = Vec::from_iter((0..count).map(|number| format!("t{round}-{number}")));
            for (host, job) in hosts.iter().zip(jobs) {
                register(&mut members, host, "", 8);
                claim(&mut members, job, 1, false);
                let place = v1::SlotPlace {
                    task_manager_id: host.clone(),
                    ..Default::default()
                };
                members.hold(job, &[place]);
            }
            for host in &hosts {
                let hit = members.holders(host);
                members.remove(host);
                for job in hit {
                    members.release(&job);
                    allocate(&mut members, &job, 1);
                }
            }
            assert!(
                jobs.iter().all(|job| members.pool_of(job).is_empty()),
                "{count} in round {round}"
            );
        }
    }
}

/// Gives the job its slots and records the attempt.
fn run(members: &mut Members, id: &str, slots: usize) {
    claim(members, id, slots, false);
    let places = allocate(members, id, slots)
        .into_iter()
        .flat_map(|host| (0..16).map(move |slot| (host.clone(), slot)));
    let claim = Claim {
        hosts: places
            .filter(|(host, slot)| members.held.holder(host, *slot) == Some(id))
            .collect(),
        ..members.claim(id).unwrap().clone()
    };
    members.set_claim(id, Some(claim));
}

#[test]
fn replacement_task_managers_go_to_the_application_that_lost_its_own() {
    let mut members = Members::default();
    register(&mut members, "t1", "", 2);
    run(&mut members, "b1", 2);
    claim(&mut members, "a1", 1, false);
    members.remove("t1");
    members.release("b1");
    assert_eq!(members.cluster(false).demands[0].owner, "b");
    for id in ["t2", "t3"] {
        register(&mut members, id, "", 1);
        assert!(allocate(&mut members, "a1", 1).is_empty());
    }
    assert_eq!(allocate(&mut members, "b1", 2).len(), 2);
}

#[test]
fn a_restart_loses_no_slot_to_a_new_a_displaced_or_a_growing_application() {
    let mut members = Members::default();
    for (host, id) in [("t1", "a1"), ("t2", "b1"), ("t3", "c1")] {
        register(&mut members, host, "", 1);
        run(&mut members, id, 1);
    }
    members.book(booking("c", 2));
    members.remove("t2");
    members.release("b1");
    members.release("a1");
    let available = ["a", "b", "c", "d"].map(|owner| members.available(owner, ""));
    assert_eq!(available, [1, 0, 1, 0]);
}

#[test]
fn displaced_applications_do_not_block_each_other() {
    let mut members = Members::default();
    register(&mut members, "t1", "", 4);
    run(&mut members, "a1", 3);
    run(&mut members, "b1", 1);
    members.remove("t1");
    members.release("a1");
    members.release("b1");
    register(&mut members, "t2", "", 2);
    assert_eq!(allocate(&mut members, "b1", 1), ["t2"]);
}

#[test]
fn an_update_to_fewer_slots_keeps_enough_for_a_rollback() {
    let mut members = Members::default();
    register(&mut members, "t", "", 2);
    run(&mut members, "a1", 2);
    let id = members.book(booking("a", 1));
    members.release("a1");
    members.set_claim("a1", None);
    run(&mut members, "a2", 1);
    assert_eq!(members.available("b", ""), 0);
    members.unbook(id);
    assert_eq!(members.available("b", ""), 1);
}
