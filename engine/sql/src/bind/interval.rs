//! Time bounds in the condition of a join: `l.ts BETWEEN r.ts - INTERVAL '1' HOUR AND r.ts`.

use datafusion_common::ScalarValue;
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_dataflow::types::LogicalType;
use weir_expr::tree;

use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{exact, type_of};
use crate::rel::fold::fold;
use crate::rel::inputs::{self, replace_inputs};
use crate::rel::join::Interval;
use crate::rel::keys::named_type;
use crate::rel::{Column, Rel, TimeAttribute, expr_schema};

const TIMESTAMPADD: &str = "TIMESTAMPADD";

/// One condition on the difference of two time attributes; of an equality both ends.
struct Bound {
    left: usize,
    right: usize,
    lower_ms: Option<i64>,
    upper_ms: Option<i64>,
}

/// The columns of both inputs.
#[derive(Clone, Copy)]
struct Sides<'a> {
    columns: &'a [Column],
    /// How many are of the left one.
    width: usize,
    window_times: [Option<usize>; 2],
}

impl Sides<'_> {
    /// Such times make a regular join, whose state and late rows a query must keep. The precision of `window_time` is not declared.
    fn differ_in_precision(&self, first: usize, second: usize) -> bool {
        let is_declared = |at: usize| !self.window_times.contains(&Some(at));
        self.columns[first].field.logical_type != self.columns[second].field.logical_type
            && is_declared(first)
            && is_declared(second)
    }
}

/// The interval that conditions over left columns ++ right columns set, if it has two ends; with those conditions that say no more than it.
pub(super) fn interval(
    context: &PlanContext<'_>,
    left: &Rel,
    right: &Rel,
    conditions: &[Expr],
) -> Result<Option<(Interval, Vec<Expr>)>> {
    let columns: Vec<Column> = left.columns.iter().chain(&right.columns).cloned().collect();
    let window_time = |rel: &Rel| rel.window.and_then(|window| window.time);
    let width = left.columns.len();
    let sides = Sides {
        columns: &columns,
        width,
        window_times: [window_time(left), window_time(right).map(|at| width + at)],
    };
    if let Some(found) = find(conditions, &sides, |it| !calls_timestampadd(it))? {
        return Ok(Some(found));
    }
    if !conditions.iter().any(calls_timestampadd) {
        return Ok(None);
    }
    Ok(find(conditions, &sides, |_| true)?.filter(|_| context.timestampadd.use_bounds()))
}

fn calls_timestampadd(condition: &Expr) -> bool {
    tree::nodes(condition).any(|node| tree::is_call(node, TIMESTAMPADD))
}

/// [`interval`] from the conditions that pass `counts`.
fn find(
    conditions: &[Expr],
    sides: &Sides<'_>,
    counts: impl Fn(&Expr) -> bool,
) -> Result<Option<(Interval, Vec<Expr>)>> {
    let Sides { columns, width, .. } = *sides;
    let bounds = conditions.iter().map(|condition| match counts(condition) {
        true => bound(condition, sides),
        false => Ok(None),
    });
    let bounds = bounds.collect::<Result<Vec<_>>>()?;
    for candidate in bounds.iter().flatten() {
        let same = |bound: &&Bound| (bound.left, bound.right) == (candidate.left, candidate.right);
        let mine = || bounds.iter().flatten().filter(same);
        let lower_ms = mine().filter_map(|bound| bound.lower_ms).max();
        let upper_ms = mine().filter_map(|bound| bound.upper_ms).min();
        let (Some(lower_ms), Some(upper_ms)) = (lower_ms, upper_ms) else {
            continue;
        };
        // An equality stays: rows can be found by it.
        let says_no_more = |bound: &Option<Bound>| {
            let bound = bound.as_ref().filter(same);
            bound.is_some_and(|bound| bound.lower_ms.is_none() || bound.upper_ms.is_none())
        };
        let said = conditions.iter().zip(&bounds);
        let said = said.filter(|(_, bound)| says_no_more(bound));
        let interval = Interval {
            left: candidate.left,
            right: candidate.right - width,
            lower_ms,
            upper_ms,
            processing_time: columns[candidate.left].time == Some(TimeAttribute::Proctime),
        };
        return Ok(Some((interval, said.map(|(c, _)| c.clone()).collect())));
    }
    Ok(None)
}

