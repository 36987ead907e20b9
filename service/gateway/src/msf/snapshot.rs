//! Describes snapshots. MSF's enhanced snapshots are Weir's standalone ones.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use weir_proto::v1;
use weir_proto::v1::application_snapshot::{Status, Trigger};
use weir_proto::v1::snapshot_operation::Kind;

use super::arn::{ArnPrefix, split_s3_url};
use super::definition::Shared;
use super::history::{OperationStatus, end_time, error_info};
use super::wire::{creation_time, time};

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SnapshotStatus {
    Creating,
    Ready,
    Deleting,
    Failed,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Initiator {
    User,
    System,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum SnapshotOperation {
    #[serde(rename = "CreateSnapshot")]
    Create,
    #[serde(rename = "SystemCreateSnapshot")]
    SystemCreate,
    #[serde(rename = "ImportSnapshot")]
    Import,
    #[serde(rename = "ExportSnapshot")]
    Export,
    #[serde(rename = "DeleteSnapshot")]
    Delete,
}

fn status(snapshot: &v1::ApplicationSnapshot) -> SnapshotStatus {
    match snapshot.status() {
        Status::Unspecified | Status::Creating => SnapshotStatus::Creating,
        Status::Ready => SnapshotStatus::Ready,
        Status::Deleting => SnapshotStatus::Deleting,
        Status::Failed => SnapshotStatus::Failed,
    }
}

/// `SnapshotDetails` of an application snapshot.
pub fn details(snapshot: &v1::ApplicationSnapshot) -> Value {
    let shared = Shared::read(&snapshot.annotations);
    json!({
        "SnapshotName": snapshot.name,
        "SnapshotStatus": status(snapshot),
        "ApplicationVersionId": snapshot.version,
        "SnapshotCreationTimestamp": creation_time(snapshot.created_ms),
        "RuntimeEnvironment": shared.runtime,
        "ApplicationEncryptionConfigurationDescription": shared.encryption,
    })
}

pub struct Enhanced {
    pub snapshot: v1::ApplicationSnapshot,
    /// The application that took it, which may be gone.
    pub application: String,
    has_flink_state: bool,
    application_created_ms: i64,
    shared: Shared,
    arn_prefix: ArnPrefix,
}

impl Enhanced {
    /// `region` applies if this API has never changed the snapshot's application.
    pub fn of(listed: v1::StandaloneSnapshot, region: Option<&str>) -> Self {
        let snapshot = listed.snapshot.unwrap_or_default();
        let shared = Shared::read(&snapshot.annotations);
        Self {
            arn_prefix: (shared.arn_prefix.clone()).unwrap_or_else(|| ArnPrefix::new(region, None)),
            application: listed.application,
            has_flink_state: listed.has_flink_state,
            application_created_ms: listed.application_created_ms,
            snapshot,
            shared,
        }
    }

    pub fn arn(&self) -> String {
        self.arn_prefix.snapshot(&self.snapshot.name)
    }

    pub fn status(&self) -> SnapshotStatus {
        status(&self.snapshot)
    }

    pub fn initiator(&self) -> Initiator {
        match self.snapshot.trigger() {
            Trigger::User => Initiator::User,
            _ => Initiator::System,
        }
    }

    pub fn initiator_operation(&self) -> SnapshotOperation {
        match self.initiator() {
            _ if self.import_source().is_some() => SnapshotOperation::Import,
            Initiator::User => SnapshotOperation::Create,
            Initiator::System => SnapshotOperation::SystemCreate,
        }
    }

    fn import_source(&self) -> Option<&str> {
        let creation = self.snapshot.operations.first()?;
        Some(creation.source.as_str()).filter(|source| !source.is_empty())
    }

    /// `None` for an imported snapshot.
    pub fn source_application(&self) -> Option<&str> {
        self.import_source().is_none().then_some(&self.application)
    }

    /// `S3PrefixLocation`
    fn source_location(&self) -> Option<Value> {
        let (bucket, prefix) = split_s3_url(self.import_source()?)?;
        Some(json!({"BucketARN": self.arn_prefix.bucket(bucket), "KeyPrefix": prefix}))
    }

    pub fn operation_name(&self, operation: &v1::SnapshotOperation) -> SnapshotOperation {
        match operation.kind() {
            Kind::Unspecified | Kind::Create => self.initiator_operation(),
            Kind::Export => SnapshotOperation::Export,
            Kind::Delete => SnapshotOperation::Delete,
        }
    }

    /// The response of CreateSnapshot or DeleteSnapshot.
    pub fn accepted(&self, kind: Kind) -> Value {
        let operation = self
            .snapshot
            .operations
            .iter()
            .rfind(|it| it.kind() == kind);
        json!({
            "SnapshotArn": self.arn(),
            "SnapshotStatus": self.status(),
            "SnapshotOperationId": operation.map(|it| &it.id),
            "SnapshotOperationStatus": operation.map(|it| OperationStatus::from(it.status())),
        })
    }

    fn common(&self) -> Value {
        json!({
            "SnapshotName": self.snapshot.name,
            "SnapshotArn": self.arn(),
            "SnapshotStatus": self.status(),
            "SnapshotCreationTimestamp": creation_time(self.snapshot.created_ms),
            "SnapshotInitiator": self.initiator(),
            "SnapshotInitiatorOperation": self.initiator_operation(),
            // What an export writes. The service model has no value for the state of native SQL.
            "SnapshotFormat": if self.has_flink_state { "CANONICAL" } else { "WEIR" },
        })
    }

    /// `SnapshotInfo`
    pub fn info(&self) -> Value {
        let mut info = self.common();
        info["SourceApplicationName"] = json!(self.source_application());
        info
    }

    /// `SnapshotInfoDetails`
    pub fn details(&self) -> Value {
        let (mut details, snapshot) = (self.common(), &self.snapshot);
        details["SnapshotDescription"] =
            json!(Some(&snapshot.description).filter(|it| !it.is_empty()));
        details["RuntimeEnvironment"] = json!(self.shared.runtime);
        details["SnapshotSizeInBytes"] = json!(match self.status() {
            SnapshotStatus::Ready | SnapshotStatus::Deleting => snapshot.state_bytes,
            SnapshotStatus::Creating | SnapshotStatus::Failed => 0,
        });
        details["SnapshotEncryptionConfigurationDescription"] = json!(self.shared.encryption);
        details["SnapshotSourceDescription"] = match self.source_application() {
            Some(application) => json!({"SourceApplicationDescription": {
                "ApplicationName": application,
                "ApplicationCreationTimestamp": creation_time(self.application_created_ms),
                "ApplicationVersionId": snapshot.version,
            }}),
            None => json!({"S3PrefixLocation": self.source_location()}),
        };
        details
    }

    /// `SnapshotOperationInfo`
    pub fn operation_info(&self, operation: &v1::SnapshotOperation) -> Value {
        json!({
            "SnapshotOperationId": operation.id,
            "SnapshotOperation": self.operation_name(operation),
            "SnapshotOperationStatus": OperationStatus::from(operation.status()),
            "StartTime": time(operation.started_ms),
            "EndTime": end_time(operation.ended_ms),
        })
    }

    /// `SnapshotOperationInfoDetails`
    pub fn operation_details(&self, operation: &v1::SnapshotOperation) -> Value {
        let mut details = self.operation_info(operation);
        details["SnapshotArn"] = json!(self.arn());
        details["SnapshotDestinationLocationDescription"] = json!(self.destination(operation));
        details["SnapshotOperationFailureDetails"] = json!(error_info(&operation.error));
        if let Some(location) = self
            .source_location()
            .filter(|_| !operation.source.is_empty())
        {
            details["SnapshotSourceLocationDescription"] =
                json!({"LocationType": "S3", "S3PrefixLocation": location});
        }
        if operation.application_operation > 0 {
            details["ApplicationOperationDescription"] = json!({
                "ApplicationName": self.application,
                "ApplicationOperationId": operation.application_operation.to_string(),
            });
        }
        details
    }

    fn destination(&self, export: &v1::SnapshotOperation) -> Option<Value> {
        let (bucket, exported) = split_s3_url(&export.path)?;
        let has_succeeded = OperationStatus::from(export.status()) == OperationStatus::Successful;
        Some(json!({"LocationType": "S3", "S3PrefixLocation": {
            "BucketARN": self.arn_prefix.bucket(bucket),
            "KeyPrefix": exported.rsplit_once('/').map_or("/", |(prefix, _)| prefix),
            "ExportedPrefix": has_succeeded.then_some(exported),
        }}))
    }
}

/// `SnapshotOperationInfoDetails` if the ID is that of a deletion, which has succeeded once its
/// snapshot is gone.
pub fn finished_deletion(name: &str, id: &str, prefix: &ArnPrefix) -> Option<Value> {
    id.starts_with("delete-").then(|| {
        json!({
            "SnapshotOperationId": id,
            "SnapshotOperation": SnapshotOperation::Delete,
            "SnapshotOperationStatus": OperationStatus::Successful,
            "SnapshotArn": prefix.snapshot(name),
        })
    })
}
