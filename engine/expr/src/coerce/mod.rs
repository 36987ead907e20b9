//! Makes a logical expression one whose evaluation by DataFusion gives Flink's result: operands get the casts that Flink puts in, and what
//! DataFusion computes otherwise becomes a call of one of our functions.
//!
//! Invariant: coercing twice changes nothing more. An integer literal that fits is INT (the parser makes them all BIGINT); a BIGINT of that
//! size is written as a cast.

mod digits;
mod exceeding;
mod node;
mod outline;
#[cfg(test)]
mod tests;
mod time_texts;
pub mod types;

use datafusion_common::metadata::FieldMetadata;
use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::expr::{Cast, ScalarFunction};
use datafusion_expr::{BinaryExpr, Expr, Operator, ScalarUDF, lit};
use std::sync::Arc;
use weir_dataflow::types::{LogicalField, LogicalType};

use crate::cast::{
    Casting, IMPLICIT_CASTS, alters_comparison, can_cut, is_cast, is_castable, is_plain_widening,
};
use crate::error::{ExprError, Result};
use crate::functions;
use crate::functions::attempt::{OR_NULL, POSTPONED};
use crate::functions::is_native;
use outline::Outline;
use types::{Arithmetic, arithmetic_result, comparison_type, is_exact, is_text, order_type};

pub use digits::{OWN_SCALE_KEY, own_scale};
pub use exceeding::{EXCEEDS_KEY, may_exceed};
pub use node::case;
pub use outline::field_of;
pub use time_texts::reads_time_text;
pub use types::common_type;

/// Marks a DOUBLE that was a DECIMAL, which Flink compares in a different order.
pub const OF_DECIMAL: &str = "__of_decimal";
/// Rounds a DOUBLE to the nearest FLOAT.
pub(crate) const AS_FLOAT: &str = "__as_float";
/// `__known_as(identity[, value])` is `value`, or zero without one. `identity` is never evaluated: it gives the expression its type,
/// and the text by which the savepoints of earlier releases know it.
pub const KNOWN_AS: &str = "__known_as";
/// The name of the target field that makes a cast [`implicit`].
const IMPLICIT: &str = "implicit";
/// The name of the target field of a cast that only names a type, and is coerced already.
const PLAIN: &str = "plain";
/// NULLIF and COALESCE become a CASE that repeats an operand, unless they have more nodes than this.
const REPEATED_NODES: usize = 500;
/// The most nodes of a coerced expression.
const NODES: usize = 1_000_000;

/// Whether a function only says how to treat its first operand. Such a call must not be
/// folded, and is left out of an expression's text, which identifies operators in savepoints.
pub fn is_annotation(function: &str) -> bool {
    [OF_DECIMAL, AS_FLOAT, KNOWN_AS, OR_NULL, POSTPONED].contains(&function)
}

/// A cast that the user did not write, and that therefore cuts nothing. It is not coerced yet.
pub fn implicit(expr: Expr, target: &LogicalField) -> Expr {
    let field = Arc::new(target.to_field(IMPLICIT));
    Expr::Cast(Cast::new_from_field(Box::new(expr), field))
}

/// The exact type of a coerced expression.
///
/// # Errors
/// If the expression is not well typed, or of a type that SQL does not have.
pub fn type_of(expr: &Expr, schema: &DFSchema) -> Result<LogicalField> {
    let field = field_of(expr, schema)?;
    LogicalField::from_field(&field).ok_or_else(|| {
        ExprError::Type(format!(
            "'{}' has the unsupported type {}",
            expr.human_display(),
            field.data_type()
        ))
    })
}

/// The rules, with what they depend on of the session.
#[derive(Debug, Clone, Default)]
pub struct Coercer {
    /// `table.local-time-zone`; `None` is UTC.
    pub time_zone: Option<String>,
    /// `table.exec.legacy-cast-behaviour` is `ENABLED`.
    pub legacy_cast: bool,
    /// `table.exec.integer-overflow` is `WRAP`.
    pub wraps_integers: bool,
}