fn bound(condition: &Expr, sides: &Sides<'_>) -> Result<Option<Bound>> {
    let Sides { columns, width, .. } = *sides;
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
        return Ok(None);
    };
    let (left, right, is_widened) = match (widened(left), widened(right)) {
        (Some(inner), None) => (inner, &**right, true),
        (None, Some(inner)) => (&**left, inner, true),
        _ => (&**left, &**right, false),
    };
    let (Some(ours), Some(theirs)) = (moved_time(left, columns)?, moved_time(right, columns)?)
    else {
        return Ok(None);
    };
    if is_widened && sides.differ_in_precision(ours.0, theirs.0) {
        return Ok(None);
    }
    if columns[ours.0].time != columns[theirs.0].time || (ours.0 < width) == (theirs.0 < width) {
        return Ok(None);
    }
    let (op, ours, theirs) = match ours.0 < width {
        true => (*op, ours, theirs),
        false => (op.swap().unwrap_or(*op), theirs, ours),
    };
    let apart_ms = theirs.1 - ours.1;
    let (lower_ms, upper_ms) = match op {
        Operator::Eq => (Some(apart_ms), Some(apart_ms)),
        Operator::GtEq => (Some(apart_ms), None),
        Operator::Gt => (Some(apart_ms + 1), None),
        Operator::LtEq => (None, Some(apart_ms)),
        Operator::Lt => (None, Some(apart_ms - 1)),
        _ => return Ok(None),
    };
    Ok(Some(Bound {
        left: ours.0,
        right: theirs.0,
        lower_ms,
        upper_ms,
    }))
}

/// The operand of a cast that only gives a timestamp its milliseconds.
fn widened(expr: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let ("__cast", [value, from, to, ..]) = (call.name(), call.args.as_slice()) else {
        return None;
    };
    match (named_type(from)?, named_type(to)?) {
        (LogicalType::Timestamp(0..3), LogicalType::Timestamp(3))
        | (LogicalType::TimestampLtz(0..3), LogicalType::TimestampLtz(3)) => Some(value),
        _ => None,
    }
}

/// A time attribute plus or minus constant intervals: which one, and how many milliseconds are added to it.
fn moved_time(expr: &Expr, columns: &[Column]) -> Result<Option<(usize, i64)>> {
    let used = inputs::read_by([expr]);
    let (Some(time), 1) = (used.first().copied(), used.len()) else {
        return Ok(None);
    };
    let logical_type = &columns[time].field.logical_type;
    if columns[time].time.is_none() || !only_moves(expr, logical_type, columns)? {
        return Ok(None);
    }
    // Months and years vary in length, so the distance must be the same in several of them.
    let moved = |at_ms: i64| -> Result<Option<i64>> {
        let value = ScalarValue::TimestampMillisecond(Some(at_ms), None);
        let Ok(value) = value.cast_to(&logical_type.to_arrow()) else {
            return Ok(None);
        };
        let literal = exact(value, logical_type.clone());
        let at = fold(
            replace_inputs(expr, |_| literal.clone()),
            &expr_schema(columns)?,
        );
        Ok(millis(&at).map(|millis| millis - at_ms))
    };
    let first = moved(0)?;
    // The start of February 1970, and of the leap year 1972.
    for days in [31, 730] {
        if moved(days * 86_400_000)? != first {
            return Ok(None);
        }
    }
    Ok(first.map(|by| (time, by)))
}

/// Whether an expression is made of one column, sums with intervals, and casts to another precision.
fn only_moves(expr: &Expr, time: &LogicalType, columns: &[Column]) -> Result<bool> {
    let schema = expr_schema(columns)?;
    let same_kind = |other: &LogicalType| match time {
        LogicalType::TimestampLtz(_) => matches!(other, LogicalType::TimestampLtz(_)),
        _ => matches!(other, LogicalType::Timestamp(_)),
    };
    let moves = tree::nodes(expr).all(|node| match node {
        Expr::Literal(..) | Expr::Column(_) => true,
        Expr::ScalarFunction(call) => {
            ["__plus", "__minus", TIMESTAMPADD].contains(&call.func.name())
        }
        Expr::Cast(_) => type_of(node, &schema).is_ok_and(|f| same_kind(&f.logical_type)),
        _ => false,
    });
    Ok(moves && inputs::references(expr).count() == 1)
}

fn millis(expr: &Expr) -> Option<i64> {
    let (value, per_ms) = match expr {
        Expr::Literal(ScalarValue::TimestampSecond(value, _), _) => return Some((*value)? * 1000),
        Expr::Literal(ScalarValue::TimestampMillisecond(value, _), _) => (value, 1),
        Expr::Literal(ScalarValue::TimestampMicrosecond(value, _), _) => (value, 1_000),
        Expr::Literal(ScalarValue::TimestampNanosecond(value, _), _) => (value, 1_000_000),
        _ => return None,
    };
    (*value).map(|value| value / per_ms)
}
