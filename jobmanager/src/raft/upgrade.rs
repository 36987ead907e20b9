//! Decides when the cluster version rises, and which job managers are too old to take part. Pure.

use std::collections::BTreeMap;

use super::handle::takes_part;
use super::membership::Seen;
use crate::raft::meta::MetaState;
use crate::raft::meta::version::{MAX_CLUSTER_VERSION, PREVIOUS_CLUSTER_VERSION, PREVIOUS_RELEASE};

/// The versions that a job manager reports with every Raft message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    /// Version of Weir.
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
/// During a rolling upgrade, an inactive member blocks the change, because it may come back with the previous release. A new
/// cluster and one of an older release cannot serve at their version, so they do not wait for it.
pub fn next_version(state: &MetaState, builds: &Builds, seen: &Seen) -> Option<u32> {
    let mut common = MAX_CLUSTER_VERSION;
    for member in state.members.values().filter(|member| takes_part(member)) {
        let build = builds.get(&member.id);
        match build.filter(|_| seen.active.contains(&member.id)) {
            Some(build) => common = common.min(build.max_cluster_version),
            None if can_serve(state) => return None,
            None => {}
        }
    }
    (common > state.cluster_version()).then_some(common)
}

/// Whether a leader may write every command that the previous release has.
pub fn can_serve(state: &MetaState) -> bool {
    state.cluster_version() >= PREVIOUS_CLUSTER_VERSION
}

/// A job manager cannot take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TooOld {
    /// It cannot apply the log.
    #[error(
        "job manager {id} does not support cluster version {current}; upgrade it to the release \
         that the other job managers run"
    )]
    ForLog { id: u64, current: u32 },
    /// The log is still one of its release, so it may go on with its peers.
    #[error(
        "job manager {id} runs a release before {PREVIOUS_RELEASE}, which cannot run beside \
         {version}; stop all job managers and task managers, then start them with the new release",
        version = weir_proto::WEIR_VERSION
    )]
    ForRelease { id: u64 },
}

/// Refuses a job manager that could not apply the log, now or once this process leads.
pub fn admit(state: &MetaState, id: u64, max_cluster_version: u32) -> Result<(), TooOld> {
    let current = state.cluster_version();
    if max_cluster_version >= current.max(PREVIOUS_CLUSTER_VERSION) {
        Ok(())
    } else if can_serve(state) {
        Err(TooOld::ForLog { id, current })
    } else {
        Err(TooOld::ForRelease { id })
    }
}

#[cfg(test)]
mod tests {
    use weir_proto::v1;
    use weir_proto::v1::JobManagerRole::{self, Absent, Learner, Removed, Voter};

    use super::*;
    use crate::raft::meta::command;

    const OLD: u32 = PREVIOUS_CLUSTER_VERSION;
    const NEW: u32 = MAX_CLUSTER_VERSION;

    fn cluster(version: u32, roles: &[JobManagerRole]) -> MetaState {
        let member = |(id, role): (u64, &JobManagerRole)| {
            let member = v1::JobManagerMember {
                id,
                role: (*role).into(),
                ..Default::default()
            };
            (id, member)
        };
        let mut state = MetaState::of_members((1..).zip(roles).map(member).collect());
        state.apply(&command::raise_version(version)).unwrap();
        state
    }

    /// Members 1, 2, ... have reported `versions`.
    fn next(state: &MetaState, versions: &[u32], active: &[u64]) -> Option<u32> {
        let build = |version: &u32| Build {
            version: String::new(),
            max_cluster_version: *version,
        };
        let builds = (1..).zip(versions.iter().map(build)).collect();
        let seen = Seen {
            active: active.iter().copied().collect(),
            ..Default::default()
        };
        next_version(state, &builds, &seen)
    }

    #[test]
    fn the_version_rises_when_every_voter_and_learner_supports_it() {
        let all = [1, 2, 3];
        for third in [Voter, Learner] {
            let state = cluster(OLD, &[Voter, Voter, third]);
            assert_eq!(next(&state, &[NEW, NEW, OLD], &all), None);
            assert_eq!(next(&state, &[NEW, NEW], &all), None);
            assert_eq!(next(&state, &[NEW, NEW, NEW], &all), Some(NEW));
            assert_eq!(next(&state, &[NEW, 99, 99], &all), Some(NEW));
        }
    }

    #[test]
    fn an_inactive_member_blocks_the_change_and_a_former_one_does_not() {
        let state = cluster(OLD, &[Voter, Voter, Voter]);
        assert_eq!(next(&state, &[NEW, NEW, NEW], &[1, 2]), None);
        for third in [Absent, Removed] {
            let state = cluster(OLD, &[Voter, Voter, third]);
            assert_eq!(next(&state, &[NEW, NEW, OLD], &[1, 2]), Some(NEW));
        }
    }

    #[test]
    fn a_new_or_older_cluster_does_not_wait_for_an_inactive_member() {
        for version in 1..OLD {
            let state = cluster(version, &[Voter, Voter, Voter]);
            assert!(!can_serve(&state));
            assert_eq!(next(&state, &[NEW, NEW], &[1, 2]), Some(NEW));
            assert_eq!(next(&state, &[NEW, OLD], &[1, 2]), Some(OLD));
        }
    }

    #[test]
    fn only_the_previous_release_takes_part_and_only_until_the_change() {
        for (current, supported, expected) in [
            (1, 0, Err(TooOld::ForRelease { id: 4 })),
            (OLD - 1, OLD - 1, Err(TooOld::ForRelease { id: 4 })),
            (OLD - 1, OLD, Ok(())),
            (
                OLD,
                OLD - 1,
                Err(TooOld::ForLog {
                    id: 4,
                    current: OLD,
                }),
            ),
            (OLD, OLD, Ok(())),
            (
                NEW,
                OLD,
                Err(TooOld::ForLog {
                    id: 4,
                    current: NEW,
                }),
            ),
            (NEW, NEW, Ok(())),
        ] {
            assert_eq!(admit(&cluster(current, &[Voter]), 4, supported), expected);
        }
    }
}
