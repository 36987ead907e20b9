//! Compares the slices of a replay with its limit.

use super::stop::Bound;
use crate::kinesis::expiry::Progress;
use crate::kinesis::frontier::{Frontier, Position, Slice, is_older};
use crate::kinesis::hash_range::{HashRange, remove_all};

/// Where the replay of a stream ends.
#[derive(Debug, Clone)]
pub(in crate::kinesis) enum Limit {
    /// The slices of all subtasks of the previous job.
    Positions(Vec<Slice>),
    /// Before the records that arrive from this time on.
    Time(i64),
}

impl Limit {
    /// Those of the keys that have a limit. The others are not begun.
    pub fn covered(&self, keys: &[HashRange]) -> Vec<HashRange> {
        let Self::Positions(limits) = self else {
            return keys.to_vec();
        };
        let parts = keys.iter().flat_map(|keys| {
            limits
                .iter()
                .filter_map(|limit| limit.keys.intersect(*keys))
        });
        parts.collect()
    }

    /// Divides the slices so that each has one limit, as the other methods require.
    pub fn align(&self, frontier: &mut Frontier) {
        for slice in std::mem::take(&mut frontier.slices) {
            let mut parts = self.covered(&[slice.keys]);
            parts.extend(remove_all(&[slice.keys], &parts));
            frontier.slices.extend(parts.into_iter().map(|keys| Slice {
                keys,
                ..slice.clone()
            }));
        }
    }

    fn of(&self, slice: &Slice) -> Option<&Slice> {
        match self {
            Self::Positions(limits) => limits
                .iter()
                .find(|limit| limit.keys.contains(slice.keys.first)),
            Self::Time(_) => None,
        }
    }

    /// How far the slice's shard is read for it. `None` if it is at its limit.
    pub(super) fn bound(&self, slice: &Slice) -> Option<Bound> {
        // A time is independent of the shard, because it can lie in the shard's children.
        let before = |limit_ms: i64| match slice.position {
            Position::Time(ms) if ms >= limit_ms => None,
            _ => Some(Bound::At(Position::Time(limit_ms))),
        };
        let limit = match self {
            Self::Time(ms) => return before(*ms),
            Self::Positions(_) => self.of(slice)?,
        };
        match limit.position.begun() {
            Position::Time(ms) => before(ms),
            _ if is_older(&slice.shard.id, &limit.shard.id) => Some(Bound::End),
            position => (slice.shard.id == limit.shard.id && slice.position < position)
                .then_some(Bound::At(position)),
        }
    }

    /// With enhanced fan-out, a limit can also lie between records.
    pub(super) fn is_at_record(&self, slice: &Slice) -> bool {
        self.of(slice)
            .and_then(|limit| limit.progress)
            .is_some_and(Progress::is_at_record)
    }

    /// Removes and returns the slices that are at their limit. `stopped` names a shard that was read up to a bound.
    pub fn take_reached(
        &self,
        frontier: &mut Frontier,
        stopped: Option<(&str, &Bound)>,
    ) -> Vec<Slice> {
        let reached = frontier.slices.extract_if(.., |slice| {
            self.bound(slice)
                .is_none_or(|bound| stopped == Some((slice.shard.id.as_str(), &bound)))
        });
        reached.map(|slice| self.final_position(slice)).collect()
    }

    fn final_position(&self, slice: Slice) -> Slice {
        match (self.bound(&slice), self.of(&slice)) {
            // Arrival times are approximate, so continuing at the time could repeat records.
            (Some(Bound::At(Position::Time(_))), _) | (_, None) => slice,
            (_, Some(limit)) => Slice {
                keys: slice.keys,
                ..limit.clone()
            },
        }
    }
}
