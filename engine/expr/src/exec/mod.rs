//! The nodes that evaluate an expression where DataFusion's own would not give Flink's result.
//!
//! They are chosen when an expression is decoded ([`build`]) and never stored, so plans of earlier
//! releases get the same semantics.

mod attempt;
pub(crate) mod build;
pub(crate) mod case;
mod fallible;
pub(crate) mod faults;
pub(crate) mod float;
mod guard;
pub(crate) mod long;
pub(crate) mod risks;
mod sql_text;
#[cfg(test)]
mod tests;
pub(crate) mod wide;

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{DataType, Schema};
use datafusion_common::cast::as_string_array;
use datafusion_common::{DataFusionError, Result};
use datafusion_expr::{ColumnarValue, Operator};
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{BinaryExpr, Column};

use crate::error::ExprError;
use crate::functions::{Function, Sequence};
use crate::size;
use fallible::Failure;
use wide::Reach;

type Expr = Arc<dyn PhysicalExpr>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    /// A function whose errors name the call.
    Call(&'static Function),
    /// AND or OR, from left to right. An operand that can fail sees only the undecided rows.
    Connective(Operator),
    /// COALESCE whose later operands see only the rows that are still NULL.
    Coalesce,
    /// `value IN (item, ...)` as a series of comparisons.
    In,
    /// A comparison of FLOAT or DOUBLE.
    Float(Operator, float::Order),
    /// A long chain of one operator, evaluated without recursion.
    Chain(Operator),
    /// A result of CASE. DataFusion repeats a constant there, so its copies are counted first.
    Branch,
    /// Its first operand, or the error whose message is the second.
    Postponed,
    /// An exact number, whose type has so many digits, in another numeric type.
    Resize(u8),
    /// A compared DECIMAL, which is above or below all others if it exceeds its type.
    Saturated,
    /// See [`crate::functions::attempt::early`].
    Early,
    /// See [`crate::functions::attempt::check`].
    Check,
    /// See [`crate::functions::attempt::or_null`].
    OrNull,
    /// See [`crate::functions::attempt::failure`].
    Failure,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    kind: Kind,
    operands: Vec<Expr>,
    data_type: DataType,
    /// Of the node and its operands.
    failure: Failure,
    reach: Reach,
    /// SQL with the original column names, which rewriting the operands would lose.
    text: Arc<str>,
    sequence: Sequence,
}

impl Node {
    fn create(kind: Kind, operands: Vec<Expr>, data_type: DataType) -> Expr {
        let own = match kind {
            Kind::Call(function) => Failure::of_call(function, &operands, &data_type),
            Kind::Chain(_) if data_type.is_integer() => Failure::Overflow,
            Kind::Resize(from) if wide::narrows(from, &data_type) => Failure::Overflow,
            Kind::Postponed => Failure::Invalid,
            _ => Failure::Never,
        };
        let of_operand = |operand: &Expr| match kind {
            Kind::Resize(from) => wide::failure_as(operand, from, &data_type),
            _ => failure(operand),
        };
        Arc::new(Self {
            failure: operands.iter().map(of_operand).fold(own, Failure::max),
            reach: Reach::of(kind, &operands, &data_type),
            text: sql_text::of_node(kind, &operands).into(),
            sequence: Sequence::default(),
            kind,
            operands,
            data_type,
        })
    }

    fn call(&self, function: &Function, batch: &RecordBatch) -> Result<ColumnarValue> {
        let arguments = self.operands.iter().map(|operand| operand.evaluate(batch));
        self.invoke(
            function,
            arguments.collect::<Result<_>>()?,
            batch.num_rows(),
        )
    }

    fn invoke(
        &self,
        function: &Function,
        arguments: Vec<ColumnarValue>,
        rows: usize,
    ) -> Result<ColumnarValue> {
        let result = function.invoke(arguments, rows, &self.data_type, self.sequence.clone());
        result.map_err(|error| ExprError::from(error).in_expression(&self.text).into())
    }

    fn chain(&self, operator: Operator, batch: &RecordBatch) -> Result<ArrayRef> {
        let [left, right] = [0, 1].map(|index| Arc::new(Column::new("", index)) as Expr);
        let step = BinaryExpr::new(left, operator, right);
        let mut result = column(self.operand(0)?, batch)?;
        for operand in self.operands.iter().skip(1) {
            let pair = [("left", result), ("right", column(operand, batch)?)];
            let next = step.evaluate(&RecordBatch::try_from_iter(pair)?)?;
            result = next.into_array(batch.num_rows())?;
        }
        Ok(result)
    }