impl Coercer {
    /// Coerces a whole expression, bottom-up.
    ///
    /// # Errors
    /// If operands do not fit their operator or function.
    pub fn expr(&self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        let mut outline = Outline::default();
        let coerced = expr.transform_up(|node| {
            let node = match node {
                Expr::ScalarFunction(call) => {
                    let nodes = call.args.iter().map(|argument| outline.nodes(argument));
                    let may_repeat = nodes.fold(0, usize::saturating_add) <= REPEATED_NODES;
                    self.function(call, may_repeat, schema)?
                }
                other => self.node(other, schema)?,
            };
            outline.shorten(node, schema).map(Transformed::yes)
        })?;
        if outline.nodes(&coerced.data) > NODES {
            return Err(ExprError::Type(format!(
                "the expression has more than {NODES} parts; split it into several columns"
            )));
        }
        Ok(outline.expand(coerced.data)?)
    }

    /// Coerces `left op right`, whose operands are coerced already.
    ///
    /// # Errors
    /// If the operands do not fit the operator.
    pub fn binary(&self, left: Expr, op: Operator, right: Expr, schema: &DFSchema) -> Result<Expr> {
        let (left, right) = (literal(left), literal(right));
        if let Some(arithmetic) = arithmetic(op) {
            return self.arithmetic(left, arithmetic, op, right, schema);
        }
        match op {
            Operator::And | Operator::Or => {
                let left = self.boolean(left, schema)?;
                let right = self.boolean(right, schema)?;
                Ok(binary(left, op, right))
            }
            Operator::StringConcat => self.call("__concat", vec![left, right], schema),
            Operator::Eq
            | Operator::NotEq
            | Operator::Lt
            | Operator::LtEq
            | Operator::Gt
            | Operator::GtEq
            | Operator::IsDistinctFrom
            | Operator::IsNotDistinctFrom => self.comparison(left, op, right, schema),
            _ => Err(ExprError::Type(format!(
                "the operator {op} is not supported"
            ))),
        }
    }

    fn arithmetic(
        &self,
        left: Expr,
        arithmetic: Arithmetic,
        op: Operator,
        right: Expr,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let left_type = type_of(&left, schema)?.logical_type;
        let right_type = type_of(&right, schema)?.logical_type;
        let function = arithmetic.function();
        if !is_native(arithmetic, &left_type, &right_type) {
            return self.call(function, vec![left, right], schema);
        }
        let Some(common) = arithmetic_result(arithmetic, &left_type, &right_type) else {
            return Err(ExprError::Type(format!(
                "cannot apply '{op}' to arguments of type {left_type} and {right_type}"
            )));
        };
        let left = self.cast_to(left, &common, schema)?;
        let right = self.cast_to(right, &common, schema)?;
        if self.wraps(&common) {
            return wrapping_call(function, vec![left, right]);
        }
        Ok(binary(left, op, right))
    }

    fn wraps(&self, logical_type: &LogicalType) -> bool {
        self.wraps_integers && types::is_integer(logical_type)
    }

    fn comparison(&self, left: Expr, op: Operator, right: Expr, schema: &DFSchema) -> Result<Expr> {
        let left_type = type_of(&left, schema)?.logical_type;
        let right_type = type_of(&right, schema)?.logical_type;
        let orders = matches!(
            op,
            Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq
        );
        if orders {
            for operand_type in [&left_type, &right_type] {
                types::check_order(&format!("'{op}'"), operand_type)?;
            }
        }
        let common = comparison_type(&left_type, &right_type)
            .or_else(|| order_type(&left_type, &right_type).filter(|_| orders));
        let Some(common) = common else {
            let remedy = if [&left_type, &right_type].contains(&&LogicalType::Variant) {
                "extract the value with JSON_VALUE, as in JSON_VALUE(v, '$.type') = 'click'"
            } else {
                "CAST one of them"
            };
            return Err(ExprError::Type(format!(
                "cannot compare {left_type} with {right_type} ({op}); {remedy}"
            )));
        };
        // A string `s` is above an integer `n` exactly if its ceiling is, and below it exactly if its floor is.
        let [of_left, of_right] = match op {
            Operator::Gt | Operator::LtEq => ["__ceiling_cast", "__floor_cast"],
            Operator::Lt | Operator::GtEq => ["__floor_cast", "__ceiling_cast"],
            _ => ["__equal_cast"; 2],
        };
        let operand = |expr: Expr, own: &LogicalType, other: &LogicalType, function| {
            let annotation = match (own, other) {
                (LogicalType::Decimal(..), LogicalType::Float | LogicalType::Double) if orders => {
                    Some(OF_DECIMAL)
                }
                (LogicalType::Double, LogicalType::Float) if !orders && is_written(&expr) => {
                    Some(AS_FLOAT)
                }
                _ => None,
            };
            let compared = self.cast_compared(function, expr, &common, schema)?;
            annotated(compared, annotation)
        };
        let left = operand(left, &left_type, &right_type, of_left)?;
        let right = operand(right, &right_type, &left_type, of_right)?;
        Ok(binary(left, op, right))
    }

