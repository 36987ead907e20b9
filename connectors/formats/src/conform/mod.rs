//! Converts columns between the types of a Parquet or Avro schema and those of a table.
//!
//! Arrow's `cast` alone is not enough: it falls back to matching nested fields by position, and it rounds and truncates without an error.

mod names;
mod scalar;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, ListArray, MapArray, RecordBatch, StructArray,
    UnionArray, new_null_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{cast, interleave, nullif};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, SchemaRef};
use arrow::error::ArrowError;
use weir_connectors_api::history;
use weir_dataflow::precision;
use weir_dataflow::types::LogicalType;

pub use self::names::find;
pub(super) use self::scalar::{per_second, retagged};
use super::maps::without_duplicate_keys;
use super::scalar::Tolerance;

/// What the columns are converted for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    ReadParquet,
    /// Unlike in Parquet, a row can lack all declared fields.
    ReadAvro,
    /// The target schema is derived from the rows, so fields correspond by position. Numbers are not rounded.
    Write,
}

/// How columns are converted.
#[derive(Debug, Clone, Copy)]
pub struct Rules {
    pub purpose: Purpose,
    pub tolerance: Tolerance,
}

impl Rules {
    /// Whether no fraction of a second may be cut off.
    pub(crate) fn is_lossless(self) -> bool {
        self.tolerance == Tolerance::Nothing
    }

    fn rounds_numbers(self) -> bool {
        !self.is_lossless() && self.purpose != Purpose::Write
    }
}

impl From<Purpose> for Rules {
    fn from(purpose: Purpose) -> Self {
        let tolerance = Tolerance::default();
        Self { purpose, tolerance }
    }
}

/// Why a column cannot be converted. Never holds a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misfit {
    /// Field names, the innermost first.
    path: Vec<String>,
    reason: String,
    /// The schemas do not fit, so that no value would convert.
    pub(super) is_of_schema: bool,
}

impl Misfit {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            reason: reason.into(),
            is_of_schema: false,
        }
    }

    fn of_schema(reason: impl Into<String>) -> Self {
        Self {
            is_of_schema: true,
            ..Self::new(reason)
        }
    }

    /// For a type, named by `found`, that never converts to the type of `wanted`.
    pub(super) fn of_types(found: &str, wanted: &Field) -> Self {
        Self::of_schema(format!(
            "{found} cannot be converted to {}; change the column's type",
            type_name(wanted)
        ))
    }

    /// Fails unless a field that the writer lacks can be read as NULL.
    pub(super) fn check_missing(field: &Field) -> Result<(), Self> {
        if !field.is_nullable() {
            return Err(Self::of_schema(
                "the field is missing, and its column is NOT NULL",
            ));
        }
        if history::is_required(field) {
            return Err(Self::of_schema(history::MISSING_FIELD));
        }
        Ok(())
    }

    /// The same error, seen from the row that has the field `name`.
    pub(super) fn in_field(mut self, name: &str) -> Self {
        self.path.push(name.to_owned());
        self
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            let path: Vec<&str> = self.path.iter().rev().map(String::as_str).collect();
            write!(f, "field '{}': ", path.join("."))?;
        }
        f.write_str(&self.reason)
    }
}

impl From<ArrowError> for Misfit {
    fn from(error: ArrowError) -> Self {
        Self::new(error.to_string())
    }
}

pub(crate) fn type_name(field: &Field) -> String {
    let logical = LogicalType::from_field(field);
    logical.map_or_else(|| field.data_type().to_string(), |of| of.to_string())
}

fn name_of(data_type: &DataType) -> String {
    type_name(&Field::new("", data_type.clone(), true))
}

/// The rows with the columns of `wanted`. Columns that they lack are NULL.
pub fn batch(
    rows: &RecordBatch,
    wanted: &SchemaRef,
    rules: impl Into<Rules>,
) -> Result<RecordBatch, Misfit> {
    let (rules, members): (Rules, _) = (rules.into(), StructArray::from(rows.clone()));
    let columns = rules.members(&members, wanted.fields())?;
    Ok(crate::batch_of(wanted, columns, rows.num_rows())?)
}

/// The values with the type of `wanted`.
pub fn column(array: &ArrayRef, wanted: &Field, purpose: Purpose) -> Result<ArrayRef, Misfit> {
    Rules::from(purpose).values(array, wanted)
}

/// The values of the lists or maps with these offsets, and the offsets into them. A slice of a batch still has the values of the other
/// rows, for which it must not fail.
fn used_values(values: &dyn Array, offsets: &OffsetBuffer<i32>) -> (ArrayRef, OffsetBuffer<i32>) {
    let start = offsets[0] as usize;
    let end = offsets[offsets.len() - 1] as usize;
    let offsets = match start {
        0 => offsets.clone(),
        _ => OffsetBuffer::from_lengths(offsets.lengths()),
    };
    (values.slice(start, end - start), offsets)
}

impl Rules {
    fn members(self, rows: &StructArray, wanted: &Fields) -> Result<Vec<ArrayRef>, Misfit> {
        let names = rows.column_names();
        let member = |index: usize, field: &FieldRef| {
            let found = match self.purpose {
                Purpose::Write => Some(index),
                _ => find(&names, field.name(), wanted)?,
            };
            match found.and_then(|index| rows.columns().get(index)) {
                Some(column) => self.field(column, field, rows.nulls()),
                None => Misfit::check_missing(field)
                    .map(|()| new_null_array(field.data_type(), rows.len())),
            }
        };
        let members = wanted.iter().enumerate();
        members
            .map(|(index, field)| member(index, field).map_err(|it| it.in_field(field.name())))
            .collect()
    }

