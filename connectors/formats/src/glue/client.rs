//! Looks up and registers schema versions in the AWS Glue Schema Registry.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use uuid::Uuid;
use weir_connectors_api::retry::Retry;
use weir_connectors_support::aws::{AwsOptions, Glue};
use weir_dataflow::{Error, Result};

use crate::schema_registry::{Registered, SYSTEM, SchemaId, Wire};

/// Glue checks the compatibility of a new version asynchronously.
const PENDING_RETRY: Retry = Retry::CALLS.timeout(Duration::from_secs(60));
const NOT_FOUND: &str = "EntityNotFoundException";
const ALREADY_EXISTS: &str = "AlreadyExistsException";

#[derive(Debug)]
pub(crate) struct GlueClient {
    pub(super) aws: AwsOptions,
    pub(super) glue: OnceCell<Glue>,
    pub(super) registry_name: String,
    pub(super) schema_name: String,
    pub(super) auto_registers: bool,
    /// Whether a sink writes with the latest version instead of the table's schema.
    pub(super) uses_latest: bool,
    /// The mode of a schema that is created.
    pub(super) compatibility: &'static str,
    pub(super) compresses: bool,
}

/// The fields that are needed from the responses of all operations.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    schema_version_id: String,
    schema_definition: Option<String>,
    data_format: Option<String>,
    #[serde(alias = "SchemaVersionStatus")]
    status: Option<String>,
}

impl GlueClient {
    pub(crate) fn wire(&self) -> Wire {
        Wire::Glue {
            compresses: self.compresses,
        }
    }

    /// The definition of a schema version.
    pub(crate) async fn schema(&self, id: SchemaId) -> Result<String> {
        let id = Uuid::from_u128(id).to_string();
        let subject = format!("schema version {id}");
        let request = json!({"SchemaVersionId": id});
        let found = self.call("GetSchemaVersion", &subject, &request, Some(NOT_FOUND));
        if let Some(version) = found.await? {
            return version.into_avro();
        }
        let region = &self.connection().await?.region;
        Err(Error::Data(format!(
            "{SYSTEM}: {subject} was not found in AWS Glue in {region}; check 'avro-glue.aws.region'"
        )))
    }

    /// Finds or registers the version to write with. Glue sinks have only one candidate.
    pub(crate) async fn register(&self, candidates: &[String]) -> Result<Registered> {
        let (id, schema) = match (self.latest().await?, candidates.first()) {
            (Some(latest), _) => (self.available(&latest).await?, latest.into_avro()?),
            (None, Some(schema)) => (
                self.available(&self.find_or_add(schema).await?).await?,
                schema.clone(),
            ),
            (None, None) => return Err(Error::internal("no schema to register")),
        };
        Ok(Registered { id, schema })
    }

    async fn latest(&self) -> Result<Option<Version>> {
        if !self.uses_latest {
            return Ok(None);
        }
        let request =
            json!({"SchemaId": self.schema_id(), "SchemaVersionNumber": {"LatestVersion": true}});
        let subject = self.subject();
        self.call("GetSchemaVersion", &subject, &request, Some(NOT_FOUND))
            .await
    }

    async fn find_or_add(&self, definition: &str) -> Result<Version> {
        let subject = self.subject();
        let version = json!({"SchemaId": self.schema_id(), "SchemaDefinition": definition});
        let found = self.call("GetSchemaByDefinition", &subject, &version, Some(NOT_FOUND));
        if let Some(found) = found.await? {
            return Ok(found);
        }
        if !self.auto_registers {
            return Err(Error::Config(format!(
                "{SYSTEM}: AWS Glue has no {subject} with a version that matches the table; set \
                 'avro-glue.schema.autoRegistration' or 'avro-glue.schema.fetchFromRegistry' to \
                 'true', or register this definition: {definition}"
            )));
        }
        let added = self.call("RegisterSchemaVersion", &subject, &version, Some(NOT_FOUND));
        if let Some(added) = added.await? {
            return Ok(added);
        }
        let schema = json!({
            "RegistryId": {"RegistryName": self.registry_name},
            "SchemaName": self.schema_name,
            "DataFormat": "AVRO",
            "Compatibility": self.compatibility,
            "SchemaDefinition": definition,
        });
        let created = self.call("CreateSchema", &subject, &schema, Some(ALREADY_EXISTS));
        match created.await? {
            Some(created) => Ok(created),
            // Another subtask has created the schema in the meantime.
            None => {
                self.required("RegisterSchemaVersion", &subject, &version)
                    .await
            }
        }
    }

