//! Access to the rows in the `before` and `after` fields of decoded events.

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray, ListArray};
use arrow::datatypes::{DataType, Field, Schema};

use super::metadata;
use crate::cells::entries;

/// The physical columns of `read` as a struct. All are nullable, because an event can omit any of them.
pub(super) fn row_type(read: &Schema) -> DataType {
    let columns = read.fields().iter();
    let physical = columns.filter(|column| metadata::key_of(column).is_none());
    let nullable = physical.map(|column| Field::clone(column).with_nullable(true));
    DataType::Struct(nullable.collect())
}

/// One field of all events, which holds either a row or an array of rows.
pub(super) struct Side<'a> {
    arrays: Option<&'a ListArray>,
    /// The rows of all events.
    pub(super) rows: &'a ArrayRef,
}

impl<'a> Side<'a> {
    pub(super) fn new(field: &'a ArrayRef) -> Self {
        let arrays = field.as_list_opt::<i32>();
        Self {
            arrays,
            rows: arrays.map_or(field, ListArray::values),
        }
    }

    /// The indexes of an event's rows. `None` if the field or one of its rows is NULL.
    pub(super) fn rows_of(&self, event: usize) -> Option<Range<usize>> {
        let rows = match self.arrays {
            Some(arrays) if arrays.is_null(event) => return None,
            Some(arrays) => entries(arrays.value_offsets(), event),
            None => event..event + 1,
        };
        rows.clone()
            .all(|row| self.rows.is_valid(row))
            .then_some(rows)
    }
}
