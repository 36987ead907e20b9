//! Decides when the cluster version rises, and which job managers are too old to take part. Pure.

use std::collections::BTreeMap;

use super::handle::takes_part;
use super::membership::Seen;
use crate::raft::meta::MetaState;
use crate::raft::meta::version::{MAX_CLUSTER_VERSION, reported};

/// The versions that a job manager reports with every Raft message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    /// Version of Weir; empty if not reported.
    pub version: String,
    /// Newest cluster version that it supports.
    pub max_cluster_version: u32,
}

impl Build {
    /// Of this process.
    pub fn own() -> Self {
        Self {
            version: weir_proto::WEIR_VERSION.to_owned(),
            max_cluster_version: MAX_CLUSTER_VERSION,
        }
    }
}

/// The latest report of each job manager, by ID.
pub type Builds = BTreeMap<u64, Build>;

/// The version to raise the cluster to, if every voter and learner supports a newer one.
///
/// An inactive member blocks the change, because it may come back with an older binary. The
/// exception is a new cluster that starts with a quorum only, which would otherwise accept no job:
/// `founded_with` is set if this process founded the cluster, to the version that all job managers
/// present at the time support.
pub fn next_version(
    state: &MetaState,
    builds: &Builds,
    seen: &Seen,
    founded_with: Option<u32>,
) -> Option<u32> {
    let assumed = founded_with.filter(|_| state.jobs().next().is_none());
    let mut common = MAX_CLUSTER_VERSION;
    for member in state.members.values().filter(|member| takes_part(member)) {
        let supported = match builds.get(&member.id) {
            Some(build) if seen.active.contains(&member.id) => build.max_cluster_version,
            Some(_) => return None,
            None => assumed?,
        };
        common = common.min(supported);
    }
    (common > state.cluster_version()).then_some(common)
}

/// A job manager does not support the cluster version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "job manager {id} supports cluster versions up to {supported}, but the cluster is at version \
     {current}; upgrade it to the release that the other job managers run"
)]
pub struct TooOld {
    id: u64,
    supported: u32,
    current: u32,
}

/// Refuses a job manager that could not apply the log.
pub fn admit(state: &MetaState, id: u64, max_cluster_version: u32) -> Result<(), TooOld> {
    let (supported, current) = (reported(max_cluster_version), state.cluster_version());
    if supported >= current {
        return Ok(());
    }
    Err(TooOld {
        id,
        supported,
        current,
    })
}

#[cfg(test)]
mod tests {
    use weir_proto::v1;
    use weir_proto::v1::JobManagerRole::{self, Absent, Learner, Removed, Voter};
    use weir_proto::v1::meta_command::Command;

    use super::*;
    use crate::raft::meta::command;

    fn cluster(roles: &[JobManagerRole]) -> MetaState {
        let member = |(id, role): (u64, &JobManagerRole)| {
            let member = v1::JobManagerMember {
                id,
                role: (*role).into(),
                ..Default::default()
            };
            (id, member)
        };
        MetaState::of_members((1..).zip(roles).map(member).collect())
    }

    /// Members 1, 2, ... have reported `versions`.
    fn next(
        state: &MetaState,
        versions: &[u32],
        active: &[u64],
        founded_with: Option<u32>,
    ) -> Option<u32> {
        let build = |version: &u32| Build {
            version: String::new(),
            max_cluster_version: *version,
        };
        let builds = (1..).zip(versions.iter().map(build)).collect();
        let seen = Seen {
            active: active.iter().copied().collect(),
            ..Default::default()
        };
        next_version(state, &builds, &seen, founded_with)
    }

    #[test]
    fn the_version_rises_when_every_voter_and_learner_supports_it() {
        let all = [1, 2, 3];
        for third in [Voter, Learner] {
            let state = cluster(&[Voter, Voter, third]);
            assert_eq!(next(&state, &[2, 2, 1], &all, None), None);
            assert_eq!(next(&state, &[2, 2], &all, None), None);
            assert_eq!(next(&state, &[2, 2, 2], &all, None), Some(2));
            assert_eq!(next(&state, &[2, 9, 9], &all, None), Some(2));
        }
    }

    #[test]
    fn an_inactive_member_blocks_the_change_and_a_former_one_does_not() {
        let state = cluster(&[Voter, Voter, Voter]);
        assert_eq!(next(&state, &[2, 2, 2], &[1, 2], None), None);
        for third in [Absent, Removed] {
            let state = cluster(&[Voter, Voter, third]);
            assert_eq!(next(&state, &[2, 2, 1], &[1, 2], None), Some(2));
        }
    }

    #[test]
    fn a_new_cluster_does_not_wait_for_a_member_that_never_started() {
        let mut state = cluster(&[Voter, Voter, Voter]);
        assert_eq!(next(&state, &[2, 2], &[1, 2], Some(2)), Some(2));
        assert_eq!(next(&state, &[2, 2], &[1, 2], Some(1)), None);
        assert_eq!(next(&state, &[2, 2, 1], &[1, 2], Some(2)), None);
        let submit = v1::SubmitJobsCommand {
            jobs: vec![v1::NewJob::default()],
            ..Default::default()
        };
        let entry = command::at(0, Command::SubmitJobs(submit));
        state.apply(&entry).unwrap();
        assert_eq!(next(&state, &[2, 2], &[1, 2], Some(2)), None);
    }

    #[test]
    fn older_job_managers_are_refused_after_the_change() {
        let mut state = cluster(&[Voter]);
        assert_eq!(admit(&state, 4, 0), Ok(()));
        state.apply(&command::raise_version(2)).unwrap();
        assert_eq!(next(&state, &[2], &[1], None), None);
        assert_eq!(admit(&state, 4, 2), Ok(()));
        let error = admit(&state, 4, 0).unwrap_err().to_string();
        assert!(error.contains("4 supports cluster versions up to 1"));
    }
}
