//! How a manifest describes files: the partition spec, and a schema that gives its fields their types.

use std::collections::HashMap;
use std::sync::Arc;

use iceberg::spec::{
    DataContentType, DataFile, DataFileBuilder, DataFileFormat, Datum, Literal, Manifest,
    ManifestFile, NestedField, PartitionSpec, SchemaRef, Struct, StructType, TableMetadata,
};
use iceberg::table::Table;
use iceberg::{Error, ErrorKind, Result};
use serde_json::json;

use crate::partition::Partition;
use crate::share::{ColumnStatistics, Share, Value, WrittenFile};

#[derive(Debug)]
pub(crate) struct Shape {
    /// Its names are valid in Avro, because the `iceberg` crate copies them into a manifest's schema.
    pub spec: Arc<PartitionSpec>,
    pub schema: SchemaRef,
    pub partition_type: StructType,
}

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::DataInvalid, message)
}

pub(crate) fn build(file: &DataFileBuilder) -> Result<DataFile> {
    file.build().map_err(|error| invalid(error.to_string()))
}

impl Shape {
    fn new(spec: &PartitionSpec, schema: &SchemaRef) -> Result<Arc<Self>> {
        let mut fields = spec.fields().to_vec();
        for field in &mut fields {
            field.name = avro_name(&field.name);
        }
        let spec = json!({"spec-id": spec.spec_id(), "fields": fields});
        let spec: PartitionSpec = serde_json::from_value(spec)?;
        Ok(Arc::new(Self {
            partition_type: spec.partition_type(schema)?,
            spec: Arc::new(spec),
            schema: Arc::clone(schema),
        }))
    }

    pub(crate) fn of_share(share: &Share, table: &TableMetadata) -> Result<Arc<Self>> {
        let spec = table.partition_spec_by_id(share.spec_id);
        let spec =
            spec.ok_or_else(|| invalid(format!("partition spec {} was removed", share.spec_id)))?;
        // The current schema may have lost a column of the spec.
        Self::new(spec, table.current_schema())
            .or_else(|error| Self::new(spec, table.schema_by_id(share.schema_id).ok_or(error)?))
    }

    /// Fails if the `iceberg` crate has not read the partition values: it finds them by name, and takes those of an escaped name for NULL.
    pub(crate) async fn read_manifest(
        table: &Table,
        file: &ManifestFile,
    ) -> Result<(Arc<Self>, Manifest)> {
        let manifest = table.manifest_reader().read(file).await?;
        let (spec, schema) = (
            &manifest.metadata().partition_spec,
            &manifest.metadata().schema,
        );
        let mut fields = spec.fields().iter();
        if let Some(field) = fields.find(|field| avro_name(&field.name) != field.name) {
            return Err(invalid(format!(
                "the name of partition field '{}' may have only letters, digits and underscores; rename the field and rewrite the manifests, or name Iceberg's runtime jar in ADD JAR",
                field.name
            )));
        }
        let written = Self::new(spec, schema)?;
        let current = Self::new(spec, table.metadata().current_schema()).ok();
        let current = current.filter(|current| current.partition_type == written.partition_type);
        Ok((current.unwrap_or(written), manifest))
    }

    pub(crate) fn partition(&self, values: &Partition) -> Result<Struct> {
        let values = values.iter().zip(self.partition_type.fields());
        let literals = values.map(|(value, field)| {
            let datum = value.as_ref().map(|value| datum(value, field));
            Ok(datum.transpose()?.map(Literal::from))
        });
        literals.collect()
    }

    pub(crate) fn data_file(&self, file: &WrittenFile, partition: Struct) -> Result<DataFile> {
        // A column may have been dropped since the file was written. Bounds are optional.
        let bound = |column: &ColumnStatistics, value: Option<&Value>| {
            let field = self.schema.field_by_id(column.id)?;
            // Readers take bounds without a count of NaN to cover all values. An earlier release has not counted.
            let is_complete = column.nans.is_some() || !field.field_type.is_floating_type();
            datum(value.filter(|_| is_complete)?, field).ok()
        };
        build(
            DataFileBuilder::default()
                .content(DataContentType::Data)
                .file_format(DataFileFormat::Parquet)
                .file_path(file.url.clone())
                .partition_spec_id(self.spec.spec_id())
                .partition(partition)
                .record_count(file.rows)
                .file_size_in_bytes(file.bytes)
                .split_offsets(Some(file.row_group_offsets.clone()))
                .column_sizes(by_id(file, |column| Some(column.bytes)))
                .value_counts(by_id(file, |_| Some(file.rows)))
                .null_value_counts(by_id(file, |column| column.nulls))
                .nan_value_counts(by_id(file, |column| column.nans))
                .lower_bounds(by_id(file, |column| bound(column, column.lower.as_ref())))
                .upper_bounds(by_id(file, |column| bound(column, column.upper.as_ref()))),
        )
    }
}

fn datum(value: &Value, field: &NestedField) -> Result<Datum> {
    let primitive = field.field_type.as_primitive_type();
    let primitive =
        primitive.ok_or_else(|| invalid(format!("field '{}' is nested", field.name)))?;
    Datum::try_from_bytes(&value.0, primitive.clone())
}

fn by_id<T>(
    file: &WrittenFile,
    statistic: impl Fn(&ColumnStatistics) -> Option<T>,
) -> HashMap<i32, T> {
    let pair = |column: &ColumnStatistics| Some((column.id, statistic(column)?));
    file.columns.iter().filter_map(pair).collect()
}

/// Escapes as Iceberg's Java library does. Readers find partition fields by their IDs.
fn avro_name(name: &str) -> String {
    let escaped = name
        .char_indices()
        .map(|(index, character)| match character {
            '0'..='9' if index == 0 => format!("_{character}"),
            '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
            _ => format!("_x{:X}", u32::from(character)),
        });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped_for_avro() {
        let names = ["plain_1", "detail-type", "meta.ts_day", "5g", "größe"].map(avro_name);
        assert_eq!(
            names,
            [
                "plain_1",
                "detail_x2Dtype",
                "meta_x2Ets_day",
                "_5g",
                "gr_xF6_xDFe"
            ]
        );
    }
}
