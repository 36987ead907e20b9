//! The calls by which the planner evaluates an expression ahead of its place in the query. `exec/attempt.rs` evaluates them.

use datafusion_expr::{Expr, ScalarUDF};
use weir_dataflow::types::LogicalType;

use super::conditional::rewritten;
use super::function::Function;
use super::params::{Param, Returns};
use crate::coerce::types::STRING;

/// The name of [`early`].
pub const EARLY: &str = "__early";
/// The name of [`check`].
pub const CHECK: &str = "__check";
/// The name of [`or_null`].
pub const OR_NULL: &str = "__or_null";
/// The name of [`failure`].
pub const FAILURE: &str = "__failure";
/// The name of [`postponed`].
pub const POSTPONED: &str = "__postponed";
/// The name of a column that holds the messages of [`failure`]. It is NULL in all rows of a job that has not failed.
pub const FAILURE_COLUMN: &str = "$failure";

pub(super) fn functions() -> Vec<Function> {
    vec![
        of_condition(EARLY),
        of_condition(CHECK),
        of_value(),
        giving_message(),
        taking_message(),
    ]
}

fn of_condition(name: &'static str) -> Function {
    Function::new(name, &[Param::Boolean], LogicalType::Boolean, rewritten)
        .never_null()
        .lazy()
}

fn of_value() -> Function {
    let params = &[Param::Any, Param::Boolean];
    Function::new(OR_NULL, params, Returns::Argument(0), rewritten)
        .optional(1)
        .lazy()
}

fn giving_message() -> Function {
    Function::new(FAILURE, &[Param::Any], STRING, rewritten)
        .variadic()
        .lazy()
}

fn taking_message() -> Function {
    let params = &[Param::Any, Param::Text];
    Function::new(POSTPONED, params, Returns::Argument(0), rewritten).null_if_all_are()
}

/// TRUE where the condition is TRUE or fails, and FALSE elsewhere.
pub fn early(condition: Expr) -> Expr {
    ScalarUDF::new_from_impl(of_condition(EARLY)).call(vec![condition])
}

/// The error of the condition where it fails, and TRUE elsewhere.
pub fn check(condition: Expr) -> Expr {
    ScalarUDF::new_from_impl(of_condition(CHECK)).call(vec![condition])
}

/// The value, or NULL where it fails. The error remains for a row on which `needed` is TRUE.
pub fn or_null(value: Expr, needed: Option<Expr>) -> Expr {
    let arguments = std::iter::once(value).chain(needed).collect();
    ScalarUDF::new_from_impl(of_value()).call(arguments)
}

/// The message of the first value that fails, or NULL.
pub fn failure(values: Vec<Expr>) -> Expr {
    ScalarUDF::new_from_impl(giving_message()).call(values)
}

/// The value, but an error where the message is not NULL.
pub fn postponed(value: Expr, message: Expr) -> Expr {
    ScalarUDF::new_from_impl(taking_message()).call(vec![value, message])
}