    /// Casts implicitly, which cuts nothing; an expression that has the type already stays as it is.
    ///
    /// # Errors
    /// If there is no cast, or the expression is a literal that does not fit.
    pub fn cast_to(&self, expr: Expr, target: &LogicalType, schema: &DFSchema) -> Result<Expr> {
        self.cast_by("__implicit_cast", expr, target, schema)
    }

    /// Casts a value that is only compared, by `function` if an ordinary cast could change the outcome.
    fn cast_compared(
        &self,
        function: &str,
        expr: Expr,
        target: &LogicalType,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let from = type_of(&expr, schema)?.logical_type;
        if self.legacy_cast || !alters_comparison(&from, target) {
            return self.cast_to(expr, target, schema);
        }
        let Expr::Literal(value, _) = &expr else {
            return self.cast_by(function, expr, target, schema);
        };
        let result = |function| {
            Casting::of(function)?
                .cast(&value.to_array().ok()?, &from, target)
                .ok()
        };
        // The savepoints of earlier releases know a time or a number by its rounded value.
        let was_rounded = !(is_text(&from) && is_exact(target))
            && result("__cast").is_some_and(|rounded| Some(rounded) != result(function));
        let compared = self.cast_by(function, expr.clone(), target, schema)?;
        if !was_rounded {
            return Ok(compared);
        }
        let rounded = self.cast_by("__cast", expr, target, schema)?;
        function_call(KNOWN_AS, vec![rounded, compared])
    }

    fn cast_by(
        &self,
        function: &str,
        expr: Expr,
        target: &LogicalType,
        schema: &DFSchema,
    ) -> Result<Expr> {
        let from = type_of(&expr, schema)?.logical_type;
        if from == *target {
            return Ok(expr);
        }
        let arrow = target.to_arrow();
        if let Expr::Literal(value, _) = &expr
            && value.is_null()
        {
            let null = ScalarValue::try_new_null(&arrow)?;
            // Without its metadata, a MULTISET would be a MAP.
            let metadata = matches!(target, LogicalType::Multiset(_)).then(|| {
                FieldMetadata::new_from_field(&LogicalField::nullable(target.clone()).to_field(""))
            });
            return Ok(Expr::Literal(null, metadata));
        }
        if is_plain_widening(&from, target) {
            if from.to_arrow() == arrow {
                return Ok(expr);
            }
            return Ok(plain_cast(expr, target));
        }
        self.own_cast(function, expr, &from, target)
    }

    /// A cast by our function, even where the types are alike.
    fn own_cast(
        &self,
        function: &str,
        expr: Expr,
        from: &LogicalType,
        target: &LogicalType,
    ) -> Result<Expr> {
        if !is_castable(from, target) {
            let hint = match (from, target) {
                (LogicalType::Variant, _) => "; use JSON_VALUE or JSON_STRING",
                (_, LogicalType::Variant) => "; use PARSE_JSON",
                _ => "",
            };
            return Err(ExprError::Type(format!(
                "cannot cast {from} to {target}{hint}"
            )));
        }
        let is_implicit = IMPLICIT_CASTS.contains(&function);
        if is_implicit && !self.legacy_cast {
            check_literal(function, &expr, from, target)?;
        }
        // Where the two agree, task managers of earlier releases know the function.
        let function = if function == "__implicit_cast" && !can_cut(from, target) {
            "__cast"
        } else {
            function
        };
        let mut args = vec![expr, lit(from.to_string()), lit(target.to_string())];
        args.extend(self.time_zone.as_deref().map(lit));
        if function == "__cast" && !is_implicit && self.wraps(from) && self.wraps(target) {
            return wrapping_call(function, args);
        }
        let function = if self.legacy_cast {
            "__legacy_cast"
        } else {
            function
        };
        match functions::find(function).filter(|_| reads_time_text(function, from, target)) {
            Some(found) => Ok(ScalarUDF::from(found.reading_iso()).call(args)),
            None => function_call(function, args),
        }
    }

