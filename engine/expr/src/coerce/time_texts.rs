//! The calls that read dates and times from strings. Plans before 0.5.0 read some strings in another way, and their state has the results.

use weir_dataflow::types::LogicalType;

use super::types::{is_text, with_scalars};
use crate::cast::Casting;

use LogicalType as T;

const READERS: [&str; 6] = [
    "TO_DATE",
    "TO_TIMESTAMP",
    "TO_TIMESTAMP_LTZ",
    "UNIX_TIMESTAMP",
    "CONVERT_TZ",
    "__read_timestamp",
];

/// Whether a call with this first operand and this result reads a date or a timestamp from a string.
pub fn reads_time_text(function: &str, operand: &LogicalType, result: &LogicalType) -> bool {
    if Casting::of(function).is_none() {
        return is_text(operand) && READERS.contains(&function);
    }
    let has_text =
        with_scalars(operand, |of| if is_text(of) { T::Null } else { of.clone() }) != *operand;
    let without_days = |of: &LogicalType| match of {
        T::Date | T::Timestamp(_) | T::TimestampLtz(_) => T::Null,
        other => other.clone(),
    };
    has_text && with_scalars(result, without_days) != *result && operand != result
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use datafusion_expr::{col, lit, try_cast};

    use crate::functions::lookup;
    use crate::testing::{args, run, run_stored};

    /// The earlier results are those of release 0.4.0.
    #[test]
    fn the_plan_of_an_earlier_release_keeps_its_results() {
        let call = |name: &str, pattern: Option<&str>| {
            let arguments = [col("c0")].into_iter().chain(pattern.map(lit));
            lookup(name).unwrap().call(arguments.collect())
        };
        let iso = "2026-03-01T00:30:00+02:00";
        let with_offset = Some("yyyy-MM-dd'T'HH:mm:ssXXX");
        let with_zone = Some("yyyy-MM-dd'T'HH:mm:ssz");
        let written = "2026-03-01 00:30:00.000";
        let date = try_cast(col("c0"), DataType::Date32);
        for (expr, text, earlier, today) in [
            (call("TO_DATE", None), iso, "NULL", "2026-03-01"),
            (
                call("TO_DATE", with_offset),
                iso,
                "2026-02-28",
                "2026-03-01",
            ),
            (
                call("TO_DATE", Some("dd/MM/yyyy")),
                "15/03/26",
                "0026-03-15",
                "NULL",
            ),
            (call("TO_TIMESTAMP", None), iso, "NULL", written),
            (call("TO_TIMESTAMP", with_zone), iso, "NULL", written),
            (call("UNIX_TIMESTAMP", None), iso, "NULL", "1772317800"),
            (call("DATE_FORMAT", Some("HH:mm")), iso, "NULL", "00:30"),
            (date.clone(), iso, "NULL", "2026-03-01"),
            (date, "15-03-26", "0015-03-26", "NULL"),
        ] {
            let arguments = args![text];
            assert_eq!(run(expr.clone(), &arguments).unwrap().0, today, "{expr}");
            let stored = run_stored(expr.clone(), &arguments, |call| call.reads_iso = false);
            assert_eq!(stored.unwrap().0, earlier, "{expr}");
        }
    }
}
