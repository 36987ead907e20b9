use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Schema;
use proptest::prelude::*;
use weir_connectors_api::OptionReader;
use weir_connectors_api::testing::options;
use weir_dataflow::Batch;
use weir_dataflow::testing::format_rows;
use weir_dataflow::types::LogicalType::{
    BigInt, Boolean, Date, Decimal, Double, Float, Int, Time, Timestamp, TinyInt,
};
use weir_dataflow::types::{LogicalField, LogicalType};

use crate::{DecodeError, Decoded, Format};

/// Reads one value with some options of the format.
fn decode(
    format: &str,
    flags: &[(&str, &str)],
    column: &LogicalType,
    value: &str,
) -> Result<Decoded, DecodeError> {
    let mut given = options(&[("format", format)]);
    given.extend(
        flags
            .iter()
            .map(|(name, value)| (format!("{format}.{name}"), (*value).to_owned())),
    );
    let record = match format {
        "csv" => value.to_owned(),
        "json" => format!(r#"{{"a":{value}}}"#),
        _ => format!(r#"{{"op":"c","after":{{"a":{value}}}}}"#),
    };
    let field = LogicalField::nullable(column.clone()).to_field("a");
    let schema = Arc::new(Schema::new(vec![field]));
    let format = Format::required(&OptionReader::new("test", &given), "").unwrap();
    format
        .decoder(&schema, &schema)
        .unwrap()
        .decode(&[record.as_bytes()])
}

const FORMATS: [&str; 3] = ["json", "csv", "debezium-json"];
const LOSSLESS: (&str, &str) = ("lossless", "true");
const LOSSY: (&str, &str) = ("lossless", "false");

/// The value as a text, or the reason of the error.
fn read(format: &str, flags: &[(&str, &str)], column: &LogicalType, value: &str) -> String {
    match decode(format, flags, column, value) {
        Ok(decoded) => format_rows(&Batch::inserts(decoded.columns))
            .unwrap()
            .concat(),
        Err(error) => format!("error: {}", error.reason),
    }
}

#[test]
fn other_spellings_lose_nothing() {
    for (column, value, expected) in [
        (Int, "19.0", "19"),
        (TinyInt, "-1.20e2", "-120"),
        (BigInt, "9007199254740993.0", "9007199254740993"),
        (Boolean, "1", "true"),
        (Boolean, "0", "false"),
        (Boolean, r#""t""#, "true"),
        (Boolean, r#""Y""#, "true"),
        (Boolean, r#""no""#, "false"),
        (Double, "0.10000000000000001", "0.1"),
        (Double, r#""-Infinity""#, "-inf"),
        (Decimal(3, 1), "1.50", "1.5"),
        (Time(3), r#""10:00:00.1230""#, "10:00:00.123"),
    ] {
        for format in FORMATS {
            for flags in [&[][..], &[LOSSLESS], &[LOSSY]] {
                let found = read(format, flags, &column, value);
                assert_eq!(
                    found,
                    format!("+I {expected}"),
                    "{format} {flags:?} {value}"
                );
            }
        }
    }
}

#[test]
fn rounding_is_refused_only_on_request() {
    for (column, value, expected, cause) in [
        (Int, r#""007""#, "7", "leading zero"),
        (Double, r#""+49""#, "49.0", "plus sign"),
        (Double, "9007199254740993", "9007199254740992.0", "digits"),
        (Double, "1e-999", "0.0", "digits"),
        (Float, "0.10000000000000001", "0.1", "digits"),
        (Decimal(5, 2), "19.999", "20.00", "digits"),
        (
            Time(3),
            r#""10:00:00.1234""#,
            "10:00:00.123",
            "milliseconds",
        ),
        (
            Timestamp(3),
            r#""1965-01-01 10:00:00.123999""#,
            "1965-01-01T10:00:00.123",
            "precision",
        ),
    ] {
        for format in FORMATS {
            assert_eq!(read(format, &[], &column, value), format!("+I {expected}"));
            let error = read(format, &[LOSSLESS], &column, value);
            assert!(error.contains(cause), "{format} {value}: {error}");
        }
    }
}

#[test]
fn digits_beyond_a_declared_precision_are_a_loss() {
    for (column, kept, changed) in [
        (Time(0), r#""10:00:00.000""#, r#""10:00:00.5""#),
        (
            Timestamp(1),
            r#""2026-01-01 10:00:00.10""#,
            r#""2026-01-01 10:00:00.15""#,
        ),
    ] {
        for format in FORMATS {
            assert!(read(format, &[LOSSLESS], &column, kept).starts_with("+I"));
            let error = read(format, &[LOSSLESS], &column, changed);
            assert!(error.contains("precision"), "{format} {changed}: {error}");
        }
    }
}

#[test]
fn a_fraction_is_dropped_only_on_request() {
    for format in FORMATS {
        for flags in [&[][..], &[LOSSLESS]] {
            let error = read(format, flags, &Int, "19.99");
            assert!(error.contains("'lossless' to 'false'"), "{error}");
        }
        assert_eq!(read(format, &[LOSSY], &Int, "-19.99"), "+I -19");
    }
}

#[test]
fn no_option_substitutes_another_value() {
    for (column, value, cause) in [
        (TinyInt, "300", "out of range"),
        (Int, "3000000000.5", "INT"),
        (BigInt, "9223372036854775808", "out of range"),
        (Decimal(5, 2), "123456.78", "out of range"),
        (Float, "1e39", "out of range"),
        (Double, "1e999", "out of range"),
        (Boolean, "2", "BOOLEAN"),
        (Boolean, r#""maybe""#, "BOOLEAN"),
        (Date, r#""2026-02-30""#, "no such day"),
        (Timestamp(3), r#""2026-04-31 10:00:00""#, "no such day"),
    ] {
        for format in FORMATS {
            for flags in [&[][..], &[LOSSLESS], &[LOSSY]] {
                let error = read(format, flags, &column, value);
                assert!(error.contains(cause), "{format} {flags:?} {value}: {error}");
            }
            let tolerated = decode(format, &[("ignore-parse-errors", "true")], &column, value);
            assert_eq!(tolerated.unwrap().nulled.len(), 1, "{format} {value}");
        }
    }
}

#[test]
fn json_in_a_string_keeps_its_numbers() {
    let array = "[0.12345678901234567890123,9.90]";
    let decoded = decode("json", &[], &LogicalType::VarChar(u32::MAX), array).unwrap();
    assert_eq!(decoded.columns.column(0).as_string::<i32>().value(0), array);
}

proptest! {
    #[test]
    fn every_printed_double_fits(value in any::<f64>()) {
        for text in [ryu::Buffer::new().format(value).to_owned(), format!("{value:.16e}")] {
            prop_assert!(super::fits_double(&text), "{}", text);
        }
    }
}