    /// Converts the values and checks NOT NULL. Where the `parent` row is NULL, `array` holds arbitrary values.
    fn field(
        self,
        array: &ArrayRef,
        wanted: &Field,
        parent: Option<&NullBuffer>,
    ) -> Result<ArrayRef, Misfit> {
        let has_validity = !matches!(array.data_type(), DataType::Null | DataType::Union(..));
        let is_read = self.purpose != Purpose::Write;
        let converted = match parent.filter(|_| has_validity && is_read) {
            Some(parent) => {
                let is_absent = BooleanArray::new(!parent.inner(), None);
                self.values(&nullif(array, &is_absent)?, wanted)?
            }
            None => self.values(array, wanted)?,
        };
        let is_scalar = !wanted.data_type().is_nested();
        if is_read
            && is_scalar
            && self.is_lossless()
            && precision::has_spare_digits(wanted)
            && precision::cut(&converted, wanted).is_ok_and(|cut| *cut != *converted)
        {
            return Err(scalar::Failure::Fraction.explain(array.data_type(), wanted, self.purpose));
        }
        let nulls = converted.nulls().filter(|nulls| nulls.null_count() > 0);
        let is_of_parent = |nulls| parent.is_some_and(|parent| parent.contains(nulls));
        if wanted.is_nullable() || nulls.is_none_or(is_of_parent) {
            return Ok(converted);
        }
        Err(Misfit::new(if is_read {
            "NULL for a NOT NULL column"
        } else {
            "the schema does not allow NULL here; make the field optional, or replace NULL with COALESCE"
        }))
    }

    fn values(self, array: &ArrayRef, wanted: &Field) -> Result<ArrayRef, Misfit> {
        let (from, to) = (array.data_type(), wanted.data_type());
        // Nested values that are read may still have duplicate map keys.
        if from == to && (self.purpose == Purpose::Write || !to.is_nested()) {
            return Ok(Arc::clone(array));
        }
        if array.logical_null_count() == array.len() {
            return Ok(new_null_array(to, array.len()));
        }
        match (from, to) {
            (DataType::Dictionary(_, values), _) => self.values(&cast(array, values)?, wanted),
            (DataType::Union(..), _) => self.union(array.as_union(), wanted),
            (DataType::Struct(_), DataType::Struct(fields)) => self.row(array.as_struct(), fields),
            (DataType::List(_), DataType::List(element)) => self.list(array.as_list(), element),
            (
                DataType::LargeList(element)
                | DataType::FixedSizeList(element, _)
                | DataType::ListView(element)
                | DataType::LargeListView(element),
                DataType::List(_),
            ) => self.values(&cast(array, &DataType::List(Arc::clone(element)))?, wanted),
            (DataType::Map(..), DataType::Map(entries, _)) => self.map(array.as_map(), entries),
            _ => scalar::convert(array, to, self)
                .map_err(|failure| failure.explain(from, wanted, self.purpose)),
        }
    }

    fn row(self, rows: &StructArray, wanted: &Fields) -> Result<ArrayRef, Misfit> {
        let names = rows.column_names();
        let is_missing = |field: &FieldRef| find(&names, field.name(), wanted) == Ok(None);
        if self.purpose == Purpose::ReadParquet && wanted.iter().all(is_missing) {
            let declared: Vec<&str> = wanted.iter().map(|field| field.name().as_str()).collect();
            return Err(Misfit::of_schema(format!(
                "the file has none of the declared fields ({}); fields are matched by name, and \
                 it has: {}",
                declared.join(", "),
                names.join(", ")
            )));
        }
        let (columns, nulls) = (self.members(rows, wanted)?, rows.nulls().cloned());
        let rows = StructArray::try_new_with_length(wanted.clone(), columns, nulls, rows.len())?;
        Ok(Arc::new(rows))
    }

    fn list(self, lists: &ListArray, element: &FieldRef) -> Result<ArrayRef, Misfit> {
        let (values, offsets) = used_values(lists.values(), lists.offsets());
        let values = self.field(&values, element, None)?;
        let nulls = lists.nulls().cloned();
        let lists = ListArray::try_new(Arc::clone(element), offsets, values, nulls)?;
        Ok(Arc::new(lists))
    }

    fn map(self, maps: &MapArray, entries: &FieldRef) -> Result<ArrayRef, Misfit> {
        let DataType::Struct(fields) = entries.data_type() else {
            return Err(Misfit::new("the map has no keys and values"));
        };
        let (pairs, offsets) = used_values(maps.entries(), maps.offsets());
        let columns = pairs.as_struct().columns().iter().zip(fields);
        let columns = columns.map(|(column, field)| self.field(column, field, None));
        let pairs = StructArray::try_new(fields.clone(), columns.collect::<Result<_, _>>()?, None)?;
        let nulls = maps.nulls().cloned();
        let maps = MapArray::try_new(Arc::clone(entries), offsets, pairs, nulls, false)?;
        Ok(Arc::new(match self.purpose {
            Purpose::Write => maps,
            _ => without_duplicate_keys(maps)?,
        }))
    }

    /// Converts each branch separately, so that a branch without values may have any type.
    fn union(self, union: &UnionArray, wanted: &Field) -> Result<ArrayRef, Misfit> {
        let ids: Vec<i8> = union.fields().iter().map(|(id, _)| id).collect();
        let branches = ids.iter().map(|id| self.values(union.child(*id), wanted));
        let branches: Vec<ArrayRef> = branches.collect::<Result<_, _>>()?;
        let branches: Vec<&dyn Array> = branches.iter().map(AsRef::as_ref).collect();
        let places = (0..union.len()).map(|row| {
            let branch = ids.iter().position(|id| *id == union.type_id(row));
            (branch.unwrap_or(0), union.value_offset(row))
        });
        Ok(interleave(&branches, &places.collect::<Vec<_>>())?)
    }
}
