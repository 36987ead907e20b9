//! Decides whether a follower is better connected to the task managers than the leader. Pure.

use std::collections::{BTreeMap, BTreeSet};

use weir_proto::v1;

/// An older call does not show that a task manager is still alive.
const FRESH_MS: u64 = 2500;
/// A task manager calls all job managers at once, so its calls arrive within this time.
const MARGIN_MS: u64 = 500;

/// The leader's own connectivity.
#[derive(Debug, Default)]
pub struct Own {
    /// Time since the last call of each task manager.
    pub caller_ages_ms: BTreeMap<String, u64>,
    /// The registered task managers.
    pub registered: BTreeSet<String>,
    /// Those on which jobs hold slots.
    pub in_use: BTreeSet<String>,
    /// A job is not running, possibly for lack of slots.
    pub has_waiting_job: bool,
}

/// A follower that should lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    pub id: u64,
    /// The task managers that it reaches and the leader does not.
    pub gained: BTreeSet<String>,
}

/// Picks among the followers' answers, by follower ID.
///
/// A follower that gains more task managers than the leader has left is always better. One that
/// gains fewer may lose others, so it is tried only if jobs need them, and not again after it has
/// stepped down itself. This keeps the leadership from circling during a partial partition.
pub fn successor(own: &Own, followers: &[(u64, v1::GetReachResponse)]) -> Option<Successor> {
    let candidates = followers.iter().filter_map(|(id, reach)| {
        let gained = gained(own, reach);
        let gains_most = gained.len() > own.registered.difference(&gained).count();
        let is_needed = own.has_waiting_job || !gained.is_disjoint(&own.in_use);
        let is_worth_trying = !gained.is_empty() && is_needed && !reach.has_stepped_down;
        let merit = (gained.len(), !reach.has_stepped_down);
        (gains_most || is_worth_trying).then_some((merit, Successor { id: *id, gained }))
    });
    let best = candidates.max_by_key(|(merit, _)| *merit);
    best.map(|(_, successor)| successor)
}

fn gained(own: &Own, reach: &v1::GetReachResponse) -> BTreeSet<String> {
    let calls_only_there = reach.caller_ages_ms.iter().filter(|(id, age_ms)| {
        let own_ms = own.caller_ages_ms.get(*id);
        **age_ms <= FRESH_MS && own_ms.is_none_or(|own_ms| *own_ms > **age_ms + MARGIN_MS)
    });
    let calling = calls_only_there.map(|(id, _)| id);
    calling.chain(&reach.connected).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(ages: &[(&str, u64)]) -> BTreeMap<String, u64> {
        ages.iter()
            .map(|(id, ms)| ((*id).to_owned(), *ms))
            .collect()
    }

    fn leader(callers: &[(&str, u64)]) -> Own {
        let caller_ages_ms = ages(callers);
        Own {
            registered: caller_ages_ms.keys().cloned().collect(),
            caller_ages_ms,
            ..Own::default()
        }
    }

    fn follower(callers: &[(&str, u64)], has_stepped_down: bool) -> v1::GetReachResponse {
        v1::GetReachResponse {
            caller_ages_ms: ages(callers),
            has_stepped_down,
            ..Default::default()
        }
    }

    fn chosen(own: &Own, followers: &[(u64, v1::GetReachResponse)]) -> Option<u64> {
        successor(own, followers).map(|successor| successor.id)
    }

    #[test]
    fn a_task_manager_that_is_dead_or_reaches_the_leader_changes_nothing() {
        let own = leader(&[("a", 2000)]);
        assert_eq!(chosen(&own, &[(2, follower(&[], false))]), None);
        assert_eq!(chosen(&own, &[(2, follower(&[("a", 1900)], false))]), None);
        let long_ago = [(2, follower(&[("a", 9000)], false))];
        assert_eq!(chosen(&leader(&[]), &long_ago), None);
    }

    #[test]
    fn the_follower_that_reaches_most_takes_over() {
        let followers = [
            (2, follower(&[("a", 0), ("b", 0)], true)),
            (3, follower(&[("a", 0)], false)),
        ];
        let cut_off = leader(&[("a", 1500), ("b", 1500)]);
        assert_eq!(chosen(&cut_off, &followers), Some(2));
        assert_eq!(chosen(&leader(&[]), &followers), Some(2));
    }

    #[test]
    fn a_minority_moves_the_leadership_once_and_only_if_it_is_needed() {
        let mut own = leader(&[("a", 1500), ("b", 0), ("c", 0)]);
        let followers = |has_stepped_down| [(2, follower(&[("a", 0)], has_stepped_down))];
        assert_eq!(chosen(&own, &followers(false)), None);
        own.in_use.insert("a".to_owned());
        assert_eq!(chosen(&own, &followers(false)), Some(2));
        assert_eq!(chosen(&own, &followers(true)), None);
    }
}
