//! 'scan.watermark.advance-when-quiet': the watermark that the clock gives a quiet split.

use weir_dataflow::Result;
use weir_proto::v1;

use crate::window::WindowClock;

pub(super) struct QuietClock {
    after_ms: u64,
    delay_ms: u64,
    zone: WindowClock,
}

impl QuietClock {
    pub fn new(spec: &v1::QuietAdvance) -> Result<Self> {
        Ok(Self {
            after_ms: spec.after_ms,
            delay_ms: spec.delay_ms,
            zone: WindowClock::new(&spec.time_zone)?,
        })
    }

    /// As after a row from the beginning of the quiet period. That leaves time for rows that are on their way to the stream.
    pub fn watermark_ms(&self, confirmed_ms: i64) -> i64 {
        let event_ms = confirmed_ms.saturating_sub_unsigned(self.after_ms);
        (self.zone.watermark(event_ms)).saturating_sub_unsigned(self.delay_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watermark_trails_the_local_clock_by_the_period_and_the_delay() {
        let watermark_ms = |time_zone: &str| {
            let spec = v1::QuietAdvance {
                after_ms: 10_000,
                delay_ms: 500,
                time_zone: time_zone.to_owned(),
            };
            QuietClock::new(&spec)
                .unwrap()
                .watermark_ms(1_700_000_000_000)
        };
        assert_eq!(watermark_ms(""), 1_699_999_989_500);
        assert_eq!(
            watermark_ms("America/New_York"),
            1_699_999_989_500 - 5 * 3_600_000
        );
    }
}
