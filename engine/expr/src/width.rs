//! The wider forms of exact numbers, in which a value can exceed its declared type.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Field, Float32Type, Float64Type, Int64Type,
};
use weir_dataflow::types::LogicalType;

use crate::column::converted;
use crate::type_text;

/// Field metadata: the type that the query gives a column which travels in a wider one.
const DECLARED_KEY: &str = "weir.declared-type";

/// How much room a column has, in ascending order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Width {
    #[default]
    Declared,
    /// The widest type that the stored values of the declared one migrate to: BIGINT, or 38 digits of a DECIMAL.
    Stored,
    /// 38 digits, also for an integer.
    Full,
}

impl Width {
    pub fn of(field: &Field) -> Self {
        let Some(declared) = declared_if_wide(field) else {
            return Self::Declared;
        };
        if Self::Stored.data_type(&declared.to_arrow()) == *field.data_type() {
            Self::Stored
        } else {
            Self::Full
        }
    }

    /// Other types than exact numbers have one width.
    pub fn data_type(self, declared: &DataType) -> DataType {
        match (self, declared) {
            (Self::Stored, _) if declared.is_signed_integer() => DataType::Int64,
            (Self::Full, _) if declared.is_signed_integer() => {
                DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0)
            }
            (Self::Stored | Self::Full, DataType::Decimal128(_, scale)) => {
                DataType::Decimal128(DECIMAL128_MAX_PRECISION, *scale)
            }
            _ => declared.clone(),
        }
    }

    /// Gives a column this width.
    pub fn field(self, field: &Field) -> Field {
        let Some(declared) = declared_type(field).filter(|it| has_room(&it.to_arrow())) else {
            return field.clone();
        };
        let data_type = self.data_type(&declared.to_arrow());
        let mut metadata = field.metadata().clone();
        if data_type == declared.to_arrow() {
            metadata.remove(DECLARED_KEY);
        } else {
            metadata.insert(DECLARED_KEY.to_owned(), declared.to_string());
        }
        let field = field.clone().with_data_type(data_type);
        field.with_metadata(metadata)
    }
}

/// The type that the query gives a column, whatever its width is.
pub fn declared_type(field: &Field) -> Option<LogicalType> {
    declared_if_wide(field).or_else(|| LogicalType::from_field(field))
}

/// `None` if the column has its declared type.
pub fn declared_if_wide(field: &Field) -> Option<LogicalType> {
    type_text::parse(field.metadata().get(DECLARED_KEY)?)
}

/// Whether the type is an exact number that has a wider form.
pub fn has_room(data_type: &DataType) -> bool {
    digits(data_type).is_some_and(|digits| digits < DECIMAL128_MAX_PRECISION)
}

/// `None` unless the type is an exact number.
pub(crate) fn digits(data_type: &DataType) -> Option<u8> {
    Some(match data_type {
        DataType::Int8 => 3,
        DataType::Int16 => 5,
        DataType::Int32 => 10,
        DataType::Int64 => 19,
        DataType::Decimal128(precision, _) => *precision,
        _ => return None,
    })
}

/// Exact numbers in another type of their scale, or integers as floats. `None` if one of them does not fit.
pub(crate) fn resized(numbers: &ArrayRef, to: &DataType) -> Option<ArrayRef> {
    let decimals = numbers.as_primitive_opt::<Decimal128Type>();
    Some(match (decimals, to) {
        _ if numbers.data_type() == to => Arc::clone(numbers),
        (None, DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0)) => {
            let longs = converted::<Int64Type>(numbers).ok()?;
            let decimals = longs.unary::<_, Decimal128Type>(i128::from);
            Arc::new(decimals.with_data_type(to.clone()))
        }
        (Some(decimals), _) if Width::Full.data_type(numbers.data_type()) == *to => {
            Arc::new(decimals.clone().with_data_type(to.clone()))
        }
        // Arrow would round twice, and so give another float than for the narrow form.
        (Some(whole), DataType::Float32) => {
            Arc::new(whole.unary::<_, Float32Type>(|value| value as f32))
        }
        (Some(whole), DataType::Float64) => {
            Arc::new(whole.unary::<_, Float64Type>(|value| value as f64))
        }
        _ => {
            let options = CastOptions {
                safe: false,
                ..CastOptions::default()
            };
            cast_with_options(numbers, to, &options).ok()?
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_keeps_its_declared_type_in_every_width() {
        let tiny = Field::new("flags", DataType::Int8, true);
        let full = Width::Full.field(&tiny);
        let stored = Width::Stored.field(&full);
        assert_eq!(*full.data_type(), DataType::Decimal128(38, 0));
        assert_eq!(*stored.data_type(), DataType::Int64);
        assert_eq!(
            [&full, &stored].map(Width::of),
            [Width::Full, Width::Stored]
        );
        assert_eq!(declared_type(&stored), Some(LogicalType::TinyInt));
        assert_eq!(Width::Declared.field(&stored), tiny);

        for unchanged in [DataType::Int64, DataType::Float32, DataType::Utf8] {
            let field = Field::new("other", unchanged, false);
            assert_eq!(Width::Stored.field(&field), field);
        }
    }
}
