//! With default options, each format reads back the values at the edges of each type.

use std::fs::File;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use weir_connectors_api::OptionReader;
use weir_connectors_api::testing::options;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Batch, Error, Result};

use crate::json::{JsonEncoder, JsonOptions};
use crate::{EncodedRecords, Format};

fn format(name: &str) -> Format {
    let options = options(&[("format", name)]);
    Format::required(&OptionReader::new("filesystem", &options), "").unwrap()
}

fn array(of: LogicalType) -> LogicalType {
    LogicalType::Array(Box::new(LogicalField::nullable(of)))
}

/// Each type with a JSON array of its values.
fn edges() -> Vec<(LogicalType, &'static str)> {
    use LogicalType::*;
    let text = LogicalField::nullable(VarChar(u32::MAX));
    vec![
        (Boolean, "[true, false]"),
        (TinyInt, "[-128, 127]"),
        (SmallInt, "[-32768, 32767]"),
        (Int, "[-2147483648, 2147483647]"),
        (BigInt, "[-9223372036854775808, 9223372036854775807]"),
        (
            Float,
            r#"["NaN", "Infinity", "-Infinity", -0.0, 1.4e-45, 3.4028235e38, 0.1]"#,
        ),
        (
            Double,
            r#"["NaN", "Infinity", "-Infinity", -0.0, 4.9e-324, 1.7976931348623157e308]"#,
        ),
        (
            Decimal(38, 0),
            r#"["-99999999999999999999999999999999999999", "1e37", 0]"#,
        ),
        (
            Decimal(38, 38),
            r#"["0.99999999999999999999999999999999999999", "-1e-38"]"#,
        ),
        (Decimal(5, 2), "[100, 5.00, -0.01]"),
        (
            text.logical_type.clone(),
            r##"["", " a ", "\ufeffa", "#a", "\"", "a,b;c\r\n\\", "null", "\u0000", "😀"]"##,
        ),
        (VarBinary(u32::MAX), r#"["", "AA==", "/wo="]"#),
        (
            Date,
            r#"["0001-01-01", "1582-10-10", "9999-12-31", "+10000-01-01", "-0001-12-31"]"#,
        ),
        (
            Uuid,
            r#"["00000000-0000-0000-0000-000000000000", "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF", "{a0eebc999c0b4ef8bb6d6bb9bd380a11}"]"#,
        ),
        (
            array(Uuid),
            r#"[[], [null, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"]]"#,
        ),
        (Time(3), r#"["00:00:00", "23:59:59.999"]"#),
        (
            Timestamp(3),
            r#"["0001-01-01 00:00:00", "1969-12-31 23:59:59.999", "+10000-01-01 00:00:00"]"#,
        ),
        (
            Timestamp(6),
            r#"["1970-01-01 00:00:00.000001", "9999-12-31 23:59:59.999999"]"#,
        ),
        (TimestampLtz(3), r#"["1969-12-31 23:59:59.999Z"]"#),
        (TimestampLtz(6), r#"["0001-01-01 00:00:00.000001Z"]"#),
        (
            Timestamp(9),
            r#"["1677-09-21 00:12:43.145225", "2262-04-11 23:47:16.854775"]"#,
        ),
        (IntervalDayTime, "[-1]"),
        (array(IntervalYearMonth), "[[1, -1]]"),
        (
            array(VarChar(u32::MAX)),
            r#"[[], [""], ["", null, " a,\"b\n"], [null, null]]"#,
        ),
        (array(Double), r#"[["NaN", null, -0.0]]"#),
        (array(array(Int)), "[[], [[]], [null], [[null]]]"),
        (
            Map(Box::new(text.clone()), Box::new(text.clone())),
            r#"[{}, {"": null, "a": ""}]"#,
        ),
        (
            Row(vec![("a".to_owned(), text.clone()), ("b".to_owned(), text)]),
            r#"[{}, {"a": ""}]"#,
        ),
    ]
}

fn rows(of: &LogicalType, values: &str) -> RecordBatch {
    let table = Arc::new(Schema::new([LogicalField::nullable(of.clone())
        .to_field("v")
        .into()]));
    let values: Vec<serde_json::Value> = serde_json::from_str(values).unwrap();
    let records: String = values
        .iter()
        .map(|value| format!(r#"{{"v": {value}}}"#))
        .collect();
    let mut json = format("json").decoder(&table, &table).unwrap();
    json.decode(&[records.as_bytes(), b"{}"]).unwrap().columns
}

fn through_records(format: &Format, rows: &RecordBatch) -> Result<RecordBatch> {
    let table: SchemaRef = rows.schema();
    let mut records = EncodedRecords::default();
    format
        .encoder(&table)?
        .encode(&Batch::inserts(rows.clone()), &mut records)?;
    let read = format
        .decoder(&table, &table)?
        .decode(&Vec::from_iter(records.iter()));
    Ok(read.unwrap().columns)
}

fn through_file(format: &Format, rows: &RecordBatch) -> Result<RecordBatch> {
    let container = format.container().unwrap();
    container.check_writable(&rows.schema())?;
    container.check_rows(rows)?;
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut writer = container.create(file.reopen().unwrap(), &rows.schema())?;
    writer.write(rows)?;
    writer.finish()?;
    let mut read = container
        .open(File::open(&file).unwrap(), &rows.schema(), 0)
        .unwrap();
    Ok(read.next().unwrap().unwrap().valid)
}

type RoundTrip = fn(&Format, &RecordBatch) -> Result<RecordBatch>;

#[test]
fn a_type_is_read_back_or_refused_at_the_start() {
    let intervals = [
        LogicalType::IntervalDayTime,
        array(LogicalType::IntervalYearMonth),
    ];
    let not_avro = [&intervals[..], &[LogicalType::Timestamp(9)]].concat();
    let text = Box::new(LogicalField::nullable(LogicalType::VarChar(u32::MAX)));
    let not_csv = [
        array(array(LogicalType::Int)),
        LogicalType::Map(text.clone(), text),
    ];
    let formats: [(&str, RoundTrip, &[LogicalType]); 8] = [
        ("json", through_records, &[]),
        ("debezium-json", through_records, &[]),
        ("canal-json", through_records, &[]),
        ("maxwell-json", through_records, &[]),
        ("csv", through_records, &not_csv),
        ("avro", through_records, &not_avro),
        ("avro", through_file, &not_avro),
        ("parquet", through_file, &intervals),
    ];
    for (name, round_trip, refused) in formats {
        for (of, values) in edges() {
            let rows = rows(&of, values);
            let read = round_trip(&format(name), &rows);
            if refused.contains(&of) {
                let is_refused =
                    matches!(&read, Err(Error::Config(message)) if message.contains("column 'v'"));
                assert!(is_refused, "{name}, {of}: {read:?}");
            } else {
                assert_eq!(read.unwrap(), rows, "{name}, {of}");
            }
        }
    }
}

#[test]
fn text_formats_keep_the_first_and_last_nanosecond() {
    let values = r#"["1677-09-21 00:12:43.145224192", "2262-04-11 23:47:16.854775807"]"#;
    let rows = rows(&LogicalType::Timestamp(9), values);
    for name in ["json", "csv"] {
        assert_eq!(through_records(&format(name), &rows).unwrap(), rows);
    }
}

#[test]
fn an_avro_file_is_not_written_with_other_names() {
    let inner = vec![(
        "unit price".to_owned(),
        LogicalField::nullable(LogicalType::Int),
    )];
    let rows = rows(&array(LogicalType::Row(inner)), r#"[[{"unit price": 1}]]"#);
    let error = through_file(&format("avro"), &rows).unwrap_err();
    assert!(
        matches!(&error, Error::Config(message) if message.contains("'unit price'")),
        "{error}"
    );
}

#[test]
fn a_row_does_not_fail_for_the_nested_values_of_others() {
    let values = r#"[["2026-01-01 00:00:00.000000001"], ["2026-01-01 00:00:00"]]"#;
    let rows = rows(&array(LogicalType::Timestamp(9)), values);
    let parquet = format("parquet");
    assert!(through_file(&parquet, &rows.slice(0, 1)).is_err());
    let valid = rows.slice(1, 2);
    assert_eq!(through_file(&parquet, &valid).unwrap(), valid);
}

#[test]
fn nan_is_not_written_against_a_json_schema() {
    let options = JsonOptions {
        requires_finite_numbers: true,
        ..JsonOptions::default()
    };
    let rows = rows(&LogicalType::Double, r#"["NaN", 1.5]"#);
    let mut encoder = JsonEncoder::new(rows.schema(), options).unwrap();
    assert!(matches!(encoder.encode_rows(&rows), Err(Error::Data(_))));
    assert_eq!(
        encoder.encode_rows(&rows.slice(1, 1)).unwrap(),
        [r#"{"v":1.5}"#]
    );
}
