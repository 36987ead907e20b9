//! The configuration structures of AWS's service model.
//!
//! An update has the members of the structure that it changes, under other names. One type with
//! aliases reads both, and a creation is an update of the defaults.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::constraint::{Arn, Blob, Bounded, Id, List, Text};
use super::error::{Error, Exception};

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Configuration {
    #[serde(alias = "ApplicationCodeConfigurationUpdate")]
    pub application_code_configuration: Option<CodeConfiguration>,
    #[serde(alias = "FlinkApplicationConfigurationUpdate")]
    pub flink_application_configuration: Option<FlinkConfiguration>,
    #[serde(alias = "EnvironmentPropertyUpdates")]
    pub environment_properties: Option<Properties>,
    #[serde(alias = "ApplicationSnapshotConfigurationUpdate")]
    pub application_snapshot_configuration: Option<SnapshotConfiguration>,
    #[serde(alias = "ApplicationSystemRollbackConfigurationUpdate")]
    pub application_system_rollback_configuration: Option<RollbackConfiguration>,
    #[serde(alias = "ApplicationEncryptionConfigurationUpdate")]
    pub application_encryption_configuration: Option<Encryption>,
    pub vpc_configurations: Option<Vec<Vpc>>,
    pub vpc_configuration_updates: Option<Vec<VpcUpdate>>,
    #[serde(alias = "SqlApplicationConfigurationUpdate")]
    pub sql_application_configuration: Option<IgnoredAny>,
    #[serde(alias = "ZeppelinApplicationConfigurationUpdate")]
    pub zeppelin_application_configuration: Option<IgnoredAny>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CodeConfiguration {
    #[serde(alias = "CodeContentTypeUpdate")]
    pub code_content_type: Option<ContentType>,
    #[serde(alias = "CodeContentUpdate")]
    pub code_content: Option<CodeContent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum ContentType {
    Plaintext,
    Zipfile,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CodeContent {
    #[serde(alias = "TextContentUpdate")]
    pub text_content: Option<Text<0, 102_400>>,
    #[serde(alias = "ZipFileContentUpdate")]
    pub zip_file_content: Option<Blob>,
    #[serde(alias = "S3ContentLocationUpdate")]
    pub s3_content_location: Option<S3Location>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct S3Location {
    #[serde(rename = "BucketARN", alias = "BucketARNUpdate")]
    pub bucket_arn: Option<Arn>,
    #[serde(alias = "FileKeyUpdate")]
    pub file_key: Option<Text<1, 1024>>,
    #[serde(alias = "ObjectVersionUpdate")]
    pub object_version: Option<Text<0, 1024>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FlinkConfiguration {
    #[serde(alias = "CheckpointConfigurationUpdate")]
    pub checkpoint_configuration: Option<Checkpoints>,
    #[serde(alias = "MonitoringConfigurationUpdate")]
    pub monitoring_configuration: Option<Monitoring>,
    #[serde(alias = "ParallelismConfigurationUpdate")]
    pub parallelism_configuration: Option<Parallelism>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum ConfigurationType {
    #[default]
    Default,
    Custom,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Checkpoints {
    #[serde(alias = "ConfigurationTypeUpdate")]
    pub configuration_type: Option<ConfigurationType>,
    #[serde(alias = "CheckpointingEnabledUpdate")]
    pub checkpointing_enabled: Option<bool>,
    #[serde(alias = "CheckpointIntervalUpdate")]
    pub checkpoint_interval: Option<Bounded<1>>,
    #[serde(alias = "MinPauseBetweenCheckpointsUpdate")]
    pub min_pause_between_checkpoints: Option<Bounded<0>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Monitoring {
    #[serde(alias = "ConfigurationTypeUpdate")]
    pub configuration_type: Option<ConfigurationType>,
    #[serde(alias = "MetricsLevelUpdate")]
    pub metrics_level: Option<MetricsLevel>,
    #[serde(alias = "LogLevelUpdate")]
    pub log_level: Option<LogLevel>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum MetricsLevel {
    #[default]
    Application,
    Task,
    Operator,
    Parallelism,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum LogLevel {
    #[default]
    Info,
    Warn,
    Error,
    Debug,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Parallelism {
    #[serde(alias = "ConfigurationTypeUpdate")]
    pub configuration_type: Option<ConfigurationType>,
    #[serde(alias = "ParallelismUpdate")]
    pub parallelism: Option<Bounded<1, 2_147_483_647>>,
    #[serde(rename = "ParallelismPerKPU", alias = "ParallelismPerKPUUpdate")]
    pub parallelism_per_kpu: Option<Bounded<1, 8>>,
    #[serde(alias = "AutoScalingEnabledUpdate")]
    pub auto_scaling_enabled: Option<bool>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Properties {
    pub property_groups: List<PropertyGroup, 0, 50>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PropertyGroup {
    pub property_group_id: Id,
    pub property_map: BTreeMap<Text<1, 2048>, Text<1, 2048>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SnapshotConfiguration {
    #[serde(alias = "SnapshotsEnabledUpdate")]
    pub snapshots_enabled: bool,
    #[serde(alias = "SnapshotModeUpdate")]
    pub snapshot_mode: Option<SnapshotMode>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SnapshotMode {
    ApplicationSnapshotsLegacy,
    EnhancedSnapshots,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RollbackConfiguration {
    #[serde(alias = "RollbackEnabledUpdate")]
    pub rollback_enabled: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Encryption {
    #[serde(alias = "KeyTypeUpdate")]
    pub key_type: KeyType,
    #[serde(alias = "KeyIdUpdate")]
    pub key_id: Option<Text<1, 2048>>,
}

impl Encryption {
    /// Refuses a key that Weir would not use. `AWS_OWNED_KEY` is the same as no setting.
    pub fn check(given: Option<&Self>, member: &str) -> Result<(), Error> {
        if given.is_some_and(|encryption| encryption.key_type == KeyType::CustomerManagedKey) {
            return Err(Exception::UnsupportedOperation.with(format!(
                "{member}: CUSTOMER_MANAGED_KEY is not supported; remove it, and give the key to the bucket's \
                 default encryption or to Weir's s3.encryption_key"
            )));
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum KeyType {
    AwsOwnedKey,
    CustomerManagedKey,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Vpc {
    pub subnet_ids: List<String, 1, 16>,
    pub security_group_ids: List<String, 1, 5>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct VpcUpdate {
    pub vpc_configuration_id: Id,
    pub subnet_id_updates: Option<List<String, 1, 16>>,
    pub security_group_id_updates: Option<List<String, 1, 5>>,
}

#[derive(Debug, Deserialize)]
pub struct LoggingOption {
    #[serde(rename = "LogStreamARN")]
    pub log_stream_arn: Arn,
}

#[derive(Debug, Deserialize)]
pub struct LoggingOptionUpdate {
    #[serde(rename = "CloudWatchLoggingOptionId")]
    pub id: Id,
    #[serde(rename = "LogStreamARNUpdate")]
    pub log_stream_arn: Option<Arn>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    Streaming,
    Interactive,
}
