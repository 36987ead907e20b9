//! The comparison of an outer row with a row of the subquery of IN, ANY or ALL.

use datafusion_common::ScalarValue;
use datafusion_expr::{Expr, Operator};
use sqlparser::ast;
use weir_dataflow::types::LogicalType;

use super::{Named, Sub};
use crate::bind::expr::{Analyzer, coerce};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::binary;
use crate::rel::inputs::input_ref;
use crate::rel::{Column, expr_schema};

/// The test of one row: `value op row`.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub value: &'a ast::Expr,
    pub op: Operator,
    /// The test is negated.
    pub inverted: bool,
}

pub(super) fn unnested(expr: &ast::Expr) -> &ast::Expr {
    match expr {
        ast::Expr::Nested(inner) => unnested(inner),
        other => other,
    }
}

/// A [`Comparison`] with its left operands resolved, but not coerced.
pub(super) struct Test {
    pub values: Vec<Expr>,
    pub op: Operator,
    inverted: bool,
}

impl Test {
    pub fn new(
        context: &PlanContext<'_>,
        comparison: &Comparison<'_>,
        outer: &Named,
        sub: &Sub,
    ) -> Result<Self> {
        let name = match comparison.op {
            Operator::Eq => "IN",
            _ => "ANY or ALL",
        };
        let written = match unnested(comparison.value) {
            ast::Expr::Tuple(values) => values.as_slice(),
            other => std::slice::from_ref(other),
        };
        if written.len() != sub.width {
            return Err(SqlError::new(format!(
                "the left side of {name} has {} values, but the subquery returns {} columns",
                written.len(),
                sub.width
            )));
        }
        if written.len() > 1 && comparison.op != Operator::Eq {
            let what = "a row of values with ANY or ALL, other than = ANY and <> ALL,";
            return Err(SqlError::unsupported(what));
        }
        let mut analyzer = Analyzer::new(context, &outer.1, name)?;
        let values = written.iter().map(|value| analyzer.raw(value));
        Ok(Self {
            values: values.collect::<Result<_>>()?,
            op: comparison.op,
            inverted: comparison.inverted,
        })
    }

    /// The conjuncts of the test for one row.
    pub fn parts(&self, row: impl IntoIterator<Item = Expr>) -> Vec<Expr> {
        let part = |(value, other): (&Expr, Expr)| {
            let compared = binary(value.clone(), self.op, other);
            if self.inverted { !compared } else { compared }
        };
        self.values.iter().zip(row).map(part).collect()
    }

    /// The coerced conjuncts over the outer columns ++ the subquery's, and whether one can be NULL.
    pub fn typed(
        &self,
        context: &PlanContext<'_>,
        outer: &Named,
        sub: &Sub,
    ) -> Result<(Vec<Expr>, bool)> {
        let outer = &outer.0.columns;
        let both: Vec<Column> = outer.iter().chain(&sub.rel.columns).cloned().collect();
        let schema = expr_schema(&both)?;
        let (mut typed, mut nullable) = (Vec::new(), false);
        for part in self.parts((outer.len()..).map(input_ref)) {
            let (expr, field) = coerce(context, part, &schema)?;
            nullable |= field.nullable;
            typed.push(expr);
        }
        Ok((typed, nullable))
    }

    /// Whether the row of an aggregate over no rows never passes, so that a filter can do without it.
    pub fn rejects_missing_row(
        &self,
        context: &PlanContext<'_>,
        outer: &Named,
        sub: &Sub,
    ) -> Result<bool> {
        let Some(row) = sub.missing_row().filter(|row| !row.has_having()) else {
            return Ok(false);
        };
        let Some(first) = row.value(0) else {
            return Ok(true);
        };
        self.typed(context, outer, sub)?;
        let part = self.parts([first]).remove(0);
        let (passes, _) = coerce(context, part, &expr_schema(&outer.0.columns)?)?;
        Ok(matches!(
            passes,
            Expr::Literal(ScalarValue::Boolean(Some(false)), _)
        ))
    }

    /// Whether some row passes exactly if the smallest or the largest does. NaN and implicit casts from strings break that order.
    pub fn is_decided_by_extremes(
        &self,
        context: &PlanContext<'_>,
        outer: &Named,
        sub: &Sub,
    ) -> Result<bool> {
        use LogicalType as T;
        let ([value], false) = (self.values.as_slice(), self.op == Operator::Eq) else {
            return Ok(false);
        };
        self.typed(context, outer, sub)?;
        let (_, field) = coerce(context, value.clone(), &expr_schema(&outer.0.columns)?)?;
        let types = (&field.logical_type, &sub.rel.columns[0].field.logical_type);
        Ok(match types {
            (T::Float | T::Double, _) => false,
            (T::Char(_) | T::VarChar(_), T::Char(_) | T::VarChar(_)) => true,
            (_, T::TinyInt | T::SmallInt | T::Int | T::BigInt | T::Decimal(..)) => {
                !matches!(types.0, T::Char(_) | T::VarChar(_))
            }
            (_, T::Date | T::Timestamp(_) | T::TimestampLtz(_)) => types.0 == types.1,
            _ => false,
        })
    }

    /// The aggregates that decide a test for which [`Self::is_decided_by_extremes`] holds.
    pub fn extremes(&self) -> &'static [&'static str] {
        let wants_smaller = matches!(self.op, Operator::Gt | Operator::GtEq) != self.inverted;
        match (self.op, wants_smaller) {
            (Operator::NotEq, _) => &["MIN", "MAX"],
            (_, true) => &["MIN"],
            (_, false) => &["MAX"],
        }
    }
}