    fn operand(&self, index: usize) -> Result<&Expr> {
        let missing = || datafusion_common::internal_datafusion_err!("{self} lacks an operand");
        self.operands.get(index).ok_or_else(missing)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl PhysicalExpr for Node {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(true)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let operands = self.operands.as_slice();
        Ok(ColumnarValue::Array(match self.kind {
            Kind::Resize(_) => return self.narrowed(batch),
            Kind::Saturated => return self.saturated(batch),
            Kind::Call(function) if self.reads_long(function) => {
                return self.shortened(function, batch);
            }
            _ if self.reach != Reach::Nowhere => return self.narrowed(batch),
            Kind::Call(function) => return self.call(function, batch),
            Kind::Connective(operator) => Arc::new(guard::connect(operator, operands, batch)?),
            Kind::Coalesce => guard::coalesce(self.operand(0)?, &operands[1..], batch)?,
            Kind::In => Arc::new(guard::is_in(self.operand(0)?, &operands[1..], batch)?),
            Kind::Float(operator, order) => {
                let left = column(self.operand(0)?, batch)?;
                let right = column(self.operand(1)?, batch)?;
                Arc::new(float::compare(&left, operator, &right, order)?)
            }
            Kind::Chain(operator) => self.chain(operator, batch)?,
            Kind::Postponed => {
                let messages = column(self.operand(1)?, batch)?;
                if let Some(message) = as_string_array(&messages)?.iter().flatten().next() {
                    return Err(DataFusionError::Execution(message.to_owned()));
                }
                return self.operand(0)?.evaluate(batch);
            }
            Kind::Early => Arc::new(BooleanArray::from(attempt::early(self.operand(0)?, batch)?)),
            Kind::Check => Arc::new(attempt::check(self.operand(0)?, batch)?),
            Kind::Failure => attempt::messages(operands, batch)?,
            Kind::OrNull => {
                attempt::or_null(self.operand(0)?, operands.get(1), &self.data_type, batch)?
            }
            Kind::Branch => {
                let value = self.operand(0)?.evaluate(batch)?;
                size::spend_on_copies(&value, batch.num_rows())
                    .map_err(|error| ExprError::from(error).in_expression(&self.text))?;
                return Ok(value);
            }
        }))
    }

    fn children(&self) -> Vec<&Expr> {
        self.operands.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, operands: Vec<Expr>) -> Result<Expr> {
        Ok(Arc::new(Self {
            operands,
            ..Self::clone(&self)
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }

    fn is_volatile_node(&self) -> bool {
        matches!(self.kind, Kind::Call(function) if function.is_volatile())
    }
}

fn column(expr: &Expr, batch: &RecordBatch) -> Result<ArrayRef> {
    size::to_column(expr.evaluate(batch)?, batch.num_rows())
}

/// Whether some rows can make a decoded expression fail. The size limits are not considered, except
/// for functions that take the size of their result as an argument.
pub fn can_fail(expr: &Arc<dyn PhysicalExpr>) -> bool {
    failure(expr) != Failure::Never
}

/// Whether an overflow is the only way in which a decoded expression can fail.
pub fn can_only_overflow(expr: &Arc<dyn PhysicalExpr>) -> bool {
    failure(expr) == Failure::Overflow
}

fn failure(expr: &Expr) -> Failure {
    match expr.downcast_ref::<Node>() {
        Some(node) => node.failure,
        None => (expr.children().into_iter().map(failure)).fold(Failure::Never, Failure::max),
    }
}

/// Whether a decoded expression can give different results for the same row.
pub fn is_volatile(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.is_volatile_node() || expr.children().into_iter().any(is_volatile)
}

/// The name of the function, if the expression is a call.
pub(crate) fn function_name(expr: &Expr) -> Option<&'static str> {
    match expr.downcast_ref::<Node>()?.kind {
        Kind::Call(function) => Some(function.sql_name()),
        _ => None,
    }
}

/// The operand, if the expression only gives it another numeric type.
fn resized_operand(expr: &Expr) -> Option<&Expr> {
    let node = expr.downcast_ref::<Node>()?;
    (node.operands.first()).filter(|_| matches!(node.kind, Kind::Resize(_)))
}

/// Whether the expression reads a field of a ROW column, which copies nothing.
pub(crate) fn is_field(expr: &Expr) -> bool {
    let is_column = |row: &&Expr| row.downcast_ref::<Column>().is_some() || is_field(row);
    function_name(expr) == Some("__field") && expr.children().first().is_some_and(is_column)
}

/// How many leading operands are evaluated for every row, if the node skips rows for the others or handles their errors.
pub(crate) fn unconditional_operands(expr: &Expr) -> Option<usize> {
    match expr.downcast_ref::<Node>()?.kind {
        Kind::Connective(_) | Kind::Coalesce | Kind::In => Some(1),
        Kind::Early | Kind::Check | Kind::OrNull | Kind::Failure => Some(0),
        _ => None,
    }
}

/// Whether the expression is an AND whose operands protect each other if it is a filter.
pub(crate) fn is_conjunction(expr: &Expr) -> bool {
    let node = expr.downcast_ref::<Node>();
    node.is_some_and(|node| node.kind == Kind::Connective(Operator::And))
}

/// Evaluates an AND or OR that is used as a filter, where NULL drops a row as FALSE does. This is what
/// lets the filter of a view protect the conditions that were merged into it.
pub(crate) fn filter(expr: &dyn PhysicalExpr, batch: &RecordBatch) -> Option<Result<BooleanArray>> {
    let node = expr.downcast_ref::<Node>()?;
    let rows = match node.kind {
        Kind::Connective(Operator::And) => guard::all_true(&node.operands, batch),
        Kind::Connective(_) => {
            let all = BooleanBuffer::new_set(batch.num_rows());
            guard::any_true(&node.operands, batch, &all)
        }
        _ => return None,
    };
    Some(rows.map(BooleanArray::from))
}
