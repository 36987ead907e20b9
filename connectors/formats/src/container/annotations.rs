//! Adds to a Parquet schema the annotations that Arrow's types cannot express.

use std::sync::Arc;

use arrow::datatypes::Schema;
use parquet::arrow::ArrowSchemaConverter;
use parquet::basic::{LogicalType, Type as PhysicalType};
use parquet::errors::Result;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use weir_dataflow::uuids;

/// Gives the annotation of a column or group, or `None` to leave it as it is.
type Annotation<'a> = dyn Fn(&Type) -> Option<LogicalType> + 'a;

/// The Parquet schema of the columns.
pub fn annotated_schema(
    columns: &Schema,
    annotation_of: &Annotation<'_>,
) -> Result<SchemaDescriptor> {
    let plain = ArrowSchemaConverter::new().convert(columns)?;
    let root = annotate(&plain.root_schema_ptr(), annotation_of)?;
    Ok(SchemaDescriptor::new(root))
}

/// Only UUIDs and the largest decimals take 16 bytes, and decimals are already annotated.
pub(super) fn uuid_annotation(node: &Type) -> Option<LogicalType> {
    match node {
        Type::PrimitiveType {
            basic_info,
            physical_type: PhysicalType::FIXED_LEN_BYTE_ARRAY,
            type_length: uuids::WIDTH,
            ..
        } if basic_info.logical_type_ref().is_none() => Some(LogicalType::Uuid),
        _ => None,
    }
}

fn annotate(node: &TypePtr, annotation_of: &Annotation<'_>) -> Result<TypePtr> {
    let info = node.get_basic_info();
    let id = info.has_id().then(|| info.id());
    let annotation = annotation_of(node);
    let annotated = match node.as_ref() {
        Type::PrimitiveType { .. } if annotation.is_none() => return Ok(Arc::clone(node)),
        Type::PrimitiveType {
            physical_type,
            type_length,
            ..
        } => Type::primitive_type_builder(info.name(), *physical_type)
            .with_length(*type_length)
            .with_repetition(info.repetition())
            .with_logical_type(annotation)
            .with_id(id)
            .build()?,
        Type::GroupType { fields, .. } => {
            let fields = fields.iter().map(|field| annotate(field, annotation_of));
            let mut group = Type::group_type_builder(info.name())
                .with_fields(fields.collect::<Result<_>>()?)
                .with_converted_type(info.converted_type())
                .with_logical_type(annotation.or_else(|| info.logical_type_ref().cloned()))
                .with_id(id);
            if info.has_repetition() {
                group = group.with_repetition(info.repetition());
            }
            group.build()?
        }
    };
    Ok(Arc::new(annotated))
}
