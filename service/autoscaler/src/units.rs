//! Short forms of numbers for a decision's line.

use std::fmt;

/// `950`, `12.3k` or `4.5M`.
pub(crate) struct Count(pub f64);

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            count if count >= 999_950.0 => write!(f, "{:.1}M", count / 1e6),
            count if count >= 999.5 => write!(f, "{:.1}k", count / 1e3),
            count => write!(f, "{:.0}", count.abs()),
        }
    }
}

/// `0.4 s`, `45 s`, `10 min` or `3 h`.
pub(crate) struct Millis(pub u64);

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 as f64 / 1000.0;
        match self.0 {
            7_200_000.. => write!(f, "{:.0} h", seconds / 3600.0),
            120_000.. => write!(f, "{:.0} min", seconds / 60.0),
            ms if ms >= 10_000 || (ms + 50) % 1000 < 100 => write!(f, "{seconds:.0} s"),
            _ => write!(f, "{seconds:.1} s"),
        }
    }
}

/// A fraction as `70%`.
pub(crate) struct Percent(pub f64);

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0}%", self.0 * 100.0)
    }
}
