//! Lets an exact number exceed its type on its way to a consumer that can take it.
//!
//! Arithmetic runs in the declared type. Only if that overflows for a batch, or an operand has, does it run with 38 digits. A node
//! narrows such a result when it is evaluated in the ordinary way, so only the consumers in this module ever see one.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type};
use datafusion_common::{Result, ScalarValue, exec_err, internal_datafusion_err};
use datafusion_expr::ColumnarValue;
use datafusion_physical_expr::expressions::lit;

use super::build::{integer_function, literal, literal_text};
use super::fallible::{Failure, can_overflow};
use super::{Expr, Kind, Node, failure};
use crate::cast;
use crate::column::{sql_type, try_primitives};
use crate::error::ExprError;
use crate::functions::{Function, NEGATE, Overflow, overflows};
use crate::width::{Width, digits, has_room, resized};

/// Says how a function treats wide numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Computes a number from so many leading operands.
    Arithmetic(usize),
    Cast,
    /// Reads a number in its first operand, and gives a result that always fits.
    Reader,
    /// Counts something in operands that are no numbers.
    Counter,
}

impl Role {
    /// `None` for a function that takes and gives only values of the declared types.
    fn of(function: &Function, result: &DataType) -> Option<Self> {
        Some(match function.sql_name() {
            "__try_cast" | "__legacy_cast" => Self::Cast,
            name if cast::is_cast(name) => Self::Cast,
            "SIGN" | "TO_TIMESTAMP_LTZ" => Self::Reader,
            "TIMESTAMPDIFF" => Self::Counter,
            _ if !result.is_numeric() => return None,
            "__plus" | "__minus" | "__times" | "__divide" | "MOD" => Self::Arithmetic(2),
            NEGATE | "ABS" | "ROUND" | "TRUNCATE" | "FLOOR" | "CEIL" => Self::Arithmetic(1),
            _ => return None,
        })
    }

    /// How many leading operands may be wide.
    fn numbers(self) -> usize {
        match self {
            Self::Arithmetic(count) => count,
            Self::Cast | Self::Reader => 1,
            Self::Counter => 0,
        }
    }
}

/// Where a node meets numbers that exceed their types.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Reach {
    Nowhere,
    Operands,
    /// Its operands can be wide too.
    Result,
}

impl Reach {
    pub fn of(kind: Kind, operands: &[Expr], result: &DataType) -> Self {
        let grows = match kind {
            Kind::Resize(from) => narrows(from, result) || operands.iter().any(can_exceed),
            Kind::Chain(_) if result.is_integer() => true,
            Kind::Call(function) => return Self::of_call(function, operands, result),
            _ => return Self::Nowhere,
        };
        if grows && has_room(result) {
            Self::Result
        } else {
            Self::Operands
        }
    }

    fn of_call(function: &Function, operands: &[Expr], result: &DataType) -> Self {
        let Some(role) = Role::of(function, result) else {
            return Self::Nowhere;
        };
        let name = function.sql_name();
        let reads_wide = operands.iter().take(role.numbers()).any(can_exceed);
        let text = |index: usize| operands.get(index).and_then(literal_text);
        let grows = match role {
            Role::Counter => true,
            Role::Reader => false,
            // The planner's casts to a common type must pass on what they get.
            Role::Cast => {
                reads_wide
                    && name != "__try_cast"
                    && matches!(result, DataType::Decimal128(..))
                    && !cast::can_fail(name, text(1), text(2))
            }
            Role::Arithmetic(_) if !result.is_integer() => reads_wide,
            // A remainder is smaller than its divisor.
            Role::Arithmetic(_) if name == "MOD" => operands.get(1).is_some_and(can_exceed),
            Role::Arithmetic(_) => reads_wide || can_overflow(name, operands, result),
        };
        if grows && has_room(result) {
            Self::Result
        } else if reads_wide {
            Self::Operands
        } else {
            Self::Nowhere
        }
    }
}

/// Whether a decoded expression can have a value beyond its type, which a cast to a wider type would get.
pub fn can_exceed(expr: &Expr) -> bool {
    exceeding(expr).is_some()
}

fn exceeding(expr: &Expr) -> Option<&Node> {
    let node = expr.downcast_ref::<Node>();
    node.filter(|node| node.reach == Reach::Result)
}

/// Whether a type has no room for all numbers with so many digits.
pub(super) fn narrows(from: u8, to: &DataType) -> bool {
    digits(to).is_some_and(|to| to < from)
}

/// How a number of `from` digits can fail on its way to the type `to`. Arithmetic of integers does not if that has room for any result.
pub(super) fn failure_as(number: &Expr, from: u8, to: &DataType) -> Failure {
    let room = digits(to).filter(|_| matches!(to, DataType::Decimal128(_, 0)));
    match bound(number, from) {
        (needed, rest) if room.is_some_and(|room| needed <= usize::from(room)) => rest,
        _ => failure(number),
    }
}

