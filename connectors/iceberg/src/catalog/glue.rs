//! The AWS Glue Data Catalog, with the operations that a sink needs.
//!
//! `iceberg-catalog-glue` has no release for this version of `iceberg`, and would bring `aws-sdk-glue` and a second TLS provider.

use std::sync::Arc;

use async_trait::async_trait;
use iceberg::io::{FileIO, FileIOBuilder};
use iceberg::spec::{TableMetadata, TableMetadataBuilder};
use iceberg::table::Table;
use iceberg::{
    Error, ErrorKind, MetadataLocation, NamespaceIdent, Result, TableCreation, TableIdent,
};
use serde_json::{Value, json};
use weir_connectors_support::aws::{Failure, Glue};

use super::error::{SYSTEM, unsupported};
use super::glue_table;
use super::options::GlueOptions;
use super::{Catalog, Request};
use crate::maintenance::DELETE_OLD_METADATA;
use crate::storage::Files;

const UPDATE: &str = "UpdateTable";
const NOT_FOUND: &str = "EntityNotFoundException";

#[derive(Debug)]
pub(super) struct GlueCatalog {
    glue: Glue,
    options: GlueOptions,
    files: FileIO,
}

pub(super) async fn connect(
    options: &GlueOptions,
    files: &Files,
) -> weir_dataflow::Result<GlueCatalog> {
    Ok(GlueCatalog {
        glue: Glue::new(&options.aws).await?,
        options: options.clone(),
        files: FileIOBuilder::new(Arc::new(files.clone())).build(),
    })
}

impl GlueCatalog {
    async fn call(&self, operation: &str, mut request: Value) -> Result<Value> {
        if let Some(id) = &self.options.id {
            request["CatalogId"] = json!(id);
        }
        // A repeated update would conflict with its own first attempt.
        let response = if operation == UPDATE {
            self.glue.call_at_most_once(operation, &request).await
        } else {
            self.glue.call(operation, &request).await
        };
        response.map_err(|failure| self.error(operation, failure))
    }

    fn error(&self, operation: &str, failure: Failure) -> Error {
        let kind = match (operation, failure.code.as_str()) {
            ("GetDatabase" | "CreateTable", NOT_FOUND) => ErrorKind::NamespaceNotFound,
            ("GetTable" | UPDATE, NOT_FOUND) => ErrorKind::TableNotFound,
            (UPDATE, "ConcurrentModificationException") => ErrorKind::CatalogCommitConflicts,
            _ => ErrorKind::Unexpected,
        };
        let context = format!("AWS Glue {operation} in {}", self.glue.region);
        Error::new(kind, "").with_source(failure.into_error(SYSTEM, &context))
    }

    async fn entry(&self, table: &TableIdent) -> Result<Value> {
        let request = json!({"DatabaseName": table.namespace.to_string(), "Name": table.name});
        Ok(self.call("GetTable", request).await?["Table"].clone())
    }

    async fn read(&self, table: &TableIdent, entry: &Value) -> Result<Table> {
        let Some(location) = glue_table::metadata_location(entry) else {
            let message =
                format!("the Glue table {table} is not an Iceberg table; use another name");
            return Err(Error::new(ErrorKind::DataInvalid, message));
        };
        let metadata = TableMetadata::read_from(&self.files, location).await?;
        super::table(table, self.files.clone(), metadata, location)
    }

    /// Writes the table's metadata file, and returns the request that makes it current.
    async fn stage(&self, table: &Table, previous: &Value) -> Result<Value> {
        let (name, metadata) = (table.identifier(), table.metadata());
        let location = table.metadata_location_result()?;
        let parsed: MetadataLocation = location.parse()?;
        metadata.write_to(&self.files, &parsed).await?;
        Ok(json!({
            "DatabaseName": name.namespace.to_string(),
            "TableInput": glue_table::input(&name.name, metadata, location, previous),
        }))
    }

