//! Values that consist of others: ARRAY, MAP, MULTISET and ROW.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, ListArray, MapArray, RecordBatch, StructArray, UInt32Array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::take;
use arrow::datatypes::{DataType, FieldRef, Fields, Schema};
use weir_connectors_formats::column::map_fields;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Error, Result};

use super::columns::Generator;
use super::options::{ColumnRule, Rule};

/// Parts that a column can have without getting the random numbers of another column's.
const PARTS: usize = 1024;

impl Generator {
    /// The elements of row n are the rows from n times the length on of a column of their own.
    pub(super) fn nested(
        &self,
        index: usize,
        rule: &Rule,
        field: &FieldRef,
        rows: Range<u64>,
        now_ms: i64,
    ) -> Result<ArrayRef> {
        let number = (rows.end - rows.start) as usize;
        let part = |place: usize, rule: &ColumnRule, field: &FieldRef, length: usize| {
            let index = index.wrapping_add(1).wrapping_mul(PARTS);
            let elements = rows.start * length as u64..rows.end * length as u64;
            self.values(index.wrapping_add(place), rule, field, elements, now_ms)
        };
        match (rule, field.data_type()) {
            (Rule::List { length, element }, DataType::List(inner)) => {
                let values = part(0, element, inner, *length)?;
                let offsets = OffsetBuffer::from_lengths(std::iter::repeat_n(*length, number));
                let list = ListArray::try_new(Arc::clone(inner), offsets, values, None)?;
                Ok(Arc::new(list))
            }
            (Rule::Map { length, key, value }, DataType::Map(entries, is_sorted)) => {
                let (key_field, value_field) = map_fields(entries)?;
                let keys = part(0, key, key_field, *length)?;
                let values = part(1, value, value_field, *length)?;
                let (kept, lengths) = distinct(key_field, &keys, *length, number)?;
                let fields = vec![Arc::clone(key_field), Arc::clone(value_field)];
                let columns = vec![take(&keys, &kept, None)?, take(&values, &kept, None)?];
                let pairs = StructArray::try_new(Fields::from(fields), columns, None)?;
                let (entries, offsets) = (Arc::clone(entries), OffsetBuffer::from_lengths(lengths));
                let map = MapArray::try_new(entries, offsets, pairs, None, *is_sorted)?;
                Ok(Arc::new(map))
            }
            (Rule::Row(rules), DataType::Struct(fields)) => {
                let columns = fields.iter().enumerate().map(|(place, field)| {
                    let rule = rules.iter().find(|(name, _)| name == field.name());
                    let (_, rule) = rule.ok_or_else(|| changed(field))?;
                    part(place, rule, field, 1)
                });
                let columns = columns.collect::<Result<Vec<_>>>()?;
                let row = StructArray::try_new_with_length(fields.clone(), columns, None, number)?;
                Ok(Arc::new(row))
            }
            _ => Err(changed(field)),
        }
    }
}

fn changed(field: &FieldRef) -> Error {
    let name = field.name();
    Error::Internal(format!("datagen: column '{name}' has changed its type"))
}

