//! `FlinkApplicationConfiguration`: checkpoints, parallelism and monitoring.

use serde_json::{Value, json};
use weir_common::settings::{CHECKPOINT_INTERVAL, CHECKPOINT_MIN_PAUSE, PARALLELISM};
use weir_common::units::parse_duration_ms;
use weir_proto::v1;

use super::Definition;
use super::stored::StoredMonitoring;
use crate::msf::error::{Error, Exception};
use crate::msf::model::{
    Checkpoints, ConfigurationType, FlinkConfiguration, LogLevel, Monitoring, Parallelism,
};

const DEFAULT_CHECKPOINTS: v1::CheckpointsSpec = v1::CheckpointsSpec {
    enabled: Some(true),
    interval_ms: 60_000,
    min_pause_ms: Some(5000),
};
/// AWS's default quota for one application.
const KPUS_MAX: u32 = 64;

impl Definition {
    pub(super) fn set_flink(&mut self, given: FlinkConfiguration) -> Result<(), Error> {
        if let Some(checkpoints) = &given.checkpoint_configuration {
            self.set_checkpoints(checkpoints)?;
        }
        if let Some(parallelism) = &given.parallelism_configuration {
            self.set_parallelism(parallelism)?;
        }
        match &given.monitoring_configuration {
            Some(monitoring) => self.set_monitoring(monitoring),
            None => Ok(()),
        }
    }

    fn checkpoint_type(&self) -> ConfigurationType {
        match self.spec.checkpoints == Some(DEFAULT_CHECKPOINTS) {
            true => self.stored.checkpoint_type,
            false => ConfigurationType::Custom,
        }
    }

    pub(super) fn reset_checkpoints(&mut self) {
        self.stored.checkpoint_type = ConfigurationType::Default;
        self.spec.checkpoints = Some(DEFAULT_CHECKPOINTS);
        self.spec.settings.remove(CHECKPOINT_INTERVAL.key);
        self.spec.settings.remove(CHECKPOINT_MIN_PAUSE.key);
    }

    fn set_checkpoints(&mut self, given: &Checkpoints) -> Result<(), Error> {
        let (interval, pause) = (
            given.checkpoint_interval,
            given.min_pause_between_checkpoints,
        );
        let has_values =
            given.checkpointing_enabled.is_some() || interval.is_some() || pause.is_some();
        let types = (given.configuration_type, self.checkpoint_type());
        if is_default("CheckpointConfiguration", types, has_values)? {
            self.reset_checkpoints();
            return Ok(());
        }
        self.stored.checkpoint_type = ConfigurationType::Custom;
        let checkpoints = self.spec.checkpoints.get_or_insert_default();
        checkpoints.enabled = given.checkpointing_enabled.or(checkpoints.enabled);
        if let Some(interval) = interval {
            checkpoints.interval_ms = interval.0;
            self.spec.settings.remove(CHECKPOINT_INTERVAL.key);
        }
        if let Some(pause) = pause {
            checkpoints.min_pause_ms = Some(pause.0);
            self.spec.settings.remove(CHECKPOINT_MIN_PAUSE.key);
        }
        Ok(())
    }

    fn parallelism(&self) -> u32 {
        match self.spec.parallelism {
            0 => self.base.parallelism.max(1),
            parallelism => parallelism,
        }
    }

    /// For an application from another client, the lowest value that allows its parallelism.
    fn parallelism_per_kpu(&self) -> u32 {
        let needed = self.parallelism().div_ceil(KPUS_MAX);
        self.stored.parallelism_per_kpu.unwrap_or(needed)
    }

    fn scales_automatically(&self) -> bool {
        self.spec.autoscaling.is_some_and(|it| it.enabled)
    }

    fn parallelism_type(&self) -> ConfigurationType {
        let has_one_kpu = self.parallelism() == 1 && self.stored.parallelism_per_kpu == Some(1);
        match has_one_kpu && self.scales_automatically() {
            true => self.stored.parallelism_type,
            false => ConfigurationType::Custom,
        }
    }

    pub(super) fn reset_parallelism(&mut self) {
        self.stored.parallelism_type = ConfigurationType::Default;
        self.stored.parallelism_per_kpu = Some(1);
        self.scale(1, true);
    }

    fn set_parallelism(&mut self, given: &Parallelism) -> Result<(), Error> {
        let parallelism = given.parallelism.map(|it| it.0 as u32);
        let per_kpu = given.parallelism_per_kpu.map(|it| it.0 as u32);
        let has_values = parallelism.or(per_kpu).is_some() || given.auto_scaling_enabled.is_some();
        let types = (given.configuration_type, self.parallelism_type());
        if is_default("ParallelismConfiguration", types, has_values)? {
            self.reset_parallelism();
            return Ok(());
        }
        let parallelism = parallelism.unwrap_or(self.parallelism());
        let per_kpu = per_kpu.unwrap_or(self.parallelism_per_kpu());
        if parallelism.div_ceil(KPUS_MAX) > per_kpu {
            return Err(Exception::LimitExceeded.with(format!(
                "Parallelism: {parallelism} needs more than {KPUS_MAX} KPUs at a ParallelismPerKPU \
                 of {per_kpu}; raise ParallelismPerKPU"
            )));
        }
        self.stored.parallelism_type = ConfigurationType::Custom;
        self.stored.parallelism_per_kpu = Some(per_kpu);
        let automatically = given
            .auto_scaling_enabled
            .unwrap_or(self.scales_automatically());
        self.scale(parallelism, automatically);
        Ok(())
    }

