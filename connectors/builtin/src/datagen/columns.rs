//! Rows n..n+k as columns.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryBuilder, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    RecordBatch, StringBuilder, TimestampMillisecondArray, make_array,
};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_connectors_formats::column::Column;
use weir_dataflow::schema::rows_of;
use weir_dataflow::{Error, Result};

use super::options::{ColumnRule, Length, Rule};

/// The random number of a row and column: SplitMix64 (Steele, Lea, Flood, OOPSLA 2014) of both.
fn draw(seed: u64, column: usize, row: u64, salt: u64) -> u64 {
    let mut z = seed
        .wrapping_add(row.wrapping_mul(0x9E37_79B9_7F4A_7C15))
        .wrapping_add((column as u64 + 1).wrapping_mul(0xD1B5_4A32_D192_ED03))
        .wrapping_add(salt.wrapping_mul(0x8CB9_2BA7_2F3D_8DD7));
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

/// Uniform in 0.0..1.0.
fn unit(random: u64) -> f64 {
    (random >> 11) as f64 / (1u64 << 53) as f64
}

/// Makes batches.
pub(super) struct Generator {
    pub schema: SchemaRef,
    pub rules: Vec<ColumnRule>,
    pub seed: u64,
}

impl Generator {
    /// `rows` rows from number `first` on; `now_ms` is the wall clock.
    pub fn batch(&self, first: u64, rows: usize, now_ms: i64) -> Result<RecordBatch> {
        let numbers = first..first + rows as u64;
        let columns = self.rules.iter().zip(self.schema.fields()).enumerate();
        let columns = columns
            .map(|(index, (rule, field))| self.values(index, rule, field, numbers.clone(), now_ms));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        rows_of(&self.schema, columns, rows)
    }

    /// The values of some rows in a column. `index` tells it from others with the same rule.
    pub(super) fn values(
        &self,
        index: usize,
        rule: &ColumnRule,
        field: &FieldRef,
        rows: Range<u64>,
        now_ms: i64,
    ) -> Result<ArrayRef> {
        let values = self.column(index, &rule.rule, field, rows.clone(), now_ms)?;
        if rule.null_rate <= 0.0 {
            return Ok(values);
        }
        let is_valid = |row| unit(draw(self.seed, index, row, u64::MAX)) >= rule.null_rate;
        let nulls = Some(NullBuffer::from_iter(rows.map(is_valid)));
        Ok(make_array(
            values.to_data().into_builder().nulls(nulls).build()?,
        ))
    }

    fn column(
        &self,
        index: usize,
        rule: &Rule,
        field: &FieldRef,
        rows: Range<u64>,
        now_ms: i64,
    ) -> Result<ArrayRef> {
        let draw = |row: u64| draw(self.seed, index, row, 0);
        let values: ArrayRef = match rule {
            Rule::Sequence { start } => Arc::new(Int64Array::from_iter_values(
                rows.map(|row| start.wrapping_add(row as i64)),
            )),
            Rule::Integer { min, max } => {
                let span = max.wrapping_sub(*min) as u128 + 1;
                let above_min = |row| match span <= 1 << 64 {
                    true => (u128::from(draw(row)) * span) >> 64,
                    // DECIMALs of 20 digits and more.
                    false => {
                        let low = self::draw(self.seed, index, row, 1);
                        (u128::from(draw(row)) << 64 | u128::from(low)) % span
                    }
                };
                let values = rows.map(|row| min.wrapping_add(above_min(row) as i128));
                match field.data_type() {
                    DataType::Decimal128(precision, scale) => Arc::new(
                        Decimal128Array::from_iter_values(values)
                            .with_precision_and_scale(*precision, *scale)?,
                    ),
                    _ => Arc::new(Int64Array::from_iter_values(
                        values.map(|value| value as i64),
                    )),
                }
            }
            Rule::Float { min, max } => Arc::new(Float64Array::from_iter_values(
                rows.map(|row| min + (max - min) * unit(draw(row))),
            )),
            Rule::Boolean => Arc::new(BooleanArray::from_iter(
                rows.map(|row| Some(draw(row) & 1 == 1)),
            )),
            Rule::Fake(value) => {
                let mut column = Column::new(field)?;
                for row in rows {
                    let mut random = SmallRng::seed_from_u64(draw(row));
                    let appended = value.append(&mut column, &mut random, now_ms);
                    appended.map_err(|reason| Error::Data(format!("datagen: {reason}")))?;
                }
                column.finish()?
            }
            Rule::Text(length) => self.texts(index, *length, rows),
            Rule::Bytes(length) => self.bytes(index, *length, rows),
            Rule::List { .. } | Rule::Map { .. } | Rule::Row(_) => {
                self.nested(index, rule, field, rows, now_ms)?
            }
            Rule::Time { max_past } => {
                let past = i64::try_from(max_past.as_millis()).unwrap_or(i64::MAX);
                let times = rows.map(|row| now_ms - (unit(draw(row)) * past as f64) as i64);
                Arc::new(TimestampMillisecondArray::from_iter_values(times))
            }
        };
        Ok(cast(&values, field.data_type())?)
    }

    fn length(&self, index: usize, length: Length, row: u64) -> usize {
        match length.varies && length.most > 0 {
            true => 1 + (draw(self.seed, index, row, 0) % length.most as u64) as usize,
            false => length.most,
        }
    }

    fn texts(&self, index: usize, length: Length, rows: Range<u64>) -> ArrayRef {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let count = (rows.end - rows.start) as usize;
        let mut builder = StringBuilder::with_capacity(count, count * length.most);
        let mut text = String::with_capacity(length.most + 16);
        for row in rows {
            let length = self.length(index, length, row);
            text.clear();
            for part in 0..length.div_ceil(16) as u64 {
                let mut word = draw(self.seed, index, row, 1 + part);
                let digits = std::array::from_fn::<u8, 16, _>(|_| {
                    let digit = DIGITS[(word & 15) as usize];
                    word >>= 4;
                    digit
                });
                text.extend(digits.map(char::from));
            }
            text.truncate(length);
            builder.append_value(&text);
        }
        Arc::new(builder.finish())
    }

    fn bytes(&self, index: usize, length: Length, rows: Range<u64>) -> ArrayRef {
        let mut builder = BinaryBuilder::new();
        for row in rows {
            let byte = |position: usize| draw(self.seed, index, row, 1 + position as u64) as u8;
            let length = self.length(index, length, row);
            builder.append_value((0..length).map(byte).collect::<Vec<_>>());
        }
        Arc::new(builder.finish())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::{Decimal128Type, Field};

    use super::*;

    #[test]
    fn decimals_fill_the_range_that_they_have() {
        let largest = 10i128.pow(38) - 1;
        let field: FieldRef = Arc::new(Field::new("d", DataType::Decimal128(38, 0), true));
        let generator = Generator {
            schema: Arc::new(arrow::datatypes::Schema::empty()),
            rules: Vec::new(),
            seed: 7,
        };
        let rule = Rule::Integer {
            min: -largest,
            max: largest,
        };
        let values = generator.column(0, &rule, &field, 0..1000, 0).unwrap();
        let values = values.as_primitive::<Decimal128Type>().values();
        assert!(values.iter().all(|value| value.abs() <= largest));
        for range in [-largest..-largest / 2, 0..largest / 2, largest / 2..largest] {
            assert!(values.iter().any(|value| range.contains(value)));
        }
    }
}
