//! Matches a job's columns to those of a table by name, and converts rows to the table's schema.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, ListArray, MapArray, RecordBatch, StructArray,
    UInt32Array, new_null_array,
};
use arrow::compute::{nullif, take_record_batch};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, SchemaRef};
use iceberg::spec::TableMetadata;
use iceberg::spec::{NestedField, NestedFieldRef, Schema, Type};
use iceberg::transaction::AddColumn;
use weir_connectors_formats::conform::{self, Purpose};
use weir_dataflow::{Error, Result};

use crate::declaration::Declaration;
use crate::types::{arrow_field, fits, id_of};

pub(crate) struct Columns {
    /// Of the data files.
    pub schema: SchemaRef,
    columns: Vec<Column>,
}

/// A column or nested field of the table.
#[derive(Clone)]
struct Column {
    path: String,
    field: FieldRef,
    /// Its position among the job's or the file's fields of the same parent.
    source: Option<usize>,
    children: Vec<Self>,
}

impl Columns {
    /// Also returns the declared fields that the table lacks.
    pub(crate) fn new(
        declared: &Declaration,
        table: &TableMetadata,
    ) -> Result<(Self, Vec<AddColumn>)> {
        let mut evolution = Evolution {
            table,
            adds_dropped: declared.adds_dropped_columns,
            additions: Vec::new(),
        };
        let [declared, stored] =
            [&declared.schema, &**table.current_schema()].map(|schema| schema.as_struct().fields());
        let columns = evolution.match_fields(("", None), declared, stored)?;
        Ok((Self::from(columns), evolution.additions))
    }

    /// For the rows of a data file, whose fields match by ID. `None` if one of them has no ID or another kind of type.
    pub(crate) fn of_file(found: &Fields, wanted: &Fields) -> Option<Self> {
        match_ids(found, wanted).map(Self::from)
    }

    /// The columns that have these positions in the job, ordered by their IDs.
    pub(crate) fn select(&self, sources: &[usize]) -> Self {
        let mut columns = self.columns.clone();
        columns.retain(|column| column.source.is_some_and(|at| sources.contains(&at)));
        columns.sort_by_key(|column| id_of(&column.field));
        columns.into()
    }

    pub(crate) fn ids(&self) -> Vec<i32> {
        let fields = self.schema.fields().iter();
        fields.filter_map(|field| id_of(field)).collect()
    }

