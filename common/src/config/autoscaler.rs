//! The `autoscaler` section. Bounds and the lag objective are set per application.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::values;

/// Timing and headroom of the autoscaler.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AutoscalerConfig {
    /// Period over which rates and load are averaged.
    #[serde(deserialize_with = "period")]
    pub window_ms: u64,
    /// How long metrics are ignored after a job has started or was rescaled.
    #[serde(deserialize_with = "values::millis")]
    pub stabilization_ms: u64,
    /// Time in which a backlog should be cleared.
    #[serde(deserialize_with = "period")]
    pub catch_up_ms: u64,
    /// How long fewer slots must have been sufficient before a job is scaled down.
    #[serde(deserialize_with = "values::millis")]
    pub scale_down_delay_ms: u64,
    /// How long a scale-up that did not help is not repeated.
    #[serde(deserialize_with = "period")]
    pub retry_delay_ms: u64,
    /// The load of the busiest slot that a rescale aims for.
    #[serde(deserialize_with = "utilization")]
    pub target_utilization: f64,
}

impl Default for AutoscalerConfig {
    fn default() -> Self {
        Self {
            window_ms: 10_000,
            stabilization_ms: 5_000,
            catch_up_ms: 60_000,
            scale_down_delay_ms: 300_000,
            retry_delay_ms: 600_000,
            target_utilization: 0.7,
        }
    }
}

fn period<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    match values::millis(deserializer)? {
        ms @ 1000..=86_400_000 => Ok(ms),
        ms => Err(D::Error::custom(format!(
            "invalid value '{ms} ms': expected a duration from 1 s to 1 d"
        ))),
    }
}

fn utilization<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let value = f64::deserialize(deserializer)?;
    if !(0.1..=0.85).contains(&value) {
        return Err(D::Error::custom(format!(
            "invalid value '{value}': expected a fraction from 0.1 to 0.85"
        )));
    }
    Ok(value)
}
