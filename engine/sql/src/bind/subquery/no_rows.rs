//! The result of an aggregate subquery for an outer row that matches nothing.
//!
//! An aggregate without GROUP BY has a row even for an empty input. Grouped by its correlation keys it has none, so the outer row supplies it: COUNT is
//! 0, every other aggregate is NULL, and HAVING and the SELECT list are evaluated on these values. Every form of subquery reads that row
//! through [`Sub::join_row`]. An uncorrelated aggregate emits the row itself.

use datafusion_common::{DFSchema, ScalarValue};
use datafusion_expr::{Expr, Operator};
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::{KNOWN_AS, case};
use weir_expr::tree;
use weir_proto::v1::JoinKind;

use super::domain::null_of;
use super::{Named, Sub, aligned, joined, marker};
use crate::bind::correlation::equated;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{self, column, literal_expr, type_of};
use crate::rel::fold::fold;
use crate::rel::inputs::{as_input_ref, input_ref, replace_inputs};
use crate::rel::{Rel, RelOp, expr_schema, extended, python};

/// The row of an aggregate over no rows.
pub(in crate::bind) struct NoRows {
    /// One for each column of the SELECT list.
    values: Vec<Empty>,
    /// HAVING has become this column of the subquery, because a group that fails it is not the same as no group.
    having: Option<(usize, Empty)>,
}

/// A column of that row.
enum Empty {
    Null,
    /// The column is a plain COUNT.
    Zero,
    /// An expression over the outer columns.
    Value(Expr),
}

/// The only row of a subquery, as expressions over the outer rows that it was joined with. They are not coerced yet.
pub(in crate::bind) struct OnlyRow {
    pub values: Vec<Expr>,
    /// Whether the row passes HAVING. It is never NULL.
    pub exists: Option<Expr>,
}

impl NoRows {
    /// An expression over the outer columns, or `None` for NULL.
    pub(super) fn value(&self, column: usize) -> Option<Expr> {
        match &self.values[column] {
            Empty::Null => None,
            Empty::Zero => Some(zero()),
            Empty::Value(value) => Some(value.clone()),
        }
    }

    pub(in crate::bind) fn is_null(&self, column: usize) -> bool {
        matches!(self.values[column], Empty::Null)
    }

    pub(in crate::bind) fn has_having(&self) -> bool {
        self.having.is_some()
    }
}

impl Sub {
    /// Sets [`Self::no_rows`] of an aggregate without GROUP BY, unless HAVING rejects that row. `domain` has the outer column behind each
    /// correlation key, if the SELECT list can read them.
    pub(super) fn add_no_rows(&mut self, outer: &Rel, domain: &[usize]) -> Result<()> {
        let rel = self.rel.clone();
        let RelOp::Calc(input, filter, projection) = &rel.op else {
            return Ok(());
        };
        let is_correlated = !self.conditions.is_empty();
        let (keys, aggregates) = match &input.op {
            _ if filter.is_some() && !is_correlated => return Ok(()),
            op if let Some((_, keys, aggregates)) = op.as_aggregate() => (keys, aggregates),
            _ if is_correlated => {
                let what = "OVER in a correlated subquery that aggregates without GROUP BY";
                return Err(SqlError::unsupported(what).hint("move the call to the outer query"));
            }
            _ => return Ok(()),
        };
        let counts = |index: usize| {
            let call = index
                .checked_sub(keys.len())
                .and_then(|at| aggregates.get(at));
            call.is_some_and(|call| call.function == "COUNT")
        };
        let mut row = Vec::with_capacity(input.columns.len());
        for (index, column) in input.columns.iter().enumerate() {
            row.push(match domain.get(index) {
                Some(outer) => input_ref(*outer),
                None if counts(index) => zero(),
                None => null_of(column)?,
            });
        }
        let (schema, outer) = (expr_schema(&input.columns)?, expr_schema(&outer.columns)?);
        let empty = |expr: &Expr| -> Result<Empty> {
            if as_input_ref(expr).is_some_and(counts) {
                return Ok(Empty::Zero);
            }
            let expr = without_collecting_aggregates(expr, &schema);
            let value = replace_inputs(&expr, |index| row[index].clone());
            Ok(match fold(value, &outer) {
                Expr::Literal(value, _) if value.is_null() => Empty::Null,
                value => Empty::Value(value),
            })
        };
        let (mut projection, mut having) = (projection.clone(), None);
        if let Some(filter) = filter {
            let passes = empty(filter)?;
            if let Empty::Null | Empty::Value(Expr::Literal(ScalarValue::Boolean(Some(false)), _)) =
                passes
            {
                return Ok(());
            }
            let mut columns = rel.columns.clone();
            // An expression may fail on the groups that HAVING rejects.
            for (expr, column) in projection.iter_mut().zip(&mut columns) {
                if as_input_ref(expr).is_none() {
                    *expr = case(vec![(filter.clone(), expr.clone())], None);
                    column.field.nullable = true;
                }
            }
            having = Some((columns.len(), passes));
            projection.push(filter.clone());
            columns.push(column(
                "$having",
                LogicalField::nullable(LogicalType::Boolean),
            ));
            self.rel = Rel::calc(input.clone(), None, projection.clone(), columns);
        }
        let values = projection[..self.width].iter().map(empty);
        self.no_rows = Some(NoRows {
            values: values.collect::<Result<_>>()?,
            having,
        });
        Ok(())
    }