    pub(crate) fn convert(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let convert = |batch: RecordBatch| convert_row(&self.columns, &StructArray::from(batch));
        let converted = convert(rows.clone()).or_else(|_| {
            // A slice of a collection still holds the elements of other rows, which may be at fault.
            let all = UInt32Array::from_iter_values(0..rows.num_rows() as u32);
            convert(take_record_batch(rows, &all)?)
        })?;
        let (_, columns, _) = converted.into_parts();
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

impl From<Vec<Column>> for Columns {
    fn from(columns: Vec<Column>) -> Self {
        let schema = Arc::new(arrow::datatypes::Schema::new(fields_of(&columns)));
        Self { schema, columns }
    }
}

fn match_ids(found: &Fields, wanted: &Fields) -> Option<Vec<Column>> {
    let ids = found.iter().map(|field| id_of(field));
    let ids: Vec<i32> = ids.collect::<Option<_>>()?;
    let column = |field: &FieldRef| {
        let source = ids.iter().position(|id| Some(*id) == id_of(field));
        let children = match (source.map(|at| found[at].data_type()), field.data_type()) {
            (Some(DataType::Struct(found)), DataType::Struct(wanted)) => match_ids(found, wanted)?,
            (Some(DataType::List(found)), DataType::List(wanted)) => {
                let [found, wanted] = [found, wanted].map(|item| Fields::from([Arc::clone(item)]));
                match_ids(&found, &wanted)?
            }
            (Some(DataType::Map(found, _)), DataType::Map(wanted, _)) => {
                let [found, wanted] = [found, wanted].map(|entries| match entries.data_type() {
                    DataType::Struct(pair) => Some(pair),
                    _ => None,
                });
                match_ids(found?, wanted?)?
            }
            (Some(_), wanted) if wanted.is_nested() => return None,
            _ => Vec::new(),
        };
        Some(Column {
            path: field.name().clone(),
            field: Arc::clone(field),
            source,
            children,
        })
    };
    wanted.iter().map(column).collect()
}

fn fields_of(columns: &[Column]) -> Fields {
    Fields::from_iter(columns.iter().map(|column| Arc::clone(&column.field)))
}

fn path_of(parent: &str, field: &NestedField) -> String {
    if parent.is_empty() {
        field.name.clone()
    } else {
        format!("{parent}.{}", field.name)
    }
}

fn refused(path: &str, reason: &str) -> Error {
    Error::Config(format!("column '{path}' {reason}"))
}

/// What becomes of the declared fields whose names the table lacks.
struct Evolution<'a> {
    table: &'a TableMetadata,
    adds_dropped: bool,
    additions: Vec<AddColumn>,
}

impl Evolution<'_> {
    /// Of the field that last had this name in an earlier schema. `parent` is the ID of the field that contains it.
    fn former_id(&self, parent: Option<i32>, name: &str, siblings: &Fields) -> Option<i32> {
        let id_in = |schema: &Schema| {
            let fields = match parent {
                Some(id) => children(&schema.field_by_id(id)?.field_type),
                None => schema.as_struct().fields().to_vec(),
            };
            let names = Vec::from_iter(fields.iter().map(|field| field.name.as_str()));
            Some(fields.get(conform::find(&names, name, siblings).ok()??)?.id)
        };
        let schemas = self.table.schemas_iter();
        let found = schemas.filter_map(|schema| Some((schema.schema_id(), id_in(schema)?)));
        found.max().map(|(_, id)| id)
    }

    /// The parent has a path and an ID, except for the table itself.
    fn match_fields(
        &mut self,
        (parent, parent_id): (&str, Option<i32>),
        declared: &[NestedFieldRef],
        stored: &[NestedFieldRef],
    ) -> Result<Vec<Column>> {
        let names: Vec<&str> = stored.iter().map(|field| field.name.as_str()).collect();
        let siblings: Fields = declared
            .iter()
            .map(|field| Field::new(&field.name, DataType::Null, true))
            .collect();
        let mut sources: Vec<Option<usize>> = vec![None; stored.len()];
        let mut unmatched = Vec::new();
        for (source, field) in declared.iter().enumerate() {
            let path = path_of(parent, field);
            let found = conform::find(&names, &field.name, &siblings)
                .map_err(|misfit| refused(&path, &format!("is ambiguous: {misfit}")))?;
            match found {
                Some(index) if sources[index].is_some() => {
                    let reason = "differs from another only in case; spell both as in the table";
                    return Err(refused(&path, reason));
                }
                Some(index) => sources[index] = Some(source),
                None => unmatched.push((source, field)),
            }
        }
        for (source, field) in unmatched {
            let former = self.former_id(parent_id, &field.name, &siblings);
            match stored.iter().position(|other| Some(other.id) == former) {
                // Another engine has renamed it. If the job declares both names, the old one is a new column.
                Some(index) if sources[index].is_none() => sources[index] = Some(source),
                None if former.is_some() && !self.adds_dropped => {
                    return Err(refused(
                        &path_of(parent, field),
                        "was dropped from the table; remove it from the declaration, or set \
                     'sink.dropped-columns' = 'add' to add it again",
                    ));
                }
                _ => self.additions.push(addition(parent, field)?),
            }
        }
        let mut columns = Vec::new();
        for (field, source) in stored.iter().zip(sources) {
            let path = path_of(parent, field);
            let given = source.map(|index| &*declared[index].field_type);
            let children = match (given, &*field.field_type) {
                (Some(Type::Primitive(from)), Type::Primitive(to)) if fits(from, to) => Vec::new(),
                (Some(from @ Type::Struct(_)), to @ Type::Struct(_))
                | (Some(from @ Type::List(_)), to @ Type::List(_))
                | (Some(from @ Type::Map(_)), to @ Type::Map(_)) => {
                    self.match_fields((&path, Some(field.id)), &children(from), &children(to))?
                }
                (Some(from), to) => {
                    let reason = format!(
                        "has type {to} in the table, which cannot hold the declared {from}; change the declaration or the table"
                    );
                    return Err(refused(&path, &reason));
                }
                (None, _) if field.required || field.write_default.is_some() => {
                    let reason = "is required or has a default value in the table; declare it and give it a value";
                    return Err(refused(&path, reason));
                }
                (None, _) => Vec::new(),
            };
            if let Some(field) = arrow_field(field).map(Arc::new) {
                columns.push(Column {
                    path,
                    field,
                    source,
                    children,
                });
            }
        }
        Ok(columns)
    }
}