/// Places of the entries that stay, and how many each of `maps` maps has then: a map has a key once.
fn distinct(
    field: &FieldRef,
    keys: &ArrayRef,
    length: usize,
    maps: usize,
) -> Result<(UInt32Array, Vec<usize>)> {
    let schema = Arc::new(Schema::new(vec![Arc::clone(field)]));
    let batch = RecordBatch::try_new(Arc::clone(&schema), vec![Arc::clone(keys)])?;
    let encoded = KeyEncoder::new(&schema, &[0])?.encode_batch(&batch)?;
    let (mut kept, mut lengths) = (Vec::new(), Vec::with_capacity(maps));
    for map in 0..maps {
        let before = kept.len();
        let mut seen = HashSet::new();
        let entries = map * length..(map + 1) * length;
        let first = entries.filter(|entry| seen.insert(encoded.get(*entry)));
        kept.extend(first.map(|entry| entry as u32));
        lengths.push(kept.len() - before);
    }
    Ok((UInt32Array::from(kept), lengths))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Array, AsArray};
    use arrow::datatypes::Int32Type;
    use weir_connectors_api::OptionReader;
    use weir_connectors_api::testing::options;
    use weir_dataflow::types::{LogicalField, LogicalType};

    use super::super::options::DatagenOptions;
    use super::*;

    const ROWS: usize = 100;

    fn read(logical: LogicalType, pairs: &[(&str, &str)]) -> Result<ArrayRef> {
        let field = LogicalField::nullable(logical).to_field("f");
        let schema = Arc::new(Schema::new(vec![field]));
        let options = options(pairs);
        let read = DatagenOptions::read(OptionReader::new("datagen", &options), &schema)?;
        let generator = Generator {
            schema,
            rules: read.columns,
            seed: 7,
        };
        Ok(Arc::clone(generator.batch(50, ROWS, 0)?.column(0)))
    }

    fn boxed(logical: LogicalType) -> Box<LogicalField> {
        Box::new(LogicalField::nullable(logical))
    }

    #[test]
    fn an_array_has_elements_by_a_rule_of_their_own() {
        let array = LogicalType::Array(boxed(LogicalType::Int));
        let bounds = [("fields.f.element.min", "1"), ("fields.f.element.max", "9")];
        let arrays = read(array.clone(), &bounds).unwrap();
        assert_eq!(arrays.len(), ROWS);
        for numbers in arrays.as_list::<i32>().iter() {
            let numbers = numbers.unwrap();
            assert_eq!(numbers.len(), 3);
            let numbers = numbers.as_primitive::<Int32Type>();
            assert!(numbers.values().iter().all(|n| (1..=9).contains(n)));
        }
        let longer = read(array, &[("fields.f.length", "5")]).unwrap();
        assert_eq!(longer.as_list::<i32>().value_length(0), 5);
    }

    #[test]
    fn a_map_has_a_key_once() {
        let map = LogicalType::Map(boxed(LogicalType::Int), boxed(LogicalType::Boolean));
        let bounds = [("fields.f.key.min", "1"), ("fields.f.key.max", "2")];
        let maps = read(map, &bounds).unwrap();
        let maps = maps.as_map();
        let lengths: HashSet<i32> = (0..ROWS).map(|row| maps.value_length(row)).collect();
        assert_eq!(lengths, HashSet::from([1, 2]));
        let multiset = LogicalType::Multiset(boxed(LogicalType::VarChar(u32::MAX)));
        let multisets = read(multiset, &[("fields.f.element.length", "8")]).unwrap();
        assert_eq!(multisets.as_map().value_length(0), 3);
    }

    #[test]
    fn expressions_make_what_is_in_a_collection() {
        let map = LogicalType::Map(
            boxed(LogicalType::VarChar(u32::MAX)),
            boxed(LogicalType::Int),
        );
        let pairs = [
            ("fields.f.key.expression", "#{harry_potter.character}"),
            (
                "fields.f.value.expression",
                "#{number.numberBetween '5','6'}",
            ),
            ("fields.f.length", "2"),
        ];
        let maps = read(map, &pairs).unwrap();
        let values = maps.as_map().values().as_primitive::<Int32Type>();
        assert!(values.len() > ROWS && values.values().iter().all(|value| *value == 5));
        let multiset = LogicalType::Multiset(boxed(LogicalType::VarChar(u32::MAX)));
        let pairs = [("fields.f.expression", "#{harry_potter.spell}")];
        assert_eq!(read(multiset, &pairs).unwrap().len(), ROWS);
    }

    #[test]
    fn a_row_has_its_fields() {
        let fields = vec![
            ("a".to_owned(), LogicalField::nullable(LogicalType::Int)),
            (
                "b".to_owned(),
                LogicalField::nullable(LogicalType::VarChar(20)),
            ),
        ];
        let rows = read(
            LogicalType::Row(fields),
            &[
                ("fields.f.a.null-rate", "1"),
                ("fields.f.b.var-len", "true"),
            ],
        );
        let rows = rows.unwrap();
        let rows = rows.as_struct();
        assert_eq!(rows.column(0).null_count(), ROWS);
        let texts = rows.column(1).as_string::<i32>();
        let lengths: HashSet<usize> = texts.iter().flatten().map(str::len).collect();
        assert!(lengths.len() > 5 && lengths.iter().all(|length| (1..=20).contains(length)));
    }

    #[test]
    fn a_query_may_read_some_fields_of_a_row() {
        let field = |name: &str, logical| (name.to_owned(), LogicalField::nullable(logical));
        let row = |fields| {
            let column = LogicalField::nullable(LogicalType::Row(fields)).to_field("f");
            Arc::new(Schema::new(vec![column]))
        };
        let text = || field("b", LogicalType::VarChar(5));
        let table = row(vec![field("a", LogicalType::Int), text()]);
        let options = options(&[]);
        let read = DatagenOptions::read(OptionReader::new("datagen", &options), &table).unwrap();
        let generator = Generator {
            schema: row(vec![text()]),
            rules: read.columns,
            seed: 7,
        };
        let batch = generator.batch(0, ROWS, 0).unwrap();
        let texts = batch.column(0).as_struct().column(0);
        let texts = texts.as_string::<i32>();
        assert!(texts.iter().flatten().all(|text| text.len() == 5));
    }

    #[test]
    fn a_row_that_no_memory_has_room_for_is_refused() {
        let array = LogicalType::Array(boxed(LogicalType::VarChar(u32::MAX)));
        let lengths = [
            ("fields.f.length", "10000"),
            ("fields.f.element.length", "100000"),
        ];
        let error = read(array, &lengths).unwrap_err().to_string();
        assert!(error.contains("exceed 256 MiB"), "{error}");
    }

    #[test]
    fn a_text_is_not_longer_than_its_type() {
        for (logical, key, value, expected) in [
            (LogicalType::VarChar(9), "length", "10", "from 0 to 9"),
            (LogicalType::Char(9), "var-len", "true", "fixed length"),
            (LogicalType::Double, "max", "-1", "0 or more"),
        ] {
            let key = format!("fields.f.{key}");
            let error = read(logical, &[(key.as_str(), value)]);
            let error = error.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
