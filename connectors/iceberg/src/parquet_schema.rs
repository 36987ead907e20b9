//! The Parquet schema of a data file, with the annotations that Arrow's types cannot express.

use arrow::datatypes::Schema;
use iceberg::spec::PrimitiveType;
use parquet::basic::LogicalType;
use parquet::errors::Result;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::{SchemaDescriptor, Type};
use weir_connectors_formats::container::annotated_schema;

use crate::schema::{Storage, TableSchema};

const VARIANT_VERSION: i8 = 1;

/// The fields of `columns` have the IDs of those in `table`.
pub(crate) fn of(columns: &Schema, table: &TableSchema) -> Result<SchemaDescriptor> {
    annotated_schema(columns, &|node| annotation(field_id(node)?, table))
}

/// Parquet orders UUIDs as unsigned and Java as signed, so Java would skip files and row groups that have the UUID of a filter.
pub(crate) fn without_uuid_bounds(
    properties: &WriterProperties,
    schema: &SchemaDescriptor,
) -> WriterProperties {
    let mut builder = properties.clone().into_builder();
    for column in schema.columns() {
        if column.logical_type_ref() == Some(&LogicalType::Uuid) {
            let path = column.path().clone();
            builder = builder.set_column_statistics_enabled(path, EnabledStatistics::None);
        }
    }
    builder.build()
}

pub(crate) fn field_id(node: &Type) -> Option<i32> {
    let info = node.get_basic_info();
    info.has_id().then(|| info.id())
}

fn annotation(id: i32, table: &TableSchema) -> Option<LogicalType> {
    match table.opaque(id).map(|opaque| &opaque.storage) {
        Some(Storage::Variant) => Some(LogicalType::variant(Some(VARIANT_VERSION))),
        Some(Storage::Bytes(annotation)) => Some(annotation.clone()),
        _ => {
            let kind = table.field_by_id(id)?.field_type.as_primitive_type()?;
            (*kind == PrimitiveType::Uuid).then_some(LogicalType::Uuid)
        }
    }
}