    /// The row for no rows, if the outer query has to supply it.
    pub(in crate::bind) fn missing_row(&self) -> Option<&NoRows> {
        let no_rows = self.no_rows.as_ref();
        no_rows.filter(|_| !self.conditions.is_empty())
    }

    /// Left-joins a subquery that has at most one row for each outer row.
    pub(in crate::bind) fn join_row(
        mut self,
        context: &PlanContext<'_>,
        outer: Named,
    ) -> Result<(Named, OnlyRow)> {
        let (outside, width) = (outer.0.columns.len(), self.width);
        let no_rows = self.no_rows.take().filter(|_| !self.conditions.is_empty());
        let NoRows { values, having } = no_rows.unwrap_or_else(|| NoRows {
            values: (0..width).map(|_| Empty::Null).collect(),
            having: None,
        });
        let values = values.into_iter().take(width).enumerate();
        let columns: Vec<(usize, Empty)> = values.chain(having).collect();
        let failures = self.postpone(context, outside)?;
        let mut witness = self.key_never_null(outside);
        if witness.is_none() && (columns.iter()).any(|(_, empty)| matches!(empty, Empty::Value(_)))
        {
            witness = Some(outside + self.rel.columns.len());
            self.rel = extended(self.rel.clone(), vec![marker("$found")]);
        }
        let (mut rel, scope) = joined(context, JoinKind::Left, outer, self)?;
        let mut values = Vec::with_capacity(columns.len());
        for (place, empty) in columns {
            let value = input_ref(outside + place);
            values.push(match (empty, witness) {
                (Empty::Zero, _) => expr::scalar("COALESCE", vec![value, zero()])?,
                // Computed as a column, because coercing the expression again could change its type.
                (Empty::Value(empty), Some(witness)) => {
                    let value = case(vec![(input_ref(witness).is_not_null(), value)], Some(empty));
                    let logical_type = rel.columns[outside + place].field.logical_type.clone();
                    let column = column("$value", LogicalField::nullable(logical_type));
                    rel = extended(rel, vec![(value, column)]);
                    input_ref(rel.columns.len() - 1)
                }
                _ => value,
            });
        }
        let mut values = Vec::from_iter(values.into_iter().map(|it| failures.raised_by(it)));
        let exists = values.split_off(width).pop().map(Expr::is_true);
        Ok((aligned((rel, scope)), OnlyRow { values, exists }))
    }

    /// A column of the join that is NULL only if no row matches.
    fn key_never_null(&self, outside: usize) -> Option<usize> {
        let is_strict = |it: &&Expr| matches!(it, Expr::BinaryExpr(it) if it.op == Operator::Eq);
        let mut strict = self.conditions.iter().filter(is_strict);
        strict.find_map(|condition| equated(condition, &|index| index >= outside))
    }
}

/// JSON and Python aggregates are functions over collected values. They have a result for no values, but in Flink a missing group is NULL.
/// So is a variance, which would not be folded.
fn without_collecting_aggregates(expr: &Expr, schema: &DFSchema) -> Expr {
    tree::replace(expr.clone(), |node| {
        let mut collecting = ["__json_arrayagg", "__json_objectagg", KNOWN_AS].into_iter();
        let is_aggregate = collecting.any(|function| tree::is_call(node, function))
            || python::as_call(node).is_some_and(|(callee, _)| callee.function.is_aggregate());
        is_aggregate.then(|| null_of(&column("", type_of(node, schema).ok()?)).ok())?
    })
}

fn zero() -> Expr {
    literal_expr(ScalarValue::Int64(Some(0)))
}