    /// Waits for the compatibility check of a version, and returns its ID.
    async fn available(&self, version: &Version) -> Result<SchemaId> {
        let id = &version.schema_version_id;
        let mut status = version.status.clone();
        let mut delays = PENDING_RETRY.backoff();
        while status.as_deref() == Some("PENDING") {
            let delay = delays.next().ok_or_else(|| {
                let subject = self.subject();
                let message = format!("AWS Glue is still checking version {id} of {subject}");
                Error::external(SYSTEM, message)
            })?;
            tokio::time::sleep(delay).await;
            let (subject, request) = (
                format!("schema version {id}"),
                json!({"SchemaVersionId": id}),
            );
            let version = self.required("GetSchemaVersion", &subject, &request);
            status = version.await?.status;
        }
        match status.as_deref() {
            None | Some("AVAILABLE") => {
                Ok(Uuid::try_parse(id).map_err(invalid_response)?.as_u128())
            }
            Some("FAILURE") => Err(Error::Data(format!(
                "{SYSTEM}: the table's schema is incompatible with {} in AWS Glue: version {id} has \
                 status FAILURE; change the table or the schema's compatibility mode",
                self.subject()
            ))),
            Some(status) => Err(Error::Config(format!(
                "{SYSTEM}: version {id} of {} in AWS Glue has status {status}",
                self.subject()
            ))),
        }
    }

    async fn required(&self, operation: &str, subject: &str, request: &Value) -> Result<Version> {
        let version = self.call(operation, subject, request, None).await?;
        version.ok_or_else(|| Error::Internal(format!("{operation} returned no version")))
    }

    /// Returns `None` if the call fails with the error code `expected`.
    async fn call(
        &self,
        operation: &str,
        subject: &str,
        request: &Value,
        expected: Option<&str>,
    ) -> Result<Option<Version>> {
        let connection = self.connection().await?;
        match connection.call(operation, request).await {
            Ok(response) => serde_json::from_value(response)
                .map(Some)
                .map_err(invalid_response),
            Err(failure) if Some(failure.code.as_str()) == expected => Ok(None),
            Err(failure) => {
                let region = &connection.region;
                let context = format!("AWS Glue {operation} for {subject} in {region}");
                let error = failure.into_error(SYSTEM, &context);
                Err(super::with_prefix(error, "avro-glue."))
            }
        }
    }

    async fn connection(&self) -> Result<&Glue> {
        let glue = self.glue.get_or_try_init(|| Glue::new(&self.aws)).await;
        glue.map_err(|error| super::with_prefix(error, "avro-glue."))
    }

    fn schema_id(&self) -> Value {
        json!({"RegistryName": self.registry_name, "SchemaName": self.schema_name})
    }

    fn subject(&self) -> String {
        format!(
            "schema '{}' of registry '{}'",
            self.schema_name, self.registry_name
        )
    }
}

impl Version {
    fn into_avro(self) -> Result<String> {
        if let Some(format) = self.data_format.filter(|format| format != "AVRO") {
            return Err(Error::Data(format!(
                "{SYSTEM}: schema version {} has the data format {format}, but only AVRO is supported",
                self.schema_version_id
            )));
        }
        self.schema_definition
            .ok_or_else(|| invalid_response("missing field `SchemaDefinition`"))
    }
}

fn invalid_response(reason: impl std::fmt::Display) -> Error {
    Error::external(SYSTEM, format!("invalid response from AWS Glue: {reason}"))
}
