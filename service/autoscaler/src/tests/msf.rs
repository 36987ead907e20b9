//! The autoscaling rule of Amazon Managed Service for Apache Flink.

use crate::Objective;

/// Doubles after 15 minutes at 75% CPU or more, and halves after 6 hours below 10%.
#[derive(Default)]
pub struct MsfRule {
    /// The CPU usage in each second of the current minute.
    minute: Vec<f64>,
    high_minutes: u32,
    low_minutes: u32,
}

impl MsfRule {
    /// Takes one second of the busiest slot's CPU usage, and returns the parallelism to use.
    pub fn step(&mut self, cpu: f64, parallelism: u32, bounds: Objective) -> u32 {
        self.minute.push(cpu);
        if self.minute.len() < 60 {
            return parallelism;
        }
        let cpu = self.minute.drain(..).sum::<f64>() / 60.0;
        self.high_minutes = if cpu >= 0.75 {
            self.high_minutes + 1
        } else {
            0
        };
        self.low_minutes = if cpu < 0.1 { self.low_minutes + 1 } else { 0 };
        let wanted = match (self.high_minutes, self.low_minutes) {
            (15.., _) => parallelism * 2,
            (_, 360..) => parallelism.div_ceil(2),
            _ => return parallelism,
        };
        *self = Self::default();
        wanted.clamp(bounds.min, bounds.max)
    }
}
