//! Converts the time at which a barrier starts to overtake between this process and the wire.
//!
//! Within a process it is a time of the monotonic clock. Between processes it travels as the
//! remaining duration, so that it does not depend on the hosts' wall clocks.

use weir_common::clock::Clock;

/// The two fields of `BarrierData` that carry the deadline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WireDeadline {
    /// Present if there is a deadline. It is at most 0, and so has passed by every clock.
    pub from_ms: Option<i64>,
    /// The remaining time. Absent if the deadline has passed.
    pub in_ms: Option<u64>,
}

impl WireDeadline {
    /// From a time of the monotonic clock.
    pub fn of(deadline_ms: Option<i64>, clock: &Clock) -> Self {
        let Some(deadline_ms) = deadline_ms else {
            return Self::default();
        };
        let remaining_ms = deadline_ms.saturating_sub(clock.steady_ms());
        Self {
            from_ms: Some(deadline_ms.min(0)),
            in_ms: (remaining_ms > 0).then_some(remaining_ms.unsigned_abs()),
        }
    }

    /// As a time of the monotonic clock.
    pub fn local(self, clock: &Clock) -> Option<i64> {
        let ahead = |remaining_ms| clock.steady_ms().saturating_add_unsigned(remaining_ms);
        self.in_ms.map(ahead).or(self.from_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_does_not_depend_on_wall_clocks() {
        let (sender, receiver) = (Clock::manual(1000), Clock::manual(50));
        sender.step(3_600_000);
        let carried = |deadline_ms| WireDeadline::of(deadline_ms, &sender).local(&receiver);
        assert_eq!(carried(Some(1400)), Some(450));
        assert_eq!(carried(Some(900)), Some(0));
        assert_eq!(carried(Some(i64::MIN)), Some(i64::MIN));
        assert_eq!(carried(None), None);
    }
}