    async fn default_location(&self, table: &TableIdent) -> Result<String> {
        let TableIdent { namespace, name } = table;
        let request = json!({"Name": namespace.to_string()});
        let response = self.call("GetDatabase", request).await?;
        let location = response["Database"]["LocationUri"].as_str();
        if let Some(location) = location.filter(|url| !url.is_empty()) {
            return Ok(format!("{}/{name}", location.trim_end_matches('/')));
        }
        let Some(warehouse) = &self.options.warehouse else {
            let message = format!(
                "the Glue database {namespace} has no location; set the option 'warehouse'"
            );
            return Err(Error::new(ErrorKind::DataInvalid, message));
        };
        Ok(format!("{warehouse}/{namespace}.db/{name}"))
    }

    /// Deletes the metadata files that a commit has dropped from the log, if the table asks for that.
    async fn delete_old_metadata(&self, before: &TableMetadata, after: &TableMetadata) {
        if !crate::is_true(after.properties().get(DELETE_OLD_METADATA)) {
            return;
        }
        for entry in before.metadata_log() {
            if !after.metadata_log().contains(entry)
                && let Err(error) = self.files.delete(&entry.metadata_file).await
            {
                tracing::warn!("{}", super::failure("cannot delete old metadata", &error));
            }
        }
    }
}

/// The next version of a table.
pub(crate) fn apply(request: Request, before: &Table) -> Result<Table> {
    for requirement in request.requirements {
        requirement.check(Some(before.metadata()))?;
    }
    let previous = before.metadata_location_result()?;
    let metadata = before.metadata().clone();
    let mut builder = metadata.into_builder(Some(previous.to_owned()));
    for update in request.updates {
        builder = update.apply(builder)?;
    }
    let metadata = builder.build()?.metadata;
    let location = match previous.parse::<MetadataLocation>() {
        Ok(previous) => previous
            .with_next_version()
            .try_with_new_metadata(&metadata)?,
        // Another catalog has named the file, as in `v3.metadata.json`.
        Err(_) => MetadataLocation::try_new_with_metadata(&metadata)?,
    };
    let files = before.file_io().clone();
    super::table(before.identifier(), files, metadata, &location.to_string())
}

#[async_trait]
impl Catalog for GlueCatalog {
    async fn create_namespace(&self, namespace: &NamespaceIdent) -> Result<()> {
        let request = json!({"DatabaseInput": {"Name": namespace.to_string()}});
        self.call("CreateDatabase", request).await.map(drop)
    }

    async fn create(&self, name: &TableIdent, mut creation: TableCreation) -> Result<Table> {
        if creation.location.is_none() {
            creation.location = Some(self.default_location(name).await?);
        }
        // A REST server takes the version from this property, but metadata must not contain it.
        creation.properties.remove("format-version");
        let builder = TableMetadataBuilder::from_table_creation(creation)?;
        let metadata = builder.build()?.metadata;
        let location = MetadataLocation::try_new_with_metadata(&metadata)?;
        let table = super::table(name, self.files.clone(), metadata, &location.to_string())?;
        let request = self.stage(&table, &Value::Null).await?;
        self.call("CreateTable", request).await?;
        Ok(table)
    }

    async fn load(&self, name: &TableIdent) -> Result<Table> {
        let entry = self.entry(name).await?;
        self.read(name, &entry).await
    }

    async fn update(&self, base: &Table, request: Request) -> Result<()> {
        let entry = self.entry(base.identifier()).await?;
        // Without it, the update would overwrite a concurrent commit.
        let Some(version) = entry["VersionId"].as_str() else {
            return unsupported("a Glue table without a VersionId");
        };
        // No requirement can say that a snapshot has no new tag.
        if glue_table::metadata_location(&entry) != base.metadata_location() {
            let kind = ErrorKind::CatalogCommitConflicts;
            return Err(Error::new(kind, "the table has changed"));
        }
        let before = self.read(base.identifier(), &entry).await?;
        let after = apply(request, &before)?;
        let mut request = self.stage(&after, &entry).await?;
        request["VersionId"] = json!(version);
        request["SkipArchive"] = json!(self.options.skips_archive);
        self.call(UPDATE, request).await?;
        self.delete_old_metadata(before.metadata(), after.metadata())
            .await;
        Ok(())
    }
}
