//! Splits a filter and projection with Python calls into plain steps and Python operators.
//!
//! The conditions come first, one Python condition at a time, so that no function sees a row that
//! an earlier condition has excluded.

use std::collections::BTreeMap;

use datafusion_common::DFSchema;
use datafusion_expr::Expr;
use weir_expr::coerce::case;

use super::round::{Round, Value};
use crate::budget;
use crate::error::{Result, SqlError};
use crate::rel::expr::{column, conjunction, conjuncts, is_cheap, literal_expr, type_of};
use crate::rel::guard::split_at_python;
use crate::rel::inputs::{as_input_ref, input_ref, is_identity, read_by, replace_inputs};
use crate::rel::python::{Calls, ColumnCall, PythonOp, is_called};
use crate::rel::{Column, Projection, Rel, RelOp, RelRef, expr_schema, text};

/// What is left to compute over the columns of `input`.
struct Remainder {
    input: RelRef,
    conditions: Vec<Expr>,
    projection: Vec<Expr>,
}

/// The same rows without Python calls in expressions; `None` if the relation has none.
pub(in crate::lower) fn extract(rel: &Rel) -> Result<Option<RelRef>> {
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return Ok(None);
    };
    if !filter.iter().chain(projection).any(is_called) {
        return Ok(None);
    }
    let mut rest = Remainder {
        input: input.clone(),
        conditions: filter.iter().flat_map(conjuncts).collect(),
        projection: projection.clone(),
    };
    while rest.conditions.iter().any(is_called) || rest.projection.iter().any(is_called) {
        rest = next_round(rest, 0)?;
    }
    let filter = conjunction(rest.conditions);
    let columns = rel.columns.clone();
    Ok(Some(calc(rest.input, filter, rest.projection, columns)))
}

/// `input` with more columns, and the projection over those without Python calls.
pub(super) fn append_results(input: RelRef, projection: Vec<Expr>) -> Result<(RelRef, Vec<Expr>)> {
    let kept = input.columns.len();
    let mut rest = Remainder {
        input,
        conditions: Vec::new(),
        projection,
    };
    while rest.projection.iter().any(is_called) {
        rest = next_round(rest, kept)?;
    }
    Ok((rest.input, rest.projection))
}

/// The first `kept` columns stay in their places.
fn next_round(rest: Remainder, kept: usize) -> Result<Remainder> {
    let width = rest.input.columns.len();
    let (early, mut conditions) = split_at_python(rest.conditions, &rest.input.columns);
    let mut projection = rest.projection;
    let mut round = Round::new(width);
    // Without conditions, all columns take part. Otherwise only the first condition does.
    let selecting = if conditions.is_empty() {
        projection.len()
    } else {
        1
    };
    for (at, expr) in conditions.iter_mut().chain(&mut projection).enumerate() {
        *expr = match at < selecting {
            true => round.select(std::mem::take(expr)),
            false => round.reuse(std::mem::take(expr)),
        };
    }
    budget::check()?;
    if round.values.is_empty() {
        return Err(SqlError::new("internal error: no Python call is ready"));
    }
    let mut used = read_by(conditions.iter().chain(&projection));
    used.extend(0..kept);
    let mut stage = Stage::new(&rest.input)?;
    let mut places = BTreeMap::new();
    for index in used.range(..width) {
        places.insert(*index, stage.column(input_ref(*index), None)?);
    }
    let (input, results) = stage.compute(conjunction(early), &round.values)?;
    places.extend((width..).zip(results));
    let moved = |expr: &Expr| replace_inputs(expr, |index| input_ref(places[&index]));
    Ok(Remainder {
        input,
        conditions: conditions.iter().map(moved).collect(),
        projection: projection.iter().map(moved).collect(),
    })
}

/// The projection in front of a Python operator.
struct Stage<'a> {
    input: &'a RelRef,
    schema: DFSchema,
    projection: Projection,
}

impl<'a> Stage<'a> {
    fn new(input: &'a RelRef) -> Result<Self> {
        Ok(Self {
            input,
            schema: expr_schema(&input.columns)?,
            projection: Projection::default(),
        })
    }

    /// The position of a column with this value, which is computed only where `condition` holds.
    fn column(&mut self, value: Expr, condition: Option<&Expr>) -> Result<usize> {
        let name = text::expr(&value, &self.input.columns);
        let mut field = type_of(&value, &self.schema)?;
        let value = match condition {
            Some(condition) if !is_cheap(&value) => {
                field.nullable = true;
                case(vec![(condition.clone(), value)], None)
            }
            _ => value,
        };
        budget::spend(self.projection.exprs.len() / 8)?;
        let known = self.projection.position(&value);
        if let Some(known) = known.filter(|_| !value.is_volatile()) {
            return Ok(known);
        }
        let column = match as_input_ref(&value) {
            Some(index) => self.input.columns[index].clone(),
            None => column(&name, field),
        };
        Ok(self.projection.push(value, column))
    }

    /// The relation that has the values of a round, and their positions in it.
    fn compute(mut self, filter: Option<Expr>, values: &[Value]) -> Result<(RelRef, Vec<usize>)> {
        let (mut calls, mut results) = (Vec::new(), Vec::new());
        // `None` for a call, whose column follows all of these.
        let mut places = Vec::with_capacity(values.len());
        for value in values {
            let condition = value.condition();
            let Some((function, arguments)) = value.as_call() else {
                places.push(Some(self.column(value.expr.clone(), condition.as_ref())?));
                continue;
            };
            let arguments = arguments
                .iter()
                .map(|it| self.column(it.clone(), condition.as_ref()));
            let arguments = arguments.collect::<Result<_>>()?;
            calls.push(ColumnCall {
                function: function.clone(),
                arguments,
                condition: condition.map(|it| self.column(it, None)).transpose()?,
            });
            let name = text::expr(&value.expr, &self.input.columns);
            results.push(column(&name, function.result.clone()));
            places.push(None);
        }
        // A batch without columns has no row count.
        if self.projection.exprs.is_empty() {
            self.column(literal_expr(true.into()), None)?;
        }
        let Projection { exprs, columns } = self.projection;
        let mut result_places = columns.len()..;
        let places = places
            .into_iter()
            .filter_map(|place| place.or_else(|| result_places.next()));
        let places = places.collect();
        let input = calc(self.input.clone(), filter, exprs, columns);
        Ok((with_results(input, calls, results), places))
    }
}

fn with_results(input: RelRef, calls: Vec<ColumnCall>, results: Vec<Column>) -> RelRef {
    if calls.is_empty() {
        return input;
    }
    let columns = input.columns.iter().cloned().chain(results).collect();
    let calls = Calls::Scalar(calls);
    Rel::new(RelOp::Python(PythonOp { input, calls }), columns, None)
}

/// Unlike [`Rel::calc`], it never changes the input, whose plan is final.
fn calc(
    input: RelRef,
    filter: Option<Expr>,
    projection: Vec<Expr>,
    columns: Vec<Column>,
) -> RelRef {
    if filter.is_none() && is_identity(&projection, input.columns.len()) && columns == input.columns
    {
        return input;
    }
    Rel::new(RelOp::Calc(input, filter, projection), columns, None)
}
