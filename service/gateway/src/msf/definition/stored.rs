//! The settings that Weir has no field for. They are kept as JSON in a version's annotations, so
//! this format is permanent.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Runtime;
use crate::msf::arn::ArnPrefix;
use crate::msf::constraint::Arn;
use crate::msf::model::{ConfigurationType, ContentType, Encryption, LogLevel, MetricsLevel};

type Annotations = BTreeMap<String, String>;

const SETTINGS_KEY: &str = "msf";
/// The job manager copies annotations with this prefix to the version's snapshots.
const SHARED_KEY: &str = "snapshot.msf";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Stored {
    pub role: Option<Arn>,
    /// Of the latest request. The kind of the stored code takes precedence.
    pub content_type: Option<ContentType>,
    pub bucket_arn: Option<Arn>,
    pub checkpoint_type: ConfigurationType,
    pub parallelism_type: ConfigurationType,
    pub parallelism_per_kpu: Option<u32>,
    pub monitoring: StoredMonitoring,
    pub logging_options: Vec<StoredLoggingOption>,
    pub vpcs: Vec<StoredVpc>,
}

/// What a version has in common with its snapshots.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Shared {
    pub arn_prefix: Option<ArnPrefix>,
    pub runtime: Option<Runtime>,
    pub encryption: Option<Encryption>,
}

// The next three have the members of their descriptions.

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct StoredMonitoring {
    pub configuration_type: ConfigurationType,
    pub metrics_level: MetricsLevel,
    pub log_level: LogLevel,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredLoggingOption {
    #[serde(rename = "CloudWatchLoggingOptionId")]
    pub id: String,
    #[serde(rename = "LogStreamARN")]
    pub log_stream_arn: Arn,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct StoredVpc {
    #[serde(rename = "VpcConfigurationId")]
    pub id: String,
    pub vpc_id: String,
    pub subnet_ids: Vec<String>,
    pub security_group_ids: Vec<String>,
}

impl Stored {
    pub fn read(annotations: &Annotations) -> Self {
        read(annotations, SETTINGS_KEY)
    }

    pub fn write(&self, annotations: &mut Annotations) {
        annotations.insert(SETTINGS_KEY.to_owned(), json!(self).to_string());
    }
}

impl Shared {
    pub fn read(annotations: &Annotations) -> Self {
        read(annotations, SHARED_KEY)
    }

    pub fn write(&self, annotations: &mut Annotations) {
        annotations.insert(SHARED_KEY.to_owned(), json!(self).to_string());
    }
}

/// Any gRPC client can write an annotation, so an unreadable one counts as absent.
fn read<T: DeserializeOwned + Default>(annotations: &Annotations, key: &str) -> T {
    let parsed = annotations
        .get(key)
        .and_then(|it| serde_json::from_str(it).ok());
    parsed.unwrap_or_default()
}
