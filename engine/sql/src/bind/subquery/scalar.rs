//! `(SELECT ...)` as a value.

use datafusion_expr::Expr;
use sqlparser::ast::Query;
use weir_expr::coerce::case;
use weir_proto::v1::JoinKind;

use super::{Named, Sub, aggregated, is_distinct, joined};
use crate::bind::correlation::{Correlation, List, key_columns, move_conditions};
use crate::bind::expr::coerce;
use crate::bind::query::{Binder, distinct};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{self, column};
use crate::rel::inputs::input_ref;
use crate::rel::{Rel, expr_schema};

impl Binder<'_> {
    /// The value is NULL if the subquery has no row.
    pub(super) fn scalar(&mut self, outer: Named, query: &Query) -> Result<(Named, Expr)> {
        let sub = self.subquery(query, &outer, List::Values, Correlation::ByKey)?;
        if sub.width != 1 {
            return Err(SqlError::new(format!(
                "a scalar subquery must return one column, not {}",
                sub.width
            )));
        }
        if sub.single {
            let (named, mut row) = sub.join_row(self.context, outer)?;
            let value = row.values.remove(0);
            return Ok(match row.exists {
                Some(exists) => (named, case(vec![(exists, value)], None)),
                None => (named, value),
            });
        }
        let outside = outer.0.columns.len();
        let (mut sub, place) = only_value(self.context, sub, outside, is_distinct(query))?;
        let failures = sub.postpone(self.context, outside)?;
        let named = joined(self.context, JoinKind::Left, outer, sub)?;
        Ok((named, failures.raised_by(input_ref(outside + place))))
    }
}

/// The correlation keys, then their value, and the place of the value. As in Flink, a second row fails the job.
fn only_value(
    context: &PlanContext<'_>,
    mut sub: Sub,
    outside: usize,
    is_distinct: bool,
) -> Result<(Sub, usize)> {
    let keys = key_columns(&sub.conditions, outside)?;
    if is_distinct {
        sub.rel = distinct(sub.rel);
    }
    let place = keys.len();
    let values = aggregated(&sub.rel, &keys, &[("ARRAY_AGG", Some(0))])?;
    let only = expr::scalar("ELEMENT", vec![input_ref(place)])?;
    let (only, field) = coerce(context, only, &expr_schema(&values.columns)?)?;
    let mut columns = values.columns.clone();
    columns[place] = column("$value", field);
    let mut projection: Vec<Expr> = (0..place).map(input_ref).collect();
    projection.push(only);
    sub.rel = Rel::calc(values, None, projection, columns);
    move_conditions(&mut sub.conditions, outside, &keys);
    Ok((sub, place))
}
