//! Aggregations without windows, and the result types of aggregate functions, as in Flink.

use std::sync::Arc;

use weir_dataflow::agg::{ARRAY_AGG_IGNORE_NULLS, Variance};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types;

use super::RelRef;
use crate::error::{Result, SqlError};
use crate::python::Signature;

/// A call of an aggregate function over columns of the input.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Aggregate {
    /// In capitals.
    pub function: String,
    pub arguments: Vec<usize>,
    pub distinct: bool,
    pub filter: Option<usize>,
    /// The Python function that the call computes, or for which it collects.
    pub python: Option<Arc<Signature>>,
}

/// Keys, then aggregates.
#[derive(Debug, Clone)]
pub(crate) struct GroupAggregate {
    pub input: RelRef,
    pub keys: Vec<usize>,
    pub aggregates: Vec<Aggregate>,
    /// What the hint STATE_TTL says.
    pub state_ttl_ms: Option<u64>,
    /// The grouping sets that have a row even for no input, by the value of the last key.
    pub empty_sets: Vec<i32>,
}

impl Aggregate {
    /// A built-in function without DISTINCT and FILTER.
    pub fn plain(function: &str, arguments: Vec<usize>) -> Self {
        Self {
            function: function.to_owned(),
            arguments,
            distinct: false,
            filter: None,
            python: None,
        }
    }

    /// The columns that the call reads.
    pub fn inputs(&self) -> impl Iterator<Item = &usize> {
        self.arguments.iter().chain(&self.filter)
    }
}

/// A number, or a bare NULL.
pub(crate) fn is_numeric(field: &LogicalField) -> bool {
    types::is_numeric(&field.logical_type) || field.logical_type == LogicalType::Null
}

/// The type of a call's result. `may_be_empty`: there may be no row (no GROUP BY, or a FILTER), so that the result is NULL.
pub(crate) fn result_type(
    function: &str,
    arguments: &[LogicalField],
    may_be_empty: bool,
) -> Result<LogicalField> {
    if function == "GROUP_ID" && !arguments.is_empty() {
        return Err(SqlError::new("GROUP_ID takes no arguments").hint("use GROUPING_ID"));
    }
    if matches!(function, "GROUPING" | "GROUP_ID") {
        return Ok(LogicalField::not_null(LogicalType::BigInt));
    }
    if function == "COUNT" {
        return match arguments.len() {
            0 | 1 => Ok(LogicalField::not_null(LogicalType::BigInt)),
            _ => Err(SqlError::unsupported("COUNT with multiple arguments")),
        };
    }
    let [argument] = arguments else {
        return Err(SqlError::new(format!(
            "{function} takes one argument, not {}",
            arguments.len()
        )));
    };
    let refuse = |wanted: &str| {
        Err(SqlError::new(format!(
            "{function} does not support arguments of type {}; expected {wanted}",
            argument.logical_type
        )))
    };
    use LogicalType as T;
    match (function, &argument.logical_type) {
        ("SUM" | "AVG", _) if !is_numeric(argument) => return refuse("a number"),
        ("MIN" | "MAX", T::Row(_) | T::Array(_) | T::Map(..) | T::Multiset(_) | T::Variant) => {
            return refuse("a comparable type");
        }
        _ => {}
    }
    let element = || Box::new(argument.clone());
    let nullable = argument.nullable || may_be_empty;
    if function == "COLLECT" {
        return Ok(LogicalField::not_null(T::Multiset(element())));
    }
    if matches!(function, "ARRAY_AGG" | ARRAY_AGG_IGNORE_NULLS) {
        return Ok(LogicalField::new(T::Array(element()), nullable));
    }
    let result = weir_dataflow::agg::result_type(function, Some(&argument.logical_type))
        .map_err(SqlError::of)?;
    let of_sample = Variance::of(function).is_some_and(|variance| variance.of_sample);
    Ok(LogicalField::new(
        result.logical_type,
        nullable || of_sample,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(function: &str, argument: LogicalType) -> String {
        match result_type(function, &[LogicalField::nullable(argument)], false) {
            Ok(field) => field.to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn results_have_flinks_types() {
        assert_eq!(typed("SUM", LogicalType::Int), "INT");
        assert_eq!(typed("SUM", LogicalType::Decimal(10, 2)), "DECIMAL(38, 2)");
        assert_eq!(typed("AVG", LogicalType::Decimal(10, 2)), "DECIMAL(38, 6)");
        assert_eq!(typed("AVG", LogicalType::BigInt), "BIGINT");
        assert_eq!(typed("COUNT", LogicalType::Boolean), "BIGINT NOT NULL");
        assert_eq!(
            typed("SUM", LogicalType::VarChar(u32::MAX)),
            "SUM does not support arguments of type STRING; expected a number"
        );
    }

    #[test]
    fn without_rows_there_is_no_result() {
        let argument = LogicalField {
            logical_type: LogicalType::Int,
            nullable: false,
        };
        assert!(
            !result_type("MAX", std::slice::from_ref(&argument), false)
                .unwrap()
                .nullable
        );
        assert!(result_type("MAX", &[argument], true).unwrap().nullable);
    }
}
