//! A correlated subquery is computed for all values of its keys, but fails only for an outer row that uses its result.
//!
//! Where its WHERE, its aggregates' arguments or its SELECT list fail, they give a stand-in, and the row carries the message in a last column.
//! Aggregations pass a message on, and the expression that reads the result raises it.

use std::sync::Arc;

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use weir_common::settings::DEAD_LETTER_TABLE;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::types::STRING;
use weir_expr::coerce::{KNOWN_AS, case};
use weir_expr::functions::attempt::{FAILURE_COLUMN, early, failure, or_null, postponed};

use super::{Sub, boolean};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{column, conjunction, conjuncts, exact, scalar};
use crate::rel::failure::can_fail;
use crate::rel::inputs::input_ref;
use crate::rel::{Aggregate, Column, Rel, RelOp, RelRef, guard, python, walk};

/// Where the messages of a subquery are after its join, if it has any.
#[derive(Clone, Copy)]
pub(super) struct Failures(Option<usize>);

impl Failures {
    /// A result of the subquery, which fails where the subquery has.
    pub fn raised_by(self, value: Expr) -> Expr {
        match self.0 {
            Some(place) => postponed(value, input_ref(place)),
            None => value,
        }
    }
}

impl Sub {
    /// Prepares the subquery for a left join with `outside` columns.
    pub(super) fn postpone(
        &mut self,
        context: &PlanContext<'_>,
        outside: usize,
    ) -> Result<Failures> {
        // A dead-letter table takes the one row that fails, and the others still give a result.
        let table = context.options.get(DEAD_LETTER_TABLE.key);
        let is_read = |rows: &RelRef| {
            let mut all = walk::distinct(&self.rel).into_iter();
            all.any(|rel| Arc::ptr_eq(rel, rows))
        };
        let rows =
            (self.rows.as_ref()).filter(|rows| table.is_none_or(str::is_empty) && is_read(rows));
        let carrying = rows.map(|rows| with_failures(&self.rel, rows));
        let Some(carrying) = carrying.transpose()?.flatten() else {
            return Ok(Failures(None));
        };
        let place = outside + self.rel.columns.len();
        self.rel = carrying;
        Ok(Failures(Some(place)))
    }
}

/// The relation with the column of its failures; `None` if nothing after `rows` can fail.
fn with_failures(rel: &RelRef, rows: &RelRef) -> Result<Option<RelRef>> {
    let op = match &rel.op {
        _ if Arc::ptr_eq(rel, rows) => None,
        RelOp::Calc(input, filter, projection) => {
            let carrying = with_failures(input, rows)?;
            let computed = Vec::from_iter(projection.iter().zip(&rel.columns));
            calc(input, carrying, filter.as_ref(), &computed)?
        }
        // A grouping without aggregates would have another changelog with one.
        RelOp::GroupAggregate(group) if !group.aggregates.is_empty() => {
            with_failures(&group.input, rows)?.map(|input| {
                let mut group = group.clone();
                let messages = vec![group.input.columns.len()];
                group.aggregates.push(Aggregate::plain("MIN", messages));
                group.input = input;
                RelOp::GroupAggregate(group)
            })
        }
        _ => None,
    };
    Ok(op.map(|op| {
        let mut columns = rel.columns.clone();
        columns.push(column(FAILURE_COLUMN, LogicalField::nullable(STRING)));
        Rel::new(op, columns, rel.window)
    }))
}

/// `carrying` is the input with its own failures.
fn calc(
    input: &RelRef,
    carrying: Option<RelRef>,
    filter: Option<&Expr>,
    computed: &[(&Expr, &Column)],
) -> Result<Option<RelOp>> {
    let earlier = carrying.as_ref().map(|_| input_ref(input.columns.len()));
    let conditions = filter.map_or_else(Vec::new, conjuncts);
    let (mut conditions, checks) = guard::all_in_two(conditions, &input.columns);
    let attempts = computed
        .iter()
        .map(|(value, column)| attempt(value, column, &input.columns));
    let attempts = Vec::from_iter(attempts);
    let values = attempts.iter().flatten().cloned();
    let inherited = (earlier.clone()).map(|message| postponed(boolean(Some(true)), message));
    let attempted = Vec::from_iter(inherited.into_iter().chain(checks).chain(values));
    if attempted.is_empty() {
        return Ok(None);
    }
    let message = failure(attempted);
    if let Some(earlier) = earlier {
        // A stand-in must not decide that its row is dropped.
        for condition in conditions.iter_mut().filter(|it| !python::is_called(it)) {
            let written = guard::written(condition).clone();
            *condition = early(postponed(written, earlier.clone()));
        }
    }
    let mut projection = Vec::with_capacity(computed.len() + 1);
    for ((value, column), attempt) in computed.iter().zip(attempts) {
        projection.push(if attempt.is_some() {
            unless_failed(value, column, &message)?
        } else {
            (*value).clone()
        });
    }
    projection.push(message);
    let input = carrying.unwrap_or_else(|| input.clone());
    Ok(Some(RelOp::Calc(
        input,
        conjunction(conditions),
        projection,
    )))
}

/// What shows the failures of a value, if it has any. A number may exceed its type, but aggregates and joins store no integer beyond BIGINT.
fn attempt(value: &Expr, column: &Column, input: &[Column]) -> Option<Expr> {
    if column.field.logical_type == LogicalType::BigInt {
        return can_fail(value, input).then(|| or_null(value.clone(), Some(boolean(Some(true)))));
    }
    can_fail(&value.clone().is_null(), input).then(|| value.clone())
}

/// The value, or any other of its column where the row has a message.
fn unless_failed(value: &Expr, column: &Column, message: &Expr) -> Result<Expr> {
    let logical_type = &column.field.logical_type;
    let mut stand_in = None;
    if !column.field.nullable {
        let default = ScalarValue::new_default(&logical_type.to_arrow()).map_err(SqlError::of)?;
        stand_in = Some(exact(default, logical_type.clone()));
    }
    let chosen = case(vec![(message.clone().is_null(), value.clone())], stand_in);
    scalar(KNOWN_AS, vec![value.clone(), chosen])
}
