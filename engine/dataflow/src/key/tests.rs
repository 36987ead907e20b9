use std::sync::Arc;

use super::*;
use crate::testing::{batch, format_rows, schema};

fn all_types() -> arrow::datatypes::SchemaRef {
    schema(&[
        ("a", DataType::Int64),
        ("b", DataType::Utf8),
        ("c", DataType::Boolean),
        ("d", DataType::Decimal128(10, 2)),
        ("e", DataType::Timestamp(TimeUnit::Millisecond, None)),
        ("f", DataType::Float64),
        ("g", DataType::Int16),
        ("h", DataType::Date32),
        ("i", DataType::Float32),
        ("j", DataType::Utf8),
    ])
}

#[test]
fn every_type_and_null_survives() {
    let schema = all_types();
    let long = "x".repeat(300);
    let text = format!(
        "1 {long} true 1.25 2020-01-01T00:00:00 1.5 7 2020-01-02 2.5 tail
         null null null null null null null null null null
         -5 y false -9.00 1960-01-01T00:00:00 -0.5 -7 1969-01-02 -2.5 null"
    );
    let rows = batch(&schema, &text).unwrap();
    let encoder = KeyEncoder::new(&schema, &(0..10).collect::<Vec<_>>()).unwrap();
    let keys = encoder.encode_batch(rows.data()).unwrap();
    let keys: Vec<&[u8]> = keys.iter().collect();
    assert_eq!(keys[1], [0xff, 0x03]);
    let decoded =
        RecordBatch::try_new(Arc::clone(&schema), encoder.decode(&keys).unwrap()).unwrap();
    assert_eq!(
        format_rows(&crate::Batch::inserts(decoded)).unwrap(),
        format_rows(&rows).unwrap()
    );
}

#[test]
fn the_short_way_to_a_hash_gives_the_hash_of_the_key() {
    let schema = schema(&[("a", DataType::Int64), ("b", DataType::Utf8)]);
    for text in ["1 a\n2 b\n-3 c", "1 a\nnull b\n-3 c"] {
        let rows = batch(&schema, text).unwrap();
        for columns in [&[0][..], &[1], &[0, 1], &[]] {
            let encoder = KeyEncoder::new(&schema, columns).unwrap();
            let mut hashes = vec![1, 2];
            encoder.hashes(rows.data(), &mut hashes).unwrap();
            let keys = encoder.encode_batch(rows.data()).unwrap();
            assert_eq!(hashes, keys.iter().map(hash_key).collect::<Vec<_>>());
        }
    }
}

#[test]
fn the_encoding_is_fixed() {
    let schema = schema(&[("a", DataType::Int64), ("b", DataType::Utf8)]);
    let rows = batch(&schema, "258 ab").unwrap();
    let encode = |columns: &[usize]| {
        let encoder = KeyEncoder::new(&schema, columns).unwrap();
        encoder.encode_batch(rows.data()).unwrap().get(0).to_vec()
    };
    assert_eq!(encode(&[0]), [0, 2, 1, 0, 0, 0, 0, 0, 0]);
    assert_eq!(encode(&[1, 0]), [0, 2, 97, 98, 2, 1, 0, 0, 0, 0, 0, 0]);
    assert_eq!(encode(&[0, 1]), [0, 2, 1, 0, 0, 0, 0, 0, 0, 97, 98]);
    assert!(encode(&[]).is_empty());
}

#[test]
fn zeros_and_nans_are_one_key_and_slices_work() {
    let schema = schema(&[("a", DataType::Float64)]);
    let values = arrow::array::Float64Array::from(vec![9.0, 0.0, -0.0, f64::NAN, -f64::NAN]);
    let rows = RecordBatch::try_new(Arc::clone(&schema), vec![Arc::new(values)]).unwrap();
    let encoder = KeyEncoder::new(&schema, &[0]).unwrap();
    let keys = encoder.encode_batch(&rows.slice(1, 4)).unwrap();
    assert_eq!(keys.get(0), keys.get(1));
    assert_eq!(keys.get(2), keys.get(3));
    assert_ne!(keys.get(0), keys.get(2));
}

#[test]
fn broken_keys_are_refused() {
    let encoder = KeyEncoder::new(&all_types(), &[0, 1]).unwrap();
    assert!(encoder.decode(&[&[0, 1, 2]]).is_err());
    assert!(encoder.decode(&[&[]]).is_err());
}