    /// A call of one of our functions, its arguments cast to what it takes.
    fn call(&self, function: &str, args: Vec<Expr>, schema: &DFSchema) -> Result<Expr> {
        self.node(function_call(function, args)?, schema)
    }

    fn boolean(&self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        // Of a long chain of conditions each part would be typed again for every one behind it, which takes minutes for some hundreds.
        if let Expr::BinaryExpr(BinaryExpr { op, .. }) = &expr
            && matches!(op, Operator::And | Operator::Or)
        {
            return Ok(expr);
        }
        match type_of(&expr, schema)?.logical_type {
            LogicalType::Boolean => Ok(expr),
            LogicalType::Null => self.cast_to(expr, &LogicalType::Boolean, schema),
            other => Err(ExprError::Type(format!(
                "a condition must be BOOLEAN, but '{}' is {other}",
                expr.human_display()
            ))),
        }
    }
}

/// Fails if the expression is a literal on which the cast `function` fails.
fn check_literal(function: &str, expr: &Expr, from: &LogicalType, to: &LogicalType) -> Result<()> {
    if let (Expr::Literal(value, _), Some(casting)) = (expr, Casting::of(function))
        && casting.can_fail(from, to)
    {
        casting.cast(&value.to_array()?, from, to)?;
    }
    Ok(())
}

fn function_call(name: &str, args: Vec<Expr>) -> Result<Expr> {
    match functions::lookup(name) {
        Some(func) => Ok(Expr::ScalarFunction(ScalarFunction { func, args })),
        None => Err(ExprError::Type(format!("unknown function '{name}'"))),
    }
}

fn wrapping_call(name: &str, args: Vec<Expr>) -> Result<Expr> {
    function_call(&format!("{}{name}", functions::WRAPPING), args)
}

fn annotated(expr: Expr, annotation: Option<&str>) -> Result<Expr> {
    match annotation {
        Some(function) => function_call(function, vec![expr]),
        None => Ok(expr),
    }
}

/// A literal, possibly with a cast. Flink narrows such a DOUBLE to test it for equality with a FLOAT.
fn is_written(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(..) => true,
        Expr::Cast(cast) => is_written(&cast.expr),
        Expr::ScalarFunction(call) => is_cast(call.name()) && call.args.iter().all(is_written),
        _ => false,
    }
}

/// DataFusion's cast. The field's name makes DataFusion take the type's metadata from here instead of from the operand.
fn plain_cast(expr: Expr, target: &LogicalType) -> Expr {
    let field = Arc::new(LogicalField::nullable(target.clone()).to_field(PLAIN));
    Expr::Cast(Cast {
        expr: Box::new(expr),
        field,
    })
}

fn binary(left: Expr, op: Operator, right: Expr) -> Expr {
    Expr::BinaryExpr(BinaryExpr::new(Box::new(left), op, Box::new(right)))
}

pub(crate) fn arithmetic(op: Operator) -> Option<Arithmetic> {
    Some(match op {
        Operator::Plus => Arithmetic::Plus,
        Operator::Minus => Arithmetic::Minus,
        Operator::Multiply => Arithmetic::Times,
        Operator::Divide => Arithmetic::Divide,
        Operator::Modulo => Arithmetic::Modulo,
        _ => return None,
    })
}

/// An integer literal has the type INT if it fits.
fn literal(expr: Expr) -> Expr {
    match expr {
        Expr::Literal(ScalarValue::Int64(Some(number)), metadata)
            if let Ok(small) = i32::try_from(number) =>
        {
            Expr::Literal(small.into(), metadata)
        }
        other => other,
    }
}