fn addition(parent: &str, field: &NestedField) -> Result<AddColumn> {
    if field.required {
        let reason = "is not in the table, and only nullable columns can be added; remove NOT NULL";
        return Err(refused(&path_of(parent, field), reason));
    }
    let column = AddColumn::builder()
        .name(field.name.as_str())
        .field_type(Type::clone(&field.field_type));
    Ok(if parent.is_empty() {
        column.build()
    } else {
        column.parent(parent).build()
    })
}

fn children(parent: &Type) -> Vec<NestedFieldRef> {
    match parent {
        Type::Struct(row) => row.fields().to_vec(),
        Type::List(list) => vec![Arc::clone(&list.element_field)],
        Type::Map(map) => vec![Arc::clone(&map.key_field), Arc::clone(&map.value_field)],
        Type::Primitive(_) | Type::Variant(_) => Vec::new(),
    }
}

/// The fields of a NULL row are NULL in the result.
fn convert_row(columns: &[Column], rows: &StructArray) -> Result<StructArray> {
    let nulls = rows.nulls().cloned();
    let is_absent = nulls
        .as_ref()
        .map(|nulls| !nulls.inner())
        .map(BooleanArray::from);
    let convert = |column: &Column| match (column.source, &is_absent) {
        (None, _) => Ok(new_null_array(column.field.data_type(), rows.len())),
        (Some(index), None) => column.convert(rows.column(index), 0),
        (Some(index), Some(mask)) => {
            column.convert(&nullif(rows.column(index), mask)?, rows.null_count())
        }
    };
    let converted = columns.iter().map(convert).collect::<Result<_>>()?;
    Ok(StructArray::try_new(fields_of(columns), converted, nulls)?)
}

impl Column {
    fn convert(&self, values: &ArrayRef, null_parents: usize) -> Result<ArrayRef> {
        let path = &self.path;
        if !self.field.is_nullable() && values.null_count() > null_parents {
            return Err(Error::Data(format!(
                "column '{path}' is required in the Iceberg table, but a value is NULL; filter such \
                 rows or use COALESCE"
            )));
        }
        let nulls = values.nulls().cloned();
        match (self.field.data_type(), self.children.as_slice()) {
            (DataType::Struct(_), fields) => Ok(Arc::new(convert_row(fields, values.as_struct())?)),
            (DataType::List(field), [element]) => {
                let lists = values.as_list::<i32>();
                let elements = element.convert(lists.values(), 0)?;
                let (field, offsets) = (Arc::clone(field), lists.offsets().clone());
                let lists = ListArray::try_new(field, offsets, elements, nulls)?;
                Ok(Arc::new(lists))
            }
            (DataType::Map(field, _), pair) => {
                let maps = values.as_map();
                let entries = convert_row(pair, maps.entries())?;
                let (field, offsets) = (Arc::clone(field), maps.offsets().clone());
                let maps = MapArray::try_new(field, offsets, entries, nulls, false)?;
                Ok(Arc::new(maps))
            }
            (stored, _) => conform::column(values, &self.field, Purpose::Write).map_err(|misfit| {
                let reason = match stored {
                    DataType::FixedSizeBinary(length) => {
                        format!("each value must have exactly {length} bytes")
                    }
                    _ => misfit.to_string(),
                };
                Error::Data(format!(
                    "cannot write column '{path}' of the Iceberg table: {reason}"
                ))
            }),
        }
    }
}
