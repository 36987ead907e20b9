//! Joins: which of the conditions are keys, and which rows meet.

use arrow::datatypes::{DataType, Schema};
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::nested::is_nested;
use weir_proto::v1::JoinKind;

use super::interval;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{is_true, type_of};
use crate::rel::inputs::{as_input_ref, input_ref, read_by, replace_inputs};
use crate::rel::join::{Key, Sides, build};
use crate::rel::{JoinShape, Rel, RelOp, RelRef, WindowColumns, expr_schema, final_rows, guard};

/// Joins two relations on conditions over left columns ++ right columns: window by window if they set the windows equal.
/// `state_ttl_ms`: what the hint STATE_TTL says of each.
pub(super) fn join(
    context: &PlanContext<'_>,
    kind: JoinKind,
    left: RelRef,
    right: RelRef,
    conditions: Vec<Expr>,
    state_ttl_ms: [Option<u64>; 2],
) -> Result<RelRef> {
    let insert_only = !left.updating && !right.updating;
    // Until release 0.3.0, a subquery was always a regular join.
    let options = context.options;
    let stays_regular =
        kind.is_filter() && (options.is_batch() || options.batch_plan.updates_results());
    let deciding = conditions.iter().filter(|it| !guard::is_check(it));
    let written = Vec::from_iter(deciding.map(guard::written).cloned());
    let interval = match insert_only && !stays_regular {
        true => interval::interval(context, &left, &right, &written)?,
        false => None,
    };
    let windows = left.window.zip(right.window);
    let windows = windows.filter(|(left, right)| !left.by_clock && !right.by_clock);
    let mut sides = Sides {
        state_ttl_ms,
        ..Sides::default()
    };
    let mut window_keys = [None, None];
    for condition in conditions {
        let Some(key) = equality(&condition, &left, &right)? else {
            sides.residual.push(condition);
            continue;
        };
        let pair = as_input_ref(&key.left).zip(as_input_ref(&key.right));
        let bound = windows.and_then(|(a, b)| window_bound(pair?, &a, &b));
        match bound {
            Some(which) => window_keys[which] = Some(key),
            None => sides.keys.push(key),
        }
    }
    sides.residual.retain(|condition| !is_true(condition));
    let shape = match (windows, &window_keys) {
        (Some((a, b)), [Some(_), Some(_)]) => JoinShape::Window {
            left: bounds(&a)?,
            right: bounds(&b)?,
        },
        _ => {
            sides.keys.extend(window_keys.into_iter().flatten());
            match interval {
                Some((interval, _))
                    if kind.is_filter() && interval.lower_ms > interval.upper_ms =>
                {
                    let message = "no row can lie within the time bounds of this subquery";
                    let hint = "put the earlier bound first, as in b.ts BETWEEN a.ts AND a.ts + INTERVAL '10' MINUTE";
                    return Err(SqlError::new(message).hint(hint));
                }
                Some((interval, said)) => {
                    sides
                        .residual
                        .retain(|condition| !said.contains(guard::written(condition)));
                    JoinShape::Interval(interval)
                }
                None => JoinShape::Regular,
            }
        }
    };
    if !matches!(shape, JoinShape::Window { .. }) {
        return build(kind, shape, left, right, sides);
    }
    let [left, right] = [left, right].map(|side| final_rows::if_batch(context.options, side));
    if left.updating || right.updating {
        return Err(SqlError::unsupported(
            "a window join over an updating input",
        ));
    }
    build(kind, shape, left, right, sides)
}

/// Whether a column was a time attribute until a regular join, which gives its rows in no order of time.
pub(super) fn takes_time(rel: &Rel, column: usize) -> bool {
    match &rel.op {
        RelOp::Calc(input, _, projection) => {
            as_input_ref(&projection[column]).is_some_and(|at| takes_time(input, at))
        }
        RelOp::Join(join) => {
            let (side, at) = match column.checked_sub(join.left.columns.len()) {
                Some(at) => (&join.right, at),
                None => (&join.left, column),
            };
            let is_taken = join.shape == JoinShape::Regular && side.columns[at].time.is_some();
            is_taken || takes_time(side, at)
        }
        _ => false,
    }
}

fn bounds(window: &WindowColumns) -> Result<(usize, usize)> {
    window.start.zip(window.end).ok_or_else(|| {
        SqlError::new("a window join requires window_start and window_end in both inputs")
    })
}

/// 0: both are window starts; 1: both are window ends.
fn window_bound(
    (ours, theirs): (usize, usize),
    left: &WindowColumns,
    right: &WindowColumns,
) -> Option<usize> {
    [(left.start, right.start), (left.end, right.end)]
        .into_iter()
        .position(|bounds| bounds == (Some(ours), Some(theirs)))
}

/// `left = right` with each side over one relation, and of one type that can be a key.
pub(super) fn equality(condition: &Expr, ours: &Rel, theirs: &Rel) -> Result<Option<Key>> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = guard::written(condition) else {
        return Ok(None);
    };
    if guard::is_check(condition) {
        return Ok(None);
    }
    let null_safe = match op {
        Operator::Eq => false,
        Operator::IsNotDistinctFrom => true,
        _ => return Ok(None),
    };
    let width = ours.columns.len();
    let (left, right) = match (is_of_left(left, width), is_of_left(right, width)) {
        (Some(true), Some(false)) => (left, right),
        (Some(false), Some(true)) => (right, left),
        _ => return Ok(None),
    };
    let right = replace_inputs(right, |index| input_ref(index - width));
    let ours = type_of(left, &expr_schema(&ours.columns)?)?.to_field("left");
    let theirs = type_of(&right, &expr_schema(&theirs.columns)?)?.to_field("right");
    let alike = match (ours.data_type(), theirs.data_type()) {
        (DataType::Decimal128(_, a), DataType::Decimal128(_, b)) => a == b,
        (a, b) => a == b,
    };
    let both = Schema::new(vec![ours, theirs]);
    // Nested values are compared as expressions compare them.
    let nested = is_nested(both.field(0).data_type());
    if !alike || nested || KeyEncoder::new(&both, &[0, 1]).is_err() {
        return Ok(None);
    }
    Ok(Some(Key {
        left: left.as_ref().clone(),
        right,
        null_safe,
        // The NULL of a failed key would find the partners of NULL.
        is_early: guard::is_early(condition) && !null_safe,
    }))
}

/// Whether an expression reads the left input rather than the right one. `None` if it reads both or neither.
fn is_of_left(expr: &Expr, width: usize) -> Option<bool> {
    let used = read_by([expr]);
    let (first, last) = (*used.first()? < width, *used.last()? < width);
    (first == last).then_some(first)
}
