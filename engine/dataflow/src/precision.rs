//! Cuts times to their declared precision. Arrow stores milliseconds, microseconds or nanoseconds, so a TIMESTAMP(0) that comes
//! from outside the engine can have digits that its type does not have.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, make_array};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Field, FieldRef, Fields, Int64Type, Schema, Time32MillisecondType,
};
use weir_proto::v1;

use crate::batch::Batch;
use crate::error::Result;
use crate::schema::rows_of;
use crate::types::LogicalType;

/// The fractional digits that a time or timestamp has, and those that Arrow stores of it. `None` for other types.
pub fn digits(field: &Field) -> Option<(u8, u8)> {
    if field.data_type().is_nested() {
        return None;
    }
    match LogicalType::from_field(field)? {
        LogicalType::Time(declared) => Some((declared.min(3), 3)),
        LogicalType::Timestamp(declared) | LogicalType::TimestampLtz(declared) => {
            Some((declared, declared.max(1).next_multiple_of(3)))
        }
        _ => None,
    }
}

/// Whether the field is or contains a time of which Arrow stores more digits than it declares.
pub fn has_spare_digits(field: &Field) -> bool {
    digits(field).is_some_and(|(declared, stored)| declared < stored)
        || parts(field).iter().any(|part| has_spare_digits(part))
}

/// Whether [`has_spare_digits`] holds for a column.
pub fn needs_cut(schema: &Schema) -> bool {
    schema.fields().iter().any(|field| has_spare_digits(field))
}

/// The fields for [`cut_rows`] of what a source reads: all of them, or none if its plan cuts nothing.
pub fn fields_to_cut(source: &v1::Source, read: &Schema) -> Fields {
    if source.cuts_times {
        read.fields().clone()
    } else {
        Fields::empty()
    }
}

fn parts(field: &Field) -> &[FieldRef] {
    match field.data_type() {
        DataType::List(part) | DataType::Map(part, _) => std::slice::from_ref(part),
        DataType::Struct(fields) => fields,
        _ => &[],
    }
}

/// The column with each time cut towards the past, as CAST does.
///
/// # Errors
/// If it is not of the field's type.
pub fn cut(column: &ArrayRef, field: &Field) -> Result<ArrayRef> {
    if !has_spare_digits(field) {
        return Ok(Arc::clone(column));
    }
    let Some((declared, stored)) = digits(field) else {
        let data = column.to_data();
        let mut children = Vec::new();
        for (child, part) in data.child_data().iter().zip(parts(field)) {
            children.push(cut(&make_array(child.clone()), part)?.to_data());
        }
        return Ok(make_array(
            data.into_builder().child_data(children).build()?,
        ));
    };
    let step = 10_i32.pow(u32::from(stored - declared));
    if let Some(times) = column.as_primitive_opt::<Time32MillisecondType>() {
        let whole = times.unary::<_, Time32MillisecondType>(|millis| millis / step * step);
        return Ok(Arc::new(whole));
    }
    let counts = cast(column, &DataType::Int64)?;
    let whole = counts
        .as_primitive::<Int64Type>()
        .unary::<_, Int64Type>(|count| count.saturating_sub(count.rem_euclid(step.into())));
    Ok(cast(&whole, column.data_type())?)
}

/// Applies [`cut`] to the first columns, one for each field.
///
/// # Errors
/// As [`cut`].
pub fn cut_rows(rows: &RecordBatch, fields: &[FieldRef]) -> Result<RecordBatch> {
    let mut columns = rows.columns().to_vec();
    for (column, field) in columns.iter_mut().zip(fields) {
        *column = cut(column, field)?;
    }
    rows_of(rows.schema_ref(), columns, rows.num_rows())
}

/// [`cut_rows`] for a batch. Without fields, it costs nothing.
///
/// # Errors
/// As [`cut`].
pub fn cut_batch(batch: Batch, fields: &[FieldRef]) -> Result<Batch> {
    if fields.is_empty() {
        return Ok(batch);
    }
    batch.with_data(cut_rows(batch.data(), fields)?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int32Array, Int64Array, ListArray, MapArray, StructArray};
    use arrow::buffer::OffsetBuffer;
    use arrow::util::display::array_value_to_string;

    use super::*;
    use crate::types::LogicalField;

    fn field(logical_type: LogicalType) -> Field {
        LogicalField::nullable(logical_type).to_field("t")
    }

    /// The digits of the printed value, up to the ninth of the fraction.
    fn printed(column: &ArrayRef, row: usize) -> String {
        let text = array_value_to_string(column, row).unwrap();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        format!("{whole}.{fraction:0<9}")
    }

    #[test]
    fn a_cut_value_is_printed_without_its_last_digits() {
        // The counts end in every digit, and lie before and after 1970.
        let counts = (-500..500).map(|step: i64| step * 987_654_321_987);
        let counts: ArrayRef = Arc::new(Int64Array::from_iter_values(counts));
        let millis: ArrayRef = Arc::new(Int32Array::from_iter_values(
            (0..86_400_000).step_by(86_413),
        ));
        for precision in 0..=9 {
            for (counts, logical_type) in [
                (&counts, LogicalType::Timestamp(precision)),
                (&millis, LogicalType::Time(precision)),
            ] {
                let field = field(logical_type);
                let column = cast(counts, field.data_type()).unwrap();
                let result = cut(&column, &field).unwrap();
                for row in 0..column.len() {
                    let whole = printed(&column, row);
                    let dropped = 9 - usize::from(precision);
                    let expected = whole[..whole.len() - dropped].to_owned() + &"0".repeat(dropped);
                    assert_eq!(printed(&result, row), expected, "{field}");
                }
            }
        }
    }

    /// A sliced ARRAY<MAP<INT, TIMESTAMP_LTZ(0)>> with one entry in each row.
    fn nested(millis: [Option<i64>; 3]) -> (ArrayRef, Field) {
        let nullable = |of| Box::new(LogicalField::nullable(of));
        let time = LogicalType::TimestampLtz(0);
        let map = LogicalType::Map(nullable(LogicalType::Int), nullable(time.clone()));
        let list = field(LogicalType::Array(nullable(map)));
        let item = &parts(&list)[0];
        let entry = &parts(item)[0];
        let keys: ArrayRef = Arc::new(Int32Array::from(vec![1, 2, 3]));
        let times = cast(&Int64Array::from(millis.to_vec()), &time.to_arrow()).unwrap();
        let entries = StructArray::new(parts(entry).to_vec().into(), vec![keys, times], None);
        let offsets = OffsetBuffer::from_lengths([1, 1, 1]);
        let maps = MapArray::new(Arc::clone(entry), offsets.clone(), entries, None, false);
        let lists = ListArray::new(Arc::clone(item), offsets, Arc::new(maps), None);
        (Arc::new(lists.slice(1, 2)), list)
    }

    #[test]
    fn nested_times_are_cut() {
        let (column, field) = nested([Some(1), Some(-1), None]);
        let (expected, _) = nested([Some(0), Some(-1000), None]);
        assert_eq!(&cut(&column, &field).unwrap(), &expected);
    }

    #[test]
    fn a_type_whose_unit_is_its_precision_needs_no_cut() {
        for precision in 0..=9 {
            let schema = Schema::new(vec![field(LogicalType::Timestamp(precision))]);
            assert_eq!(needs_cut(&schema), ![3, 6, 9].contains(&precision));
        }
    }
}
