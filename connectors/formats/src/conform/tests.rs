use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Float32Array, Float64Array,
    Int32Array, Int64Array, NullArray, RecordBatch, StringArray, StructArray,
    Time64MicrosecondArray, TimestampMicrosecondArray, TimestampMillisecondArray, UInt64Array,
};
use arrow::datatypes::{DataType, Field, Schema};
use weir_dataflow::Batch;
use weir_dataflow::testing::format_rows;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::{Purpose, Rules, batch, find};
use crate::scalar::Tolerance;

const STRING: LogicalType = LogicalType::VarChar(u32::MAX);

fn read(column: ArrayRef, to: &LogicalType) -> Result<String, String> {
    let rows = RecordBatch::try_from_iter([("a", column)]).unwrap();
    let field = LogicalField::nullable(to.clone()).to_field("a");
    let rows = batch(
        &rows,
        &Arc::new(Schema::new(vec![field])),
        Purpose::ReadParquet,
    );
    let rows = format_rows(&Batch::inserts(rows.map_err(|it| it.to_string())?)).unwrap();
    let values: Vec<&str> = rows.iter().map(|row| &row[3..]).collect();
    Ok(values.join(" "))
}

fn double(value: f64) -> ArrayRef {
    Arc::new(Float64Array::from(vec![value]))
}

fn long(value: i64) -> ArrayRef {
    Arc::new(Int64Array::from(vec![value]))
}

fn text(value: &str) -> ArrayRef {
    Arc::new(StringArray::from(vec![value]))
}

fn decimal(value: i128, scale: i8) -> ArrayRef {
    let values = Decimal128Array::from(vec![value]);
    Arc::new(values.with_precision_and_scale(38, scale).unwrap())
}

fn micros(value: i64) -> ArrayRef {
    Arc::new(TimestampMicrosecondArray::from(vec![value]).with_timezone("+02:00"))
}

#[test]
fn values_are_kept_or_rounded_to_the_declared_precision() {
    use LogicalType::{BigInt, Boolean, Date, Decimal, Double, Float, Int, Time, Timestamp};
    let cases: Vec<(ArrayRef, LogicalType, &str)> = vec![
        (double(2.0), Int, "2"),
        (double(-0.0), BigInt, "0"),
        (double(1.5), Float, "1.5"),
        (double(f64::NAN), Float, "NaN"),
        (double(12.34), Decimal(38, 18), "12.340000000000000000"),
        (double(1e-7), Decimal(10, 8), "0.00000010"),
        (
            Arc::new(Float32Array::from(vec![0.1])),
            Decimal(3, 2),
            "0.10",
        ),
        (Arc::new(Float32Array::from(vec![1.5])), Double, "1.5"),
        (long(7), LogicalType::TinyInt, "7"),
        (long(7), Double, "7.0"),
        (long(7), Decimal(3, 2), "7.00"),
        (long(1), Boolean, "true"),
        (long(7), STRING, "7"),
        (Arc::new(BooleanArray::from(vec![true])), Int, "1"),
        (decimal(1234, 2), Decimal(12, 4), "12.3400"),
        (decimal(1230, 2), Decimal(3, 1), "12.3"),
        (decimal(1200, 2), Int, "12"),
        (decimal(1234 * 10_i128.pow(16), 18), Double, "12.34"),
        (text("12"), Int, "12"),
        (text("19.0"), Int, "19"),
        (text("Y"), Boolean, "true"),
        (double(1.9), Float, "1.9"),
        (double(19.999), Decimal(5, 2), "20.00"),
        (decimal(-1235, 2), Decimal(12, 1), "-12.4"),
        (text("1.50"), Decimal(2, 1), "1.5"),
        (text("2026-01-02"), Date, "2026-01-02"),
        (
            text("1970-01-01T02:00:01+02:00"),
            LogicalType::TimestampLtz(3),
            "1970-01-01T00:00:01Z",
        ),
        (Arc::new(BinaryArray::from_vec(vec![b"abc"])), STRING, "abc"),
        (micros(-1), Timestamp(3), "1969-12-31T23:59:59.999"),
        (micros(1), Timestamp(9), "1970-01-01T00:00:00.000001"),
        (micros(86_400_000_000), Date, "1970-01-02"),
        (micros(5), BigInt, "5"),
        (
            Arc::new(Date32Array::from(vec![1])),
            Timestamp(6),
            "1970-01-02T00:00:00",
        ),
        (Arc::new(Int32Array::from(vec![1])), Date, "1970-01-02"),
        (
            Arc::new(Time64MicrosecondArray::from(vec![1_500_000])),
            Time(3),
            "00:00:01.500",
        ),
        (Arc::new(NullArray::new(1)), Date, "null"),
    ];
    for (column, to, expected) in cases {
        let found = read(column.clone(), &to);
        assert_eq!(found.as_deref(), Ok(expected), "{column:?} as {to}");
    }
}

