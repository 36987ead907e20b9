//! Lets a result with 38 digits have more on its way to further arithmetic, a cast or a comparison.
//!
//! A product keeps the scale of its operands, so in `amount * price / unit` it can lack room before the point although the quotient fits.
//! Such a batch is computed again without a limit, and rounded at each step as usual.

use std::sync::Arc;

use arrow::array::{AsArray, Decimal128Array, RecordBatch, StringArray};
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type};
use datafusion_common::{DataFusionError, Result, ScalarValue, exec_datafusion_err};
use datafusion_expr::ColumnarValue;
use datafusion_physical_expr::expressions::Column;
use num_bigint::BigInt;

use super::build::literal;
use super::wide::{self, Reach};
use super::{Expr, Kind, Node, function_name};
use crate::coerce::types::Arithmetic;
use crate::error::ExprError;
use crate::functions::{Function, Overflow, overflows};
use crate::value::decimal;

/// Above every DECIMAL, as in the casts of compared values.
const BEYOND: i128 = 10_i128.pow(38);

enum Numbers {
    Fitting(ColumnarValue),
    Long(Long),
}

/// Unscaled values of any size.
struct Long {
    values: Vec<Option<BigInt>>,
    scale: i8,
}

/// A node of `+`, `-`, `*` or `/` whose type has 38 digits.
struct Step<'a> {
    node: &'a Node,
    function: &'a Function,
    op: Arithmetic,
    scale: i8,
}

/// Whether a decoded expression can pass on more than 38 digits.
pub(crate) fn can_be_long(expr: &Expr) -> bool {
    expr.downcast_ref().and_then(Step::of).is_some()
}

/// An operand of a comparison, which may exceed its type if the `other` one cannot.
pub(super) fn compared(operand: &Expr, other: &Expr) -> Expr {
    let is_bounded = || match literal(other) {
        Some(ScalarValue::Decimal128(Some(value), ..)) => decimal::fits(*value, 38),
        _ => other.downcast_ref::<Column>().is_some() || function_name(other) == Some("__cast"),
    };
    match operand.downcast_ref().and_then(Step::of) {
        Some(Step { node, .. }) if is_bounded() => {
            let operands = vec![Arc::clone(operand)];
            Node::create(Kind::Saturated, operands, node.data_type.clone())
        }
        _ => Arc::clone(operand),
    }
}

impl Node {
    /// Whether the node takes more than 38 digits from an operand.
    pub(super) fn reads_long(&self, function: &Function) -> bool {
        let is_cast = || {
            matches!(
                function.sql_name(),
                "__cast" | "__implicit_cast" | "__try_cast"
            ) && (self.data_type.is_numeric() || self.data_type == DataType::Utf8)
        };
        self.operands.iter().take(2).any(can_be_long)
            && self.reach != Reach::Result
            && (is_cast() || Step::of(self).is_some())
    }

    /// The value of a node that [reads](Self::reads_long) such an operand, in its own type.
    pub(super) fn shortened(
        &self,
        function: &Function,
        batch: &RecordBatch,
    ) -> Result<ColumnarValue> {
        let Some(step) = Step::of(self) else {
            return self.cast_long(function, batch);
        };
        let long = match step.evaluate(batch)? {
            Numbers::Fitting(value) => return Ok(value),
            Numbers::Long(long) => long,
        };
        let saturated = long.saturated(&self.data_type);
        if saturated
            .iter()
            .flatten()
            .any(|value| !decimal::fits(value, 38))
        {
            return Err(self.named(overflows(&self.data_type, Overflow::Fail)));
        }
        Ok(ColumnarValue::Array(Arc::new(saturated)))
    }

    /// The value of [`Kind::Saturated`].
    pub(super) fn saturated(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        Ok(match Numbers::of(self.operand(0)?, batch)? {
            Numbers::Fitting(value) => value,
            Numbers::Long(long) => ColumnarValue::Array(Arc::new(long.saturated(&self.data_type))),
        })
    }

    /// A long number is cast as its text.
    fn cast_long(&self, function: &Function, batch: &RecordBatch) -> Result<ColumnarValue> {
        let mut arguments = match Numbers::of(self.operand(0)?, batch)? {
            Numbers::Fitting(value) => vec![value],
            Numbers::Long(long) => vec![
                ColumnarValue::Array(Arc::new(long.texts())),
                ColumnarValue::Scalar("STRING".into()),
            ],
        };
        for operand in self.operands.iter().skip(arguments.len()) {
            arguments.push(operand.evaluate(batch)?);
        }
        self.invoke(function, arguments, batch.num_rows())
    }

    fn named(&self, error: DataFusionError) -> DataFusionError {
        ExprError::from(error).in_expression(&self.text).into()
    }
}

