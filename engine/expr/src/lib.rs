//! Flink's scalar functions and the semantics of its expressions, on DataFusion's expressions; the codec by which expressions travel.
//!
//! Owns: the registry of functions ([`functions`]), the type rules that make DataFusion's evaluation give Flink's results ([`coerce`]), casts
//! ([`cast`]), [`codec`] and [`eval`].
//! Must never know: operators, the planner.
//!
//! The way of an expression: the planner builds a logical `Expr` with functions of [`functions::lookup`], passes it to
//! [`coerce::Coercer`], makes it physical, and [`codec::encode`]s it; an operator [`codec::decode`]s and evaluates it.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod cast;
pub mod codec;
pub mod coerce;
mod column;
mod common_parts;
pub mod error;
pub mod eval;
mod exec;
mod filter;
pub mod functions;
mod size;
#[cfg(test)]
mod testing;
pub mod tree;
pub mod type_text;
mod value;
pub mod width;

pub use error::{ExprError, Result};
pub use exec::faults::stored_fault;
pub use exec::risks::{Risk, RiskyCall, risky_calls};
pub use exec::wide::can_exceed;
pub use exec::{can_fail, can_only_overflow, is_volatile};
pub use filter::filter_rows;
pub use size::{bytes as column_bytes, row_bytes};
pub use value::pattern_rule::PatternError;
pub use value::zone::Zone;

use value::pattern::{Dialect, Pattern};
use value::pattern_rule::Usage;

/// Whether `table.local-time-zone` can have the value: "UTC", "Europe/Berlin", "GMT+08:00".
pub fn is_time_zone(name: &str) -> bool {
    value::zone::Zone::parse(name).is_some()
}

/// Checks a date pattern for [`local_time_ms`] and [`instant_ms`].
///
/// # Errors
/// If it is invalid or ambiguous, as with `YYYY` for the year.
pub fn check_time_pattern(pattern: &str) -> Result<(), PatternError> {
    Pattern::compile(pattern, Usage::Read(Dialect::Formatter)).map(drop)
}

/// The local time that a text names, in milliseconds since 1970-01-01 00:00:00 on the same clocks. Without a pattern of Java's `DateTimeFormatter`
/// it is "2024-02-29" or "2024-02-29 12:34:56"; what a pattern does not have is 0.
pub fn local_time_ms(text: &str, pattern: Option<&str>) -> Option<i64> {
    let point = match pattern {
        None => value::calendar::parse_timestamp(text)?,
        Some(pattern) => {
            let pattern = Pattern::compile(pattern, Usage::Read(Dialect::Formatter)).ok()?;
            pattern.read(text).ok()?.point
        }
    };
    Some(point.millis())
}

/// The instant that a text names by a pattern of Java's `SimpleDateFormat`, in milliseconds since the epoch. A text without a zone is in UTC.
pub fn instant_ms(text: &str, pattern: &str) -> Option<i64> {
    let start = Pattern::compile(pattern, Usage::Read(Dialect::Simple))
        .ok()?
        .read_start(text)?;
    Some(start.point.minus(start.offset.unwrap_or(0)).millis())
}