#[test]
fn nested_columns_are_bytes() {
    use arrow::array::ListArray;
    use arrow::datatypes::{Field, Int32Type};
    let lists = ListArray::from_iter_primitive::<Int32Type, _, _>(vec![
        Some(vec![Some(1), None]),
        None,
        Some(vec![]),
    ]);
    let fields = vec![
        Field::new("tags", lists.data_type().clone(), true),
        Field::new("n", DataType::Int32, true),
    ];
    let schema = Arc::new(Schema::new(fields));
    let numbers = arrow::array::Int32Array::from(vec![1, 2, 3]);
    let rows = RecordBatch::try_new(schema.clone(), vec![Arc::new(lists), Arc::new(numbers)]);
    let rows = rows.unwrap();
    for columns in [&[0, 1], &[1, 0]] {
        let encoder = KeyEncoder::new(&schema, columns).unwrap();
        let keys = encoder.encode_batch(&rows).unwrap();
        let keys: Vec<&[u8]> = keys.iter().collect();
        for (decoded, column) in encoder.decode(&keys).unwrap().iter().zip(columns) {
            assert_eq!(decoded, rows.column(*column));
        }
    }
}

/// Rows of [`all_types`] with NULLs, repeated values and non-ASCII text, as a slice of several blocks.
fn mixed_rows() -> RecordBatch {
    let line = |row: u64| {
        let draw = |salt: u64| hash_key(&(row * 32 + salt).to_le_bytes());
        let cells = [
            (draw(10) % 3).to_string(),
            "é漢".repeat(1 + draw(11) as usize % 3 * 20),
            (draw(12) % 2 == 0).to_string(),
            format!("{row}.25"),
            "2020-01-01T00:00:00".to_owned(),
            format!("{row}.5"),
            row.to_string(),
            "2020-01-02".to_owned(),
            "2.5".to_owned(),
            "ü".repeat(1 + draw(13) as usize % 2),
        ];
        let or_null = |(salt, cell)| match draw(salt) % 5 {
            0 if salt != 6 => "null".to_owned(),
            _ => cell,
        };
        (0..).zip(cells).map(or_null).collect::<Vec<_>>().join(" ")
    };
    let lines: Vec<String> = (0..300).map(line).collect();
    let rows = batch(&all_types(), &lines.join("\n")).unwrap();
    rows.data().slice(3, 290)
}

#[test]
fn any_choice_of_columns_is_decoded_and_projected() {
    let rows = mixed_rows();
    let encoder = KeyEncoder::new(&all_types(), &(0..10).collect::<Vec<_>>()).unwrap();
    let keys = encoder.encode_batch(&rows).unwrap();
    let keys: Vec<&[u8]> = keys.iter().collect();
    for choice in [0, 1, 2, 0b110, 0b10_0000_0011, 0b1_0101_1000, 0x3ff] {
        let wanted: Vec<bool> = (0..10).map(|column| choice >> column & 1 == 1).collect();
        let decoded = encoder.decode_only(&keys, &wanted).unwrap();
        assert_eq!(decoded.len(), 10);
        for ((found, column), wanted) in decoded.iter().zip(rows.columns()).zip(&wanted) {
            match wanted {
                true => assert_eq!(found, column),
                false => assert_eq!((found.data_type(), found.len()), (&DataType::Null, 290)),
            }
        }
        let columns: Vec<usize> = (0..10).filter(|column| wanted[*column]).collect();
        let expected = KeyEncoder::new(&all_types(), &columns).unwrap();
        let expected = expected.encode_batch(&rows).unwrap();
        let mut projected = vec![Vec::new(); keys.len()];
        for (row, key) in keys.iter().enumerate() {
            encoder.project(key, &wanted, &mut projected[row]).unwrap();
            for other in 0..row {
                let is_same = expected.get(row) == expected.get(other);
                assert_eq!(projected[row] == projected[other], is_same);
            }
        }
    }
    let nulls = encoder.decode(&[&encoder.nulls()]).unwrap();
    assert!(nulls.iter().all(|column| column.is_null(0)));
}

#[test]
fn a_single_column_is_encoded_alike_with_and_without_nulls() {
    let schema = schema(&[("a", DataType::Int64)]);
    let rows = batch(&schema, "null\n-1\n258\n7").unwrap();
    let encoder = KeyEncoder::new(&schema, &[0]).unwrap();
    let general = encoder.encode_batch(rows.data()).unwrap();
    let (mut keys, slice) = (general.clone(), rows.data().slice(1, 3));
    encoder.encode_into(&slice, &mut keys).unwrap();
    assert!(keys.iter().eq(general.iter().skip(1)));
}