    /// As in MSF, the autoscaler does not go below the configured parallelism.
    fn scale(&mut self, parallelism: u32, automatically: bool) {
        let derived_max = autoscaling_max(self.parallelism());
        self.spec.parallelism = parallelism;
        self.spec.settings.remove(PARALLELISM.key);
        let autoscaling = self.spec.autoscaling.get_or_insert_default();
        autoscaling.enabled = automatically;
        autoscaling.min = parallelism;
        // A maximum from an application file stays, if it can.
        if autoscaling.max == derived_max || autoscaling.max < parallelism {
            autoscaling.max = autoscaling_max(parallelism);
        }
    }

    fn set_monitoring(&mut self, given: &Monitoring) -> Result<(), Error> {
        let current = self.monitoring();
        let has_values = given.log_level.is_some() || given.metrics_level.is_some();
        let types = (given.configuration_type, current.configuration_type);
        self.stored.monitoring = match is_default("MonitoringConfiguration", types, has_values)? {
            true => StoredMonitoring::default(),
            false => StoredMonitoring {
                configuration_type: ConfigurationType::Custom,
                metrics_level: given.metrics_level.unwrap_or(current.metrics_level),
                log_level: given.log_level.unwrap_or(current.log_level),
            },
        };
        let level = match self.stored.monitoring.log_level {
            LogLevel::Info => "",
            LogLevel::Debug => "DEBUG",
            LogLevel::Warn => "WARN",
            LogLevel::Error => "ERROR",
        };
        level.clone_into(&mut self.spec.log_level);
        Ok(())
    }

    /// Earlier releases stored the level without putting it into the spec.
    fn monitoring(&self) -> StoredMonitoring {
        let stored = self.stored.monitoring.clone();
        match serde_json::from_value(json!(self.spec.log_level.trim().to_uppercase())) {
            Ok(log_level) => StoredMonitoring {
                configuration_type: ConfigurationType::Custom,
                log_level,
                ..stored
            },
            Err(_) => stored,
        }
    }

    /// Omits the durations that the spec leaves to the code or the cluster.
    pub(super) fn describe_flink(&self, current_parallelism: Option<u32>) -> Value {
        let checkpoints = self.spec.checkpoints.unwrap_or_default();
        let setting = |key: &str| parse_duration_ms(self.spec.settings.get(key)?).ok();
        let interval = Some(checkpoints.interval_ms).filter(|it| *it > 0);
        json!({
            "CheckpointConfigurationDescription": {
                "ConfigurationType": self.checkpoint_type(),
                "CheckpointingEnabled": checkpoints.enabled.unwrap_or(true),
                "CheckpointInterval": interval.or_else(|| setting(CHECKPOINT_INTERVAL.key)),
                "MinPauseBetweenCheckpoints":
                    checkpoints.min_pause_ms.or_else(|| setting(CHECKPOINT_MIN_PAUSE.key)),
            },
            "MonitoringConfigurationDescription": self.monitoring(),
            "ParallelismConfigurationDescription": {
                "ConfigurationType": self.parallelism_type(),
                "Parallelism": self.parallelism(),
                "ParallelismPerKPU": self.parallelism_per_kpu(),
                "CurrentParallelism": current_parallelism.unwrap_or(self.parallelism()),
                "AutoScalingEnabled": self.scales_automatically(),
            },
        })
    }
}

/// Values beside an explicit `DEFAULT` are ignored. Without a type, they would be lost unnoticed.
fn is_default(
    structure: &str,
    (given, current): (Option<ConfigurationType>, ConfigurationType),
    has_values: bool,
) -> Result<bool, Error> {
    match (given, current) {
        (None, ConfigurationType::Default) if has_values => Err(Error::invalid(format!(
            "{structure}: set the configuration type to CUSTOM to change its values"
        ))),
        _ => Ok(given.unwrap_or(current) == ConfigurationType::Default),
    }
}

/// Four times the parallelism. 0 stands for Weir's default, which is 16 or the parallelism.
fn autoscaling_max(parallelism: u32) -> u32 {
    // State has at least this many key groups, unless the code sets fewer.
    const KEY_GROUPS: u32 = 128;
    match parallelism {
        5..KEY_GROUPS => (4 * parallelism).min(KEY_GROUPS),
        _ => 0,
    }
}
