//! Windowing table-valued functions: `TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND))`.

#[cfg(test)]
mod tests;

use datafusion_common::ScalarValue;
use sqlparser::ast::{Expr, FunctionArg, Ident, Interval, TableAlias, TableFactor};
use weir_proto::v1::WindowKind;

use super::literal;
pub use super::signature::TvfInput;
use super::signature::{self, Signature};
use crate::error::{Result, SqlError};

/// The windowing functions, with the names of their durations in order. The last one is the size.
const FORMS: [(&str, WindowKind, &[&str]); 4] = [
    ("TUMBLE", WindowKind::Tumble, &["SIZE"]),
    ("HOP", WindowKind::Hop, &["SLIDE", "SIZE"]),
    ("CUMULATE", WindowKind::Cumulate, &["STEP", "SIZE"]),
    ("SESSION", WindowKind::Session, &["GAP"]),
];

/// A call of TUMBLE, HOP, CUMULATE or SESSION in FROM. All times in milliseconds.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowTvf {
    /// The function's name in capitals.
    pub name: &'static str,
    /// Which of them.
    pub kind: WindowKind,
    /// What is windowed.
    pub input: TvfInput,
    /// DESCRIPTOR(column)
    pub time_column: Ident,
    /// TUMBLE, HOP: size; CUMULATE: the largest; SESSION: the gap. Above 0.
    pub size_ms: i64,
    /// HOP: slide; CUMULATE: step, both above 0; else 0.
    pub slide_ms: i64,
    /// 0 if absent.
    pub offset_ms: i64,
    /// SESSION(TABLE t PARTITION BY ...)
    pub partition_by: Vec<Expr>,
    /// AS alias (columns)
    pub alias: Option<TableAlias>,
}

/// The windowing function that a table in FROM is, with `TABLE( )` around it or without; `None` if it is something else.
pub fn window_tvf(factor: &TableFactor) -> Option<Result<WindowTvf>> {
    let (ident, args, alias) = signature::call(factor)?;
    let form = FORMS
        .into_iter()
        .find(|(name, ..)| name.eq_ignore_ascii_case(&ident.value))?;
    Some(read(form, args, alias.cloned()).map_err(|error| error.at_name(ident)))
}

fn read(
    (name, kind, durations): (&'static str, WindowKind, &[&'static str]),
    args: &[FunctionArg],
    alias: Option<TableAlias>,
) -> Result<WindowTvf> {
    let has_offset = kind != WindowKind::Session;
    let offset = if has_offset { " [, OFFSET]" } else { "" };
    let listed = durations.join(", ");
    let mut parameters = [&["DATA", "TIMECOL"], durations].concat();
    parameters.extend(has_offset.then_some("OFFSET"));
    let signature = Signature {
        name,
        parameters,
        usage: format!("usage: {name}(TABLE t, DESCRIPTOR(timecol), {listed}{offset})"),
    };
    let values = signature.assign(args)?;
    let required = |index: usize| {
        values[index].ok_or_else(|| {
            let parameter = signature.parameters[index];
            SqlError::new(format!(
                "{name} is missing the required argument {parameter}"
            ))
            .hint(signature.usage.clone())
        })
    };
    let duration = |index: usize| positive(&signature, durations[index], required(2 + index)?);
    let data = required(0)?;
    let (input, partition_by) = signature.input("DATA", data)?;
    if !partition_by.is_empty() && kind != WindowKind::Session {
        return Err(SqlError::unsupported(format!("PARTITION BY in {name}")).at(data));
    }
    let offset = values.get(2 + durations.len()).copied().flatten();
    let window = WindowTvf {
        name,
        kind,
        input,
        partition_by,
        time_column: signature.descriptor("TIMECOL", required(1)?)?,
        slide_ms: if durations.len() > 1 { duration(0)? } else { 0 },
        size_ms: duration(durations.len() - 1)?,
        offset_ms: offset.map_or(Ok(0), |offset| millis(&signature, "OFFSET", offset))?,
        alias,
    };
    // Flink asks the same of CUMULATE, and cuts HOP into slices of the greatest common divisor.
    if kind == WindowKind::Cumulate && window.size_ms % window.slide_ms != 0 {
        return Err(SqlError::new(
            "SIZE of CUMULATE must be an integral multiple of STEP",
        ));
    }
    Ok(window)
}

fn millis(signature: &Signature, parameter: &str, value: &Expr) -> Result<i64> {
    match value {
        Expr::Interval(interval) => interval_millis(interval).map_err(|error| error.at(value)),
        Expr::Nested(inner) => millis(signature, parameter, inner),
        _ => Err(signature.wrong(parameter, "an interval like INTERVAL '10' SECOND", value)),
    }
}

fn positive(signature: &Signature, parameter: &str, value: &Expr) -> Result<i64> {
    let millis = millis(signature, parameter, value)?;
    if millis <= 0 {
        let error = SqlError::new(format!(
            "{parameter} of {} must be positive",
            signature.name
        ));
        return Err(error.at(value));
    }
    Ok(millis)
}

/// An INTERVAL of days and smaller units, in milliseconds.
fn interval_millis(interval: &Interval) -> Result<i64> {
    match literal::interval(interval)? {
        ScalarValue::DurationMillisecond(Some(millis)) => Ok(millis),
        _ => Err(
            SqlError::new(format!("{interval} is not a day-time interval"))
                .hint("use DAY, HOUR, MINUTE or SECOND, because months and years vary in length"),
        ),
    }
}
