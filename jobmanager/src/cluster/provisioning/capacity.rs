//! How many slots can be had, and why not more.

use weir_provisioner::{Limits, Obstacle, Pool, Sizing};

use crate::cluster::leadership::Leadership;
use crate::cluster::members::Members;
use crate::cluster::scheduler::place::Shortage;

/// Why slots are not available, with the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CapacityError {
    /// Without a provisioner.
    #[error("the job {0}; add task managers or choose a lower parallelism")]
    Shortage(Shortage),
    #[error(
        "the job needs {needed} slots, but only {obtainable} can be provisioned with at most \
         {max_task_managers} task managers; raise provisioner.max_task_managers, stop other jobs \
         or choose a lower parallelism"
    )]
    Limit {
        needed: usize,
        obtainable: usize,
        max_task_managers: usize,
    },
    #[error(
        "application '{0}' has 'isolation: dedicated', but this cluster has no provisioner and no \
         task manager for it; start one with --conf taskmanager.pool={0}, set provisioner.backend, \
         or use 'isolation: shared'"
    )]
    NoDedicatedTaskManager(String),
    #[error("task managers cannot be provisioned: {0}")]
    Failing(String),
    #[error("timed out after {seconds} s waiting for {needed} slots (jobmanager.slot_timeout_ms)")]
    TimedOut { needed: usize, seconds: u64 },
}

pub(super) fn limits(leader: &Leadership) -> Option<Limits> {
    let backend = leader.backend.as_ref()?;
    Some(Limits::new(&leader.config.provisioner, backend.slots()))
}

/// Whether task managers may still be on their way to this new leader.
pub(super) fn is_settling(leader: &Leadership) -> bool {
    leader.monotonic_ms() < leader.heartbeat_timeout_ms
}

fn pool(name: &str) -> Pool {
    (!name.is_empty()).then(|| name.to_owned())
}

/// The most slots that an application or plain job can have in total, now or by provisioning.
pub fn obtainable(leader: &Leadership, owner: &str, is_dedicated: bool) -> usize {
    let members = leader.members.lock();
    let name = members.pool_for(owner, is_dedicated);
    // Asked for every application every second, so it uses the driver's latest result.
    match &*leader.provisioning.sizing.lock() {
        Some(sizing) => sizing.obtainable(owner, &pool(name)),
        None => obtainable_from(leader, &members, owner, is_dedicated),
    }
}

/// As of now, if the owner gave up what it has in other pools.
fn obtainable_from(
    leader: &Leadership,
    members: &Members,
    owner: &str,
    is_dedicated: bool,
) -> usize {
    let name = members.pool_for(owner, is_dedicated);
    let Some(limits) = limits(leader) else {
        return members.available(owner, name);
    };
    let mut cluster = members.cluster(false);
    let pool = pool(name);
    // The owner's demand keeps its place, or a waiting job would be granted its slots.
    cluster
        .demands
        .retain(|demand| demand.owner != owner || demand.pool == pool);
    Sizing::new(limits, &cluster).obtainable(owner, &pool)
}

/// Checks that `needed` slots are [`obtainable`].
pub(super) fn check(
    leader: &Leadership,
    members: &Members,
    owner: &str,
    is_dedicated: bool,
    needed: usize,
) -> Result<(), CapacityError> {
    let obtainable = obtainable_from(leader, members, owner, is_dedicated);
    if needed <= obtainable {
        return Ok(());
    }
    Err(match limits(leader) {
        Some(limits) => CapacityError::Limit {
            needed,
            obtainable,
            max_task_managers: limits.max_task_managers,
        },
        None if is_dedicated && !has_pool(members, owner) => {
            CapacityError::NoDedicatedTaskManager(owner.to_owned())
        }
        None => CapacityError::Shortage(Shortage {
            needed,
            free: obtainable,
            outdated: 0,
        }),
    })
}

fn has_pool(members: &Members, name: &str) -> bool {
    members.iter().any(|(_, member)| member.pool == name)
}

/// Checks that an application can have task managers of its own.
pub fn check_dedicated(leader: &Leadership, application: &str) -> Result<(), CapacityError> {
    match leader.backend.is_some() || has_pool(&leader.members.lock(), application) {
        true => Ok(()),
        false => Err(CapacityError::NoDedicatedTaskManager(
            application.to_owned(),
        )),
    }
}

pub(super) fn obstacle(leader: &Leadership, pool_name: &str) -> Option<Obstacle> {
    let planner = leader.provisioning.planner.lock();
    planner.as_ref()?.obstacle(&pool(pool_name))
}

/// Why a job does not have its slots, with the remedy. `None` if nothing is in its way.
pub fn explain(leader: &Leadership, job_id: &str) -> Option<String> {
    let members = leader.members.lock();
    let claim = members.claim(job_id)?;
    let pool = members.pool_for(&claim.owner, claim.is_dedicated);
    if members.available(&claim.owner, pool) >= claim.slots {
        return None;
    }
    if let Err(error) = check(
        leader,
        &members,
        &claim.owner,
        claim.is_dedicated,
        claim.slots,
    ) {
        return Some(error.to_string());
    }
    Some(match obstacle(leader, pool)? {
        Obstacle::Failing(reason) => CapacityError::Failing(reason).to_string(),
        Obstacle::Starting(1) => "waiting for a task manager to start".to_owned(),
        Obstacle::Starting(count) => format!("waiting for {count} task managers to start"),
    })
}

/// Whether the provisioner will supply the slots that a job needs to leave a task manager.
pub fn expects_slots(leader: &Leadership, job_id: &str) -> bool {
    let members = leader.members.lock();
    let (Some(limits), Some(claim)) = (limits(leader), members.claim(job_id)) else {
        return false;
    };
    let pool = members.pool_for(&claim.owner, claim.is_dedicated);
    let planner = leader.provisioning.planner.lock();
    let has_room =
        (planner.as_ref()).is_some_and(|it| it.instance_count() < limits.max_task_managers);
    drop(planner);
    claim.is_movable && (has_room || matches!(obstacle(leader, pool), Some(Obstacle::Starting(_))))
}
