//! How many slots can be had, and why not more.

use weir_provisioner::{Limits, Obstacle, Sizing};

use crate::cluster::Cluster;
use crate::cluster::members::{Members, MemoryShortage, Tenant, optional};
use crate::cluster::scheduler::place::Shortage;

/// Why slots are not available, with the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CapacityError {
    /// Without a provisioner.
    #[error("the job {0}; add task managers or choose a lower parallelism")]
    Shortage(Shortage),
    #[error(transparent)]
    Memory(#[from] MemoryShortage),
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
    #[error(
        "the job needs {needed} slots, but the quota of profile '{profile}' leaves {left} of \
         {quota}; stop other jobs of the profile, choose a lower parallelism, or raise \
         profiles.{profile}.max_slots"
    )]
    Quota {
        needed: usize,
        left: usize,
        quota: usize,
        profile: String,
    },
    #[error(
        "no task manager of profile '{0}' is registered; start one with --conf \
         taskmanager.profile={0}, or set provisioner.backend"
    )]
    NoProfileTaskManager(String),
    #[error("task managers cannot be provisioned: {0}")]
    Failing(String),
    #[error("timed out after {seconds} s waiting for {needed} slots (jobmanager.slot_timeout_ms)")]
    TimedOut { needed: usize, seconds: u64 },
}

pub(super) fn limits(cluster: &Cluster) -> Option<Limits> {
    let backend = cluster.backend.as_ref()?;
    Some(Limits::new(&cluster.env.config, backend.slots()))
}

/// Whether task managers may still be on their way to this new leader.
pub(super) fn is_settling(cluster: &Cluster) -> bool {
    cluster.term.monotonic_ms() < cluster.heartbeat_timeout_ms
}

/// The most slots that an application or plain job can have in total, now or by provisioning.
pub fn obtainable(cluster: &Cluster, tenant: Tenant) -> usize {
    let members = cluster.members.lock();
    let (owner, name) = (tenant.owner, &*members.pool_for(tenant));
    // Asked for every application every second, so it uses the driver's latest result.
    let slots = match &*cluster.provisioning.sizing.lock() {
        Some(sizing) => sizing.obtainable(owner, &optional(name)),
        None => obtainable_from(cluster, &members, tenant),
    };
    slots.min(members.quota_of_owner(owner, tenant.profile))
}

/// As of now, if the owner gave up what it has in other pools.
fn obtainable_from(cluster: &Cluster, members: &Members, tenant: Tenant) -> usize {
    let (owner, name) = (tenant.owner, &*members.pool_for(tenant));
    let Some(limits) = limits(cluster) else {
        return members.available(owner, name);
    };
    let mut cluster = members.cluster(false);
    let pool = optional(name);
    // The owner's demand keeps its place, or a waiting job would be granted its slots.
    cluster
        .demands
        .retain(|demand| demand.owner != owner || demand.pool == pool);
    Sizing::new(limits, &cluster).obtainable(owner, &pool)
}

/// Checks that `needed` slots are [`obtainable`].
pub fn check(
    cluster: &Cluster,
    members: &Members,
    tenant: Tenant,
    needed: usize,
) -> Result<(), CapacityError> {
    let Tenant {
        owner,
        profile,
        is_dedicated,
    } = tenant;
    let left = members.quota_of_owner(owner, profile);
    if let Some(quota) = members.quota(profile).filter(|_| needed > left) {
        let profile = profile.to_owned();
        return Err(CapacityError::Quota {
            needed,
            left,
            quota,
            profile,
        });
    }
    let obtainable = obtainable_from(cluster, members, tenant);
    if needed <= obtainable {
        return Ok(());
    }
    Err(match limits(cluster) {
        Some(limits) => CapacityError::Limit {
            needed,
            obtainable,
            max_task_managers: limits.max_task_managers,
        },
        None if is_dedicated && !has_pool(members, tenant) => {
            CapacityError::NoDedicatedTaskManager(owner.to_owned())
        }
        None if !profile.is_empty() && !has_pool(members, tenant) => {
            CapacityError::NoProfileTaskManager(profile.to_owned())
        }
        None => CapacityError::Shortage(Shortage::new(needed, obtainable)),
    })
}

fn has_pool(members: &Members, tenant: Tenant) -> bool {
    let name = members.pool_for(tenant);
    members.iter().any(|(_, member)| member.pool == name)
}

/// Checks that an application can have task managers of its own.
pub fn check_dedicated(cluster: &Cluster, tenant: Tenant) -> Result<(), CapacityError> {
    (cluster.backend.is_some() || has_pool(&cluster.members.lock(), tenant))
        .ok_or_else(|| CapacityError::NoDedicatedTaskManager(tenant.owner.to_owned()))
}

pub(super) fn obstacle(cluster: &Cluster, pool_name: &str) -> Option<Obstacle> {
    let planner = cluster.provisioning.planner.lock();
    planner.as_ref()?.obstacle(&optional(pool_name))
}

/// Why a job does not have its slots, with the remedy. `None` if nothing is in its way.
pub fn explain(cluster: &Cluster, job_id: &str) -> Option<String> {
    let profile = cluster.members.lock().claim(job_id)?.profile.clone();
    if let Err(error) = cluster.env.config.profiles.get(&profile) {
        return Some(format!(
            "{error}; restore the profile, or deploy to another one"
        ));
    }
    explain_memory(cluster, job_id).or_else(|| explain_slots(cluster, job_id))
}

/// Like [`explain`], if the reason is memory.
pub fn explain_memory(cluster: &Cluster, job_id: &str) -> Option<String> {
    let members = cluster.members.lock();
    let claim = members.claim(job_id)?;
    let shortage = members.memory_shortage(job_id, claim.slots, cluster.backend.is_some())?;
    let obstacle = obstacle(cluster, &members.pool_for(claim.tenant()));
    Some(match (shortage, obstacle) {
        (MemoryShortage::TooLarge { .. }, _) | (_, None) => shortage.to_string(),
        (_, Some(Obstacle::Starting(_))) => {
            "waiting for a task manager to start, because the others lack memory".to_owned()
        }
        (_, Some(Obstacle::Failing(reason))) => {
            format!("{shortage}; {}", CapacityError::Failing(reason))
        }
    })
}

fn explain_slots(cluster: &Cluster, job_id: &str) -> Option<String> {
    let members = cluster.members.lock();
    let claim = members.claim(job_id)?;
    let pool = &*members.pool_for(claim.tenant());
    if members.available(&claim.owner, pool) >= claim.slots {
        return None;
    }
    if let Err(error) = check(cluster, &members, claim.tenant(), claim.slots) {
        return Some(error.to_string());
    }
    Some(match obstacle(cluster, pool)? {
        Obstacle::Failing(reason) => CapacityError::Failing(reason).to_string(),
        Obstacle::Starting(1) => "waiting for a task manager to start".to_owned(),
        Obstacle::Starting(count) => format!("waiting for {count} task managers to start"),
    })
}

/// Whether the provisioner will supply the slots that a job needs to leave a task manager.
pub fn expects_slots(cluster: &Cluster, job_id: &str) -> bool {
    let members = cluster.members.lock();
    let (Some(limits), Some(claim)) = (limits(cluster), members.claim(job_id)) else {
        return false;
    };
    let pool = &*members.pool_for(claim.tenant());
    let planner = cluster.provisioning.planner.lock();
    let has_room =
        (planner.as_ref()).is_some_and(|it| it.instance_count() < limits.max_task_managers);
    drop(planner);
    claim.is_movable && (has_room || matches!(obstacle(cluster, pool), Some(Obstacle::Starting(_))))
}