/// The most digits of a number whose type has `declared` ones, and how it can fail other than by exceeding that type.
fn bound(number: &Expr, declared: u8) -> (usize, Failure) {
    let Some(node) = exceeding(number) else {
        return (declared.into(), failure(number));
    };
    let unknown = (DECIMAL128_MAX_PRECISION.into(), node.failure);
    let name = match (node.kind, node.operands.as_slice()) {
        _ if !node.data_type.is_integer() => return unknown,
        (Kind::Resize(from), [operand]) => return bound(operand, from),
        (Kind::Call(function), _) => function.sql_name(),
        _ => return unknown,
    };
    let (lengths, failures): (Vec<usize>, Vec<Failure>) = (node.operands.iter())
        .map(|operand| bound(operand, declared))
        .unzip();
    let longest = lengths.iter().max().copied().unwrap_or(0);
    let needed = match name {
        "__plus" | "__minus" => longest + 1,
        "__times" => lengths.iter().sum(),
        NEGATE | "ABS" => longest,
        _ => return unknown,
    };
    (
        needed,
        failures.into_iter().fold(Failure::Never, Failure::max),
    )
}

/// Gives a number another type. `from` are the digits of its own.
pub(super) fn resize(number: Expr, from: u8, to: DataType) -> Expr {
    match number.downcast_ref::<Node>() {
        Some(inner) if matches!(inner.kind, Kind::Resize(_)) => {
            Node::create(inner.kind, inner.operands.clone(), to)
        }
        _ => Node::create(Kind::Resize(from), vec![number], to),
    }
}

/// An integer as a BIGINT, if it can exceed its own type. Anything else stays as it is.
pub(super) fn as_bigint(operand: Expr) -> Expr {
    let integer = exceeding(&operand).filter(|node| node.data_type.is_integer());
    match integer.and_then(|node| digits(&node.data_type)) {
        Some(from) => resize(operand, from, DataType::Int64),
        None => operand,
    }
}

/// Gives 38 digits to values of one type that are compared or chosen from, if any of them can exceed that type.
pub(crate) struct Widening {
    declared: Option<DataType>,
}

impl Widening {
    pub fn of<'a>(values: impl IntoIterator<Item = &'a Expr>) -> Self {
        let first = values.into_iter().find_map(exceeding);
        Self {
            declared: first.map(|node| node.data_type.clone()),
        }
    }

    /// The type that the values get. `None` if they keep theirs.
    pub fn data_type(&self) -> Option<DataType> {
        self.declared.as_ref().map(|it| Width::Full.data_type(it))
    }

    pub fn widen(&self, value: Expr) -> Expr {
        let from = self.declared.as_ref().and_then(digits);
        let Some((from, wide)) = from.zip(self.data_type()) else {
            return value;
        };
        // IN looks a value up only among literals.
        let constant = literal(&value).and_then(|constant| resized_constant(constant, &wide));
        constant.map_or_else(|| resize(value, from, wide), lit)
    }

    /// The chosen value in the declared type.
    pub fn narrow(&self, chosen: Expr) -> Expr {
        match &self.declared {
            Some(declared) => resize(chosen, DECIMAL128_MAX_PRECISION, declared.clone()),
            None => chosen,
        }
    }
}

impl Node {
    /// The value in the node's own type.
    pub(super) fn narrowed(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let value = self.unbounded(batch)?;
        if value.data_type() == self.data_type {
            return Ok(value);
        }
        resized_value(&value, &self.data_type).ok_or_else(|| {
            let error = overflows(&self.data_type, self.overflow());
            ExprError::from(error).in_expression(&self.text).into()
        })
    }

    fn overflow(&self) -> Overflow {
        match self.kind {
            Kind::Chain(_) => Overflow::OfferWrap,
            Kind::Call(function)
                if ["__plus", "__minus", "__times", NEGATE, "ABS"]
                    .contains(&function.sql_name()) =>
            {
                Overflow::OfferWrap
            }
            _ => Overflow::Fail,
        }
    }

    /// The value in the node's own type, or with 38 digits.
    fn unbounded(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let unsupported = || internal_datafusion_err!("{self} has no wide form");
        match self.kind {
            Kind::Resize(_) => {
                let number = Operand::evaluate(self.operand(0)?, batch)?.value;
                resized_value(&number, &self.data_type).map_or_else(|| widest(&number), Ok)
            }
            Kind::Chain(operator) => {
                let function = integer_function(operator, &self.data_type);
                let function = function.ok_or_else(unsupported)?;
                let mut result = Operand::evaluate(self.operand(0)?, batch)?;
                for operand in self.operands.iter().skip(1) {
                    let pair = vec![result, Operand::evaluate(operand, batch)?];
                    let value = self.apply(function, Role::Arithmetic(2), pair, batch)?;
                    result = Operand::of(self, value);
                }
                Ok(result.value)
            }
            Kind::Call(function) => {
                let role = Role::of(function, &self.data_type).ok_or_else(unsupported)?;
                let operands = self.operands.iter().enumerate().map(|(index, operand)| {
                    if index < role.numbers() {
                        Operand::evaluate(operand, batch)
                    } else {
                        Operand::narrow(operand, batch)
                    }
                });
                self.apply(function, role, operands.collect::<Result<_>>()?, batch)
            }
            _ => Err(unsupported()),
        }
    }