#[test]
fn conversions_that_change_a_value_are_errors() {
    use LogicalType::{BigInt, Boolean, Date, Decimal, Double, Float, Int, Time, Timestamp};
    let (loss, never) = ("without loss", "change the column's type");
    let array = LogicalType::Array(Box::new(LogicalField::nullable(BigInt)));
    let far = Arc::new(TimestampMillisecondArray::from(vec![253_402_214_400_000]));
    let cases: Vec<(ArrayRef, LogicalType, &str)> = vec![
        (double(1.9), Int, loss),
        (double(f64::NAN), Int, loss),
        (double(1e300), Float, loss),
        (long(1 << 40), Int, loss),
        (long(2), Boolean, loss),
        (long(1000), Decimal(4, 2), loss),
        (Arc::new(UInt64Array::from(vec![u64::MAX])), BigInt, loss),
        (decimal(1234, 2), Decimal(3, 2), loss),
        (decimal(1234, 2), Int, loss),
        (text("1.9"), Int, loss),
        (text("1e999"), Double, loss),
        (text("2026-02-30"), Date, loss),
        (double(999.999), Decimal(5, 2), loss),
        (decimal(999_999, 3), Decimal(5, 2), loss),
        (text("2026-01-02 03:04:05"), Date, loss),
        (Arc::new(BinaryArray::from_vec(vec![b"\xff"])), STRING, loss),
        (micros(1), Date, loss),
        (micros(1), Time(3), never),
        (long(1), LogicalType::VarBinary(u32::MAX), never),
        (long(1), array, never),
        (double(1.0), Timestamp(3), never),
        (long(1), Timestamp(3), "no time unit"),
        (far, Timestamp(9), "1677-09-21 to 2262-04-11"),
    ];
    for (column, to, expected) in cases {
        let found = read(column.clone(), &to);
        let is_named =
            |error: &String| error.starts_with("field 'a': ") && error.contains(expected);
        assert!(
            found.as_ref().is_err_and(is_named),
            "{column:?} as {to}: {found:?}"
        );
    }
}

#[test]
fn values_under_a_null_row_are_not_converted() {
    let texts: ArrayRef = Arc::new(StringArray::from(vec!["", "7"]));
    let fields = vec![Field::new("x", DataType::Utf8, false)];
    let rows = StructArray::new(fields.into(), vec![texts], Some(vec![false, true].into()));
    let required = LogicalField {
        logical_type: LogicalType::Int,
        nullable: false,
    };
    let row = |name: &str| LogicalType::Row(vec![(name.to_owned(), required.clone())]);
    assert_eq!(read(Arc::new(rows), &row("x")).unwrap(), "null {x: 7}");

    let numbers: ArrayRef = Arc::new(Int32Array::from(vec![Some(1), None]));
    let rows = StructArray::try_from(vec![("x", numbers)]).unwrap();
    let error = read(Arc::new(rows), &row("x")).unwrap_err();
    assert_eq!(error, "field 'a.x': NULL for a NOT NULL column");
}

#[test]
fn an_exact_name_wins_over_one_in_another_case() {
    let columns = |names: &[&str]| {
        let fields = names
            .iter()
            .map(|name| Field::new(*name, DataType::Null, true));
        fields.collect()
    };
    assert_eq!(find(&["ID", "id"], "id", &columns(&["id"])), Ok(Some(1)));
    assert_eq!(
        find(&["x", "ÜBER"], "über", &columns(&["über"])),
        Ok(Some(1))
    );
    assert_eq!(find(&["id"], "ID", &columns(&["id", "ID"])), Ok(None));
    let ambiguous = find(&["ID", "id"], "Id", &columns(&["Id"])).unwrap_err();
    assert!(ambiguous.to_string().contains("both 'ID' and 'id'"));
}

#[test]
fn lossless_rules_refuse_only_values_that_would_change() {
    let time = |value| -> ArrayRef { Arc::new(Time64MicrosecondArray::from(vec![value])) };
    let rules = Rules {
        purpose: Purpose::ReadAvro,
        tolerance: Tolerance::Nothing,
    };
    for (kept, changed, to) in [
        (micros(-2_000), micros(-1_500), LogicalType::Timestamp(3)),
        (time(2_000), time(2_001), LogicalType::Time(3)),
        (time(2_000_000), time(2_001_000), LogicalType::Time(0)),
        (micros(-200), micros(-150), LogicalType::Timestamp(4)),
        (
            text("2026-01-01 10:00:00.123000"),
            text("2026-01-01 10:00:00.1234"),
            LogicalType::Timestamp(3),
        ),
        (long(1 << 53), long((1 << 53) + 1), LogicalType::Double),
        (double(1.5), double(1.9), LogicalType::Float),
        (double(1.23), double(1.239), LogicalType::Decimal(5, 2)),
        (text("1.230"), text("1.239"), LogicalType::Decimal(5, 2)),
        (
            decimal(1230, 2),
            decimal(1234, 2),
            LogicalType::Decimal(12, 1),
        ),
        (
            decimal(1, 2),
            decimal(10_i128.pow(20) + 1, 2),
            LogicalType::Double,
        ),
    ] {
        let schema = Arc::new(Schema::new(vec![LogicalField::nullable(to).to_field("a")]));
        let [kept, changed] =
            [kept, changed].map(|column| RecordBatch::try_from_iter([("a", column)]).unwrap());
        assert!(batch(&kept, &schema, rules).is_ok(), "{kept:?}");
        assert!(batch(&changed, &schema, rules).is_err(), "{changed:?}");
        assert!(batch(&changed, &schema, Purpose::ReadAvro).is_ok());
    }
}

#[test]
fn a_fraction_is_dropped_on_request_but_nothing_wraps() {
    let rules = Rules {
        purpose: Purpose::ReadParquet,
        tolerance: Tolerance::Fractions,
    };
    let field = LogicalField::nullable(LogicalType::TinyInt).to_field("a");
    let read = |column| {
        let rows = RecordBatch::try_from_iter([("a", column)]).unwrap();
        let rows = batch(&rows, &Arc::new(Schema::new(vec![field.clone()])), rules).ok()?;
        format_rows(&Batch::inserts(rows)).unwrap().pop()
    };
    for column in [double(-19.99), decimal(-1999, 2), text("-19.99")] {
        assert_eq!(read(column).as_deref(), Some("+I -19"));
    }
    for column in [
        double(300.5),
        double(f64::NAN),
        decimal(3005, 1),
        long(300),
        text("300"),
    ] {
        assert_eq!(read(column), None);
    }
}
