//! The fields of a spec with their defaults applied.

use std::time::Duration;

use chrono::DateTime;
use croner::Cron;
use croner::parser::{CronParser, Seconds};
use weir_proto::v1;

use super::SpecError;

/// Applies if neither the spec, the script nor `job_defaults` sets an interval.
pub const DEFAULT_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
pub const DEFAULT_AUTOSCALING_MAX: u32 = 16;
pub const DEFAULT_MAX_LAG: Duration = Duration::from_secs(30);
pub const DEFAULT_SNAPSHOTS_KEPT: u32 = 24;

/// The bounds and the objective of the autoscaler. `1 <= min <= max` in a valid spec.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutoscalingPolicy {
    pub min: u32,
    pub max: u32,
    pub max_lag: Duration,
}

/// A cron expression with five fields, in UTC.
#[derive(Debug, Clone)]
pub struct Schedule(Cron);

impl Schedule {
    pub fn parse(text: &str) -> Result<Self, SpecError> {
        let invalid = |cause: String| {
            let message = format!(
                "invalid schedule '{text}': {cause}; expected a cron expression (minute, hour, \
                 day, month, weekday) such as \"0 * * * *\""
            );
            SpecError::new(&["snapshots", "schedule"], message)
        };
        let fields = text.split_whitespace().count();
        if fields != 5 && !text.trim_start().starts_with('@') {
            return Err(invalid(format!("it has {fields} fields instead of 5")));
        }
        let parser = CronParser::builder().seconds(Seconds::Optional).build();
        let cron = parser.parse(text);
        let schedule = Self(cron.map_err(|error| invalid(error.to_string()))?);
        match schedule.next_after(0) {
            Some(_) => Ok(schedule),
            None => Err(invalid("it matches no date".to_owned())),
        }
    }

    /// The first scheduled time after `time_ms`. Both are in milliseconds since the epoch.
    pub fn next_after(&self, time_ms: i64) -> Option<i64> {
        let time = DateTime::from_timestamp(time_ms.div_euclid(1000), 0)?;
        let next = self.0.find_next_occurrence(&time, false).ok()?;
        Some(next.timestamp_millis())
    }
}

/// Accessors for a `v1::ApplicationSpec` that has passed [`super::validate`].
pub trait SpecExt {
    /// The parallelism to plan with. `None` leaves it to the script and `job_defaults`.
    fn initial_parallelism(&self) -> Option<u32>;
    /// `None` if autoscaling is off.
    fn autoscaling_policy(&self) -> Option<AutoscalingPolicy>;
    /// The lag objective, which also applies to health while autoscaling is off.
    fn max_lag(&self) -> Duration;
    /// `None` leaves it to the settings, the script, `job_defaults` and then
    /// [`DEFAULT_CHECKPOINT_INTERVAL`].
    fn checkpoint_interval(&self) -> Option<Duration>;
    /// `None` leaves it to the settings, the script and `job_defaults`.
    fn checkpoint_min_pause(&self) -> Option<Duration>;
    fn takes_periodic_checkpoints(&self) -> bool;
    /// Whether a stop or an update takes a snapshot.
    fn takes_automatic_snapshots(&self) -> bool;
    /// Whether automatic and scheduled snapshots are standalone.
    fn has_standalone_snapshots(&self) -> bool;
    fn snapshot_schedule(&self) -> Option<Schedule>;
    /// How many scheduled snapshots are kept.
    fn snapshots_kept(&self) -> u32;
    fn is_dedicated(&self) -> bool;
    fn rolls_back_automatically(&self) -> bool;
    /// The properties in the JSON format of MSF's runtime properties.
    fn properties_json(&self) -> String;
}

impl SpecExt for v1::ApplicationSpec {
    fn initial_parallelism(&self) -> Option<u32> {
        let minimum = self.autoscaling_policy().map(|policy| policy.min);
        nonzero(self.parallelism).or(minimum.filter(|min| *min > 1))
    }

    fn autoscaling_policy(&self) -> Option<AutoscalingPolicy> {
        let autoscaling = self.autoscaling.as_ref().filter(|it| it.enabled)?;
        let min = autoscaling.min.max(1);
        let default_max = DEFAULT_AUTOSCALING_MAX.max(min).max(self.parallelism);
        Some(AutoscalingPolicy {
            min,
            max: nonzero(autoscaling.max).unwrap_or(default_max),
            max_lag: self.max_lag(),
        })
    }

    fn max_lag(&self) -> Duration {
        let millis = nonzero(self.autoscaling.as_ref().map_or(0, |it| it.max_lag_ms));
        millis.map_or(DEFAULT_MAX_LAG, Duration::from_millis)
    }

    fn checkpoint_interval(&self) -> Option<Duration> {
        nonzero(self.checkpoints.as_ref()?.interval_ms).map(Duration::from_millis)
    }

    fn checkpoint_min_pause(&self) -> Option<Duration> {
        self.checkpoints?.min_pause_ms.map(Duration::from_millis)
    }

    fn takes_periodic_checkpoints(&self) -> bool {
        self.checkpoints.and_then(|it| it.enabled).unwrap_or(true)
    }

    fn takes_automatic_snapshots(&self) -> bool {
        let snapshots = self.snapshots.as_ref();
        snapshots.and_then(|it| it.automatic).unwrap_or(true)
    }

    fn has_standalone_snapshots(&self) -> bool {
        self.snapshots.as_ref().is_some_and(|it| it.standalone)
    }

    fn snapshot_schedule(&self) -> Option<Schedule> {
        Schedule::parse(&self.snapshots.as_ref()?.schedule).ok()
    }

    fn snapshots_kept(&self) -> u32 {
        nonzero(self.snapshots.as_ref().map_or(0, |it| it.keep)).unwrap_or(DEFAULT_SNAPSHOTS_KEPT)
    }

    fn is_dedicated(&self) -> bool {
        self.isolation() == v1::Isolation::Dedicated
    }

    fn rolls_back_automatically(&self) -> bool {
        self.automatic_rollback.unwrap_or(true)
    }

    fn properties_json(&self) -> String {
        let group = |(name, group): (&String, &v1::PropertyGroup)| serde_json::json!({ "PropertyGroupId": name, "PropertyMap": group.values });
        serde_json::Value::from_iter(self.properties.iter().map(group)).to_string()
    }
}

/// `None` for protobuf's zero value.
pub fn nonzero<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}