    fn apply(
        &self,
        function: &Function,
        role: Role,
        operands: Vec<Operand>,
        batch: &RecordBatch,
    ) -> Result<ColumnarValue> {
        let rows = batch.num_rows();
        let is_wide = operands.iter().any(|operand| operand.is_wide);
        let arguments = Vec::from_iter(operands.into_iter().map(|operand| operand.value));
        if !is_wide {
            let result = self.invoke(function, arguments.clone(), rows);
            if result.is_ok() || self.reach != Reach::Result {
                return result;
            }
        }
        self.invoke_wide(function, role, arguments, rows)
            .map_err(|error| ExprError::from(error).in_expression(&self.text).into())
    }

    fn invoke_wide(
        &self,
        function: &Function,
        role: Role,
        mut arguments: Vec<ColumnarValue>,
        rows: usize,
    ) -> Result<ColumnarValue> {
        for number in arguments.iter_mut().take(role.numbers()) {
            *number = widest(number)?;
        }
        let wide = Width::Full.data_type(&self.data_type);
        let result = match (role, arguments.as_mut_slice()) {
            (Role::Cast, [value, from, to, ..]) => {
                *from = type_name(&value.data_type())?;
                if self.reach == Reach::Result {
                    *to = type_name(&wide)?;
                    wide
                } else {
                    self.data_type.clone()
                }
            }
            (_, [left, right])
                if function.sql_name() == "__divide" && self.data_type.is_integer() =>
            {
                return quotients(&left.to_array(rows)?, &right.to_array(rows)?);
            }
            _ => wide,
        };
        function.invoke(arguments, rows, &result, self.sequence.clone())
    }
}

/// The value in the expression's own type, or with 38 digits.
pub(super) fn evaluate(expr: &Expr, batch: &RecordBatch) -> Result<ColumnarValue> {
    Ok(Operand::evaluate(expr, batch)?.value)
}

struct Operand {
    value: ColumnarValue,
    /// It has 38 digits in place of its declared type.
    is_wide: bool,
}

impl Operand {
    fn evaluate(expr: &Expr, batch: &RecordBatch) -> Result<Self> {
        match exceeding(expr) {
            Some(node) => Ok(Self::of(node, node.unbounded(batch)?)),
            None => Self::narrow(expr, batch),
        }
    }

    fn narrow(expr: &Expr, batch: &RecordBatch) -> Result<Self> {
        Ok(Self {
            value: expr.evaluate(batch)?,
            is_wide: false,
        })
    }

    fn of(node: &Node, value: ColumnarValue) -> Self {
        Self {
            is_wide: value.data_type() != node.data_type,
            value,
        }
    }
}

/// An exact number with 38 digits. Any other value stays as it is.
fn widest(value: &ColumnarValue) -> Result<ColumnarValue> {
    let wide = Width::Full.data_type(&value.data_type());
    resized_value(value, &wide).ok_or_else(|| internal_datafusion_err!("a number exceeds {wide}"))
}

fn resized_value(value: &ColumnarValue, to: &DataType) -> Option<ColumnarValue> {
    match value {
        ColumnarValue::Array(numbers) => resized(numbers, to).map(ColumnarValue::Array),
        ColumnarValue::Scalar(number) => resized_constant(number, to).map(ColumnarValue::Scalar),
    }
}

fn resized_constant(number: &ScalarValue, to: &DataType) -> Option<ScalarValue> {
    ScalarValue::try_from_array(&resized(&number.to_array().ok()?, to)?, 0).ok()
}

/// A type as the argument of a cast.
fn type_name(data_type: &DataType) -> Result<ColumnarValue> {
    let name = sql_type(data_type)?.to_string();
    Ok(ColumnarValue::Scalar(ScalarValue::Utf8(Some(name))))
}

/// Divides wide integers. Unlike the division of decimals, this drops the fraction.
fn quotients(dividends: &ArrayRef, divisors: &ArrayRef) -> Result<ColumnarValue> {
    let whole = |numbers: &ArrayRef, row: usize| {
        let numbers = numbers.as_primitive_opt::<Decimal128Type>()?;
        numbers.is_valid(row).then(|| numbers.value(row))
    };
    let quotients = try_primitives::<Decimal128Type>(dividends.len(), |row| {
        match whole(dividends, row).zip(whole(divisors, row)) {
            Some((_, 0)) => exec_err!("division by zero"),
            pair => Ok(pair.map(|(dividend, divisor)| dividend / divisor)),
        }
    })?;
    let quotients = quotients.with_data_type(Width::Full.data_type(&DataType::Int64));
    Ok(ColumnarValue::Array(Arc::new(quotients)))
}

#[cfg(test)]
mod tests;