impl<'a> Step<'a> {
    fn of(node: &'a Node) -> Option<Self> {
        let (Kind::Call(function), DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale)) =
            (node.kind, &node.data_type)
        else {
            return None;
        };
        let op = Arithmetic::of_function(function.sql_name());
        Some(Self {
            node,
            function,
            op: op.filter(|op| *op != Arithmetic::Modulo)?,
            scale: *scale,
        })
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<Numbers> {
        let rows = batch.num_rows();
        let left = Numbers::of(self.node.operand(0)?, batch)?;
        let right = Numbers::of(self.node.operand(1)?, batch)?;
        if let (Numbers::Fitting(left), Numbers::Fitting(right)) = (&left, &right)
            && let Ok(value) =
                (self.node).invoke(self.function, vec![left.clone(), right.clone()], rows)
        {
            return Ok(Numbers::Fitting(value));
        }
        let left = left.into_long(rows)?;
        let right = right.into_long(rows)?;
        let [left_one, right_one, one] = [left.scale, right.scale, self.scale].map(power);
        let pairs = left.values.into_iter().zip(right.values);
        let values = pairs.map(|pair| {
            let (Some(left), Some(right)) = pair else {
                return Ok(None);
            };
            let (numerator, denominator) = match self.op {
                Arithmetic::Times => (left * right, &left_one * &right_one),
                Arithmetic::Divide => (left * &right_one, right * &left_one),
                Arithmetic::Minus => (
                    left * &right_one - right * &left_one,
                    &left_one * &right_one,
                ),
                _ => (
                    left * &right_one + right * &left_one,
                    &left_one * &right_one,
                ),
            };
            let doubled = (numerator * &one * 2_u8).checked_div(&denominator);
            let doubled =
                doubled.ok_or_else(|| self.node.named(exec_datafusion_err!("division by zero")))?;
            Ok(Some((&doubled % 2_u8 + doubled) / 2_u8))
        });
        Ok(Numbers::Long(Long {
            values: values.collect::<Result<_>>()?,
            scale: self.scale,
        }))
    }
}

fn power(scale: i8) -> BigInt {
    BigInt::from(10_u8).pow(u32::from(scale.unsigned_abs()))
}

impl Numbers {
    fn of(expr: &Expr, batch: &RecordBatch) -> Result<Self> {
        match expr.downcast_ref().and_then(Step::of) {
            Some(step) => step.evaluate(batch),
            None => wide::evaluate(expr, batch).map(Self::Fitting),
        }
    }

    fn into_long(self, rows: usize) -> Result<Long> {
        let numbers = match self {
            Self::Fitting(value) => value.into_array(rows)?,
            Self::Long(long) => return Ok(long),
        };
        let scale = match numbers.data_type() {
            DataType::Decimal128(_, scale) => *scale,
            _ => 0,
        };
        let widest = DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale);
        let numbers = arrow::compute::cast(&numbers, &widest)?;
        let numbers = numbers.as_primitive::<Decimal128Type>().iter();
        Ok(Long {
            values: numbers.map(|value| value.map(BigInt::from)).collect(),
            scale,
        })
    }
}

impl Long {
    /// Converts the values to 128 bits. A value that does not fit becomes [`BEYOND`] or its negative.
    fn saturated(&self, data_type: &DataType) -> Decimal128Array {
        let limit = BigInt::from(BEYOND);
        let bounded =
            |value: &BigInt| i128::try_from(value.clone().clamp(-&limit, limit.clone())).ok();
        let values = self
            .values
            .iter()
            .map(|value| value.as_ref().and_then(bounded));
        Decimal128Array::from_iter(values).with_data_type(data_type.clone())
    }

    fn texts(&self) -> StringArray {
        let scale = usize::from(self.scale.unsigned_abs());
        let text = |value: &BigInt| {
            let sign = if *value < BigInt::ZERO { "-" } else { "" };
            let digits = format!(
                "{:0>width$}",
                value.magnitude().to_string(),
                width = scale + 1
            );
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            let point = if scale == 0 { "" } else { "." };
            format!("{sign}{whole}{point}{fraction}")
        };
        self.values
            .iter()
            .map(|value| value.as_ref().map(text))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use datafusion_expr::{Expr, cast, col, try_cast};

    use super::*;
    use crate::testing::{args, dec, run};

    /// The expected values are from Python's `decimal`.
    #[test]
    fn only_the_last_result_must_fit() {
        let arguments = args![
            dec("-1234567890123456789012", 38, 0),
            dec("3000.000000000000000007", 38, 18),
            dec("1000000000000000000", 38, 0),
            dec("5", 38, 18),
            0
        ];
        let product = || col("c0") * col("c1");
        let cents = DataType::Decimal128(38, 2);
        let cases: [(Expr, &str); 11] = [
            (product() / col("c2"), "-3703703.670370370367044642"),
            (product() - product() + col("c3"), "5.000000000000000000"),
            (cast(product(), cents), "-3703703670370370367044641.98"),
            (cast(product(), DataType::Float64), "-3.7037036703703705E24"),
            (
                cast(product(), DataType::Utf8),
                "-3703703670370370367044641.975230864197523084",
            ),
            (try_cast(product(), DataType::Int64), "NULL"),
            (product().lt(col("c3")), "TRUE"),
            (
                product().lt(product() + col("c3")),
                "overflows DECIMAL(38, 18)",
            ),
            (product(), "overflows DECIMAL(38, 18)"),
            (product() + col("c3"), "overflows DECIMAL(38, 18)"),
            (product() / col("c4"), "division by zero"),
        ];
        for (expr, expected) in cases {
            match run(expr.clone(), &arguments) {
                Ok((text, _)) => assert_eq!(text, expected, "{expr}"),
                Err(error) => assert!(error.contains(expected), "{expr}: {error}"),
            }
        }
    }
}
