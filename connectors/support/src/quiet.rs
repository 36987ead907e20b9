//! Decides when a split is quiet, for 'scan.watermark.advance-when-quiet'. Pure.

use std::ops::RangeInclusive;
use std::time::Duration;

use weir_proto::v1;

/// How much later than planned a confirmation may come.
const TOLERANCE: Duration = Duration::from_secs(3);

/// The time for which a system has kept confirming that a split is read to its end.
#[derive(Debug, Clone)]
pub struct QuietPeriod {
    required: Duration,
    /// The first and the last confirmation.
    confirmed_ms: Option<RangeInclusive<i64>>,
}

impl QuietPeriod {
    /// `None` unless the table has the option. A replay is never quiet.
    pub fn of(source: &v1::Source, replay: Option<&v1::SourceReplay>) -> Option<Self> {
        let quiet = source.watermark.as_ref()?.quiet.as_ref()?;
        replay.is_none().then(|| Self {
            required: Duration::from_millis(quiet.after_ms),
            confirmed_ms: None,
        })
    }

    /// The value of the option.
    pub fn required(&self) -> Duration {
        self.required
    }

    /// The split has records, or its system has failed to respond.
    pub fn interrupt(&mut self) {
        self.confirmed_ms = None;
    }

    /// Takes a confirmation, which was due `interval` after the previous one. Returns whether the split is quiet.
    ///
    /// A gap may have been an outage, after which producers send what they have buffered. The period then starts again.
    pub fn confirm(&mut self, time_ms: i64, interval: Duration) -> bool {
        let elapsed = |since_ms: i64| {
            let millis = u64::try_from(time_ms.saturating_sub(since_ms));
            millis.ok().map(Duration::from_millis)
        };
        let allowed_gap = interval.saturating_add(TOLERANCE.min(self.required));
        let continued = self
            .confirmed_ms
            .take()
            .filter(|confirmed| elapsed(*confirmed.end()).is_some_and(|gap| gap <= allowed_gap));
        let first_ms = continued.map_or(time_ms, |confirmed| *confirmed.start());
        self.confirmed_ms = Some(first_ms..=time_ms);
        elapsed(first_ms) >= Some(self.required)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source() -> v1::Source {
        let quiet = v1::QuietAdvance {
            after_ms: 5000,
            ..Default::default()
        };
        v1::Source {
            watermark: Some(v1::WatermarkSpec {
                quiet: Some(quiet),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    /// The seconds at which the split is quiet. `None` is an interruption.
    fn quiet_at(seconds: &[Option<i64>]) -> Vec<i64> {
        let mut period = QuietPeriod::of(&source(), None).unwrap();
        let mut quiet = Vec::new();
        for second in seconds {
            match second {
                Some(second) if period.confirm(second * 1000, Duration::from_secs(1)) => {
                    quiet.push(*second);
                }
                Some(_) => {}
                None => period.interrupt(),
            }
        }
        quiet
    }

    #[test]
    fn a_split_is_quiet_after_an_unbroken_period() {
        assert_eq!(quiet_at(&[0, 2, 4, 5, 9].map(Some)), [5, 9]);
    }

    #[test]
    fn records_a_gap_and_a_clock_change_restart_the_period() {
        let with_records = [Some(0), Some(4), None, Some(5), Some(9), Some(10)];
        assert_eq!(quiet_at(&with_records), [10]);
        assert_eq!(quiet_at(&[0, 4, 5, 10, 14, 15].map(Some)), [5, 15]);
        assert_eq!(quiet_at(&[0, 4, 8, 6, 10, 11].map(Some)), [8, 11]);
    }

    #[test]
    fn a_replay_is_never_quiet() {
        assert!(QuietPeriod::of(&source(), Some(&Default::default())).is_none());
    }
}
