//! Reads the expiry table of Weir 0.1.0.
//!
//! It has the number of the period at whose start an entry expires. A period is an eighth of the TTL, but the TTL is not stored.

use super::ttl::Lifetime;

/// A TTL that differs by a thousandth moves a period by a thousandth of the time since 1970. That is noticed only if it is
/// well beyond the TTL itself.
const DISTINGUISHABLE_TTLS: i64 = 2500;

/// Converts the periods of one table to write times.
pub(super) struct Periods {
    lifetime: Lifetime,
    snapshot_ms: i64,
    now_ms: i64,
    newest: i64,
}

impl Periods {
    pub fn new(lifetime: Lifetime, snapshot_ms: i64, now_ms: i64) -> Self {
        Self {
            lifetime,
            snapshot_ms,
            now_ms,
            newest: 0,
        }
    }

    /// Must see all periods before any is converted.
    pub fn observe(&mut self, period: i64) {
        if self.if_unchanged(period).is_some() {
            self.newest = self.newest.max(period);
        }
    }

    /// A time that is not before the entry's last write. If the TTL has evidently changed, it is at least that of the snapshot.
    pub fn write_time(&self, period: i64) -> i64 {
        let (ttl_ms, snapshot_ms) = (self.lifetime.ttl_ms, self.snapshot_ms);
        let latest_ms = self.lifetime.stamp(snapshot_ms);
        let Some(written_ms) = self.if_unchanged(period) else {
            return latest_ms;
        };
        let was_alive = written_ms >= snapshot_ms.saturating_sub(ttl_ms.saturating_mul(2));
        if was_alive && ttl_ms <= snapshot_ms / DISTINGUISHABLE_TTLS {
            written_ms.max(self.upper_bound(period).min(latest_ms))
        } else {
            written_ms.max(latest_ms)
        }
    }

    /// The write time under the current TTL, unless that is in the future.
    fn if_unchanged(&self, period: i64) -> Option<i64> {
        let Lifetime {
            ttl_ms, step_ms, ..
        } = self.lifetime;
        let written_ms = period.saturating_mul(step_ms).saturating_sub(ttl_ms);
        (written_ms <= self.now_ms.saturating_add(step_ms)).then_some(written_ms)
    }

    /// The latest write time under any TTL, because fresh entries of a slightly longer TTL look like old ones of this one.
    ///
    /// A write at `time` got the period `(time + ttl % 8) / length + 9`. The newest was not after the snapshot, which limits `length`.
    fn upper_bound(&self, period: i64) -> i64 {
        let longest_ms = self.snapshot_ms.saturating_add(7) / (self.newest - 9).max(1);
        period.saturating_sub(8).saturating_mul(longest_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Ttl;
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const DAY_MS: i64 = 24 * HOUR_MS;
    const SNAPSHOT_MS: i64 = 1_790_000_000_000;

    /// The write times that a job with `new_ttl_ms` finds an hour after the snapshot.
    fn read<const N: usize>(written_ms: [i64; N], old_ttl_ms: i64, new_ttl_ms: i64) -> [i64; N] {
        let stored = written_ms.map(|time| (time + old_ttl_ms) / (old_ttl_ms / 8) + 1);
        let lifetime = Ttl::rounded(new_ttl_ms as u64).unwrap().lifetime;
        let mut periods = Periods::new(lifetime, SNAPSHOT_MS, SNAPSHOT_MS + HOUR_MS);
        stored.iter().for_each(|period| periods.observe(*period));
        stored.map(|period| periods.write_time(period))
    }

    #[test]
    fn a_slightly_changed_ttl_ages_no_entry() {
        for old_ms in [HOUR_MS, DAY_MS, DAY_MS + 7, 7 * DAY_MS] {
            let changes = (-1000..1000).flat_map(|change| [change, change * 1000]);
            for new_ms in changes.map(|change| old_ms + change) {
                for ages in [[0, old_ms - 1], [old_ms / 3, old_ms / 2]] {
                    let written_ms = ages.map(|age| SNAPSHOT_MS - age);
                    for (found_ms, written_ms) in
                        read(written_ms, old_ms, new_ms).into_iter().zip(written_ms)
                    {
                        assert!(found_ms >= written_ms, "{old_ms} to {new_ms}");
                    }
                }
            }
        }
    }

    #[test]
    fn an_unchanged_short_ttl_keeps_the_age_in_an_idle_table() {
        let written_ms = SNAPSHOT_MS - HOUR_MS / 2;
        let [found_ms] = read([written_ms], HOUR_MS, HOUR_MS);
        assert!((written_ms..=written_ms + HOUR_MS / 8).contains(&found_ms));
    }

    #[test]
    fn an_unchanged_ttl_keeps_the_age() {
        let written_ms = SNAPSHOT_MS - 5 * DAY_MS;
        let [found_ms, _] = read([written_ms, SNAPSHOT_MS], 7 * DAY_MS, 7 * DAY_MS);
        assert!((written_ms..written_ms + 7 * DAY_MS / 4).contains(&found_ms));
    }

    #[test]
    fn a_changed_ttl_neither_ages_an_entry_nor_makes_it_immortal() {
        let ttls = [15_000, 16_000, HOUR_MS, 2 * HOUR_MS].into_iter();
        let ttls = ttls.chain([1, 6, 7, 30, 364, 365, 36_500].map(|days| days * DAY_MS));
        for old_ms in ttls.clone() {
            for new_ms in ttls.clone() {
                let written_ms = SNAPSHOT_MS - 1000;
                let [found_ms] = read([written_ms], old_ms, new_ms);
                let latest_ms = SNAPSHOT_MS + HOUR_MS + new_ms / 8;
                assert!(
                    (written_ms..=latest_ms).contains(&found_ms),
                    "{old_ms} to {new_ms}"
                );
            }
        }
    }
}
