//! Joins, and how one is built from its keys and its remaining conditions.

use datafusion_expr::Expr;
use weir_proto::v1::JoinKind;

use super::expr::conjunction;
use super::inputs::{input_ref, replace_inputs};
use super::join_keys::{Unkeyed, without_their_checks};
use super::lookup::Settings;
use super::{Column, Rel, RelOp, RelRef, TimeAttribute};
use crate::error::Result;

/// Left columns, then right columns; of SEMI and ANTI the left ones only.
#[derive(Debug, Clone)]
pub(crate) struct Join {
    pub kind: JoinKind,
    pub shape: JoinShape,
    pub left: RelRef,
    pub right: RelRef,
    pub left_keys: Vec<usize>,
    pub right_keys: Vec<usize>,
    /// One a key: NULL equals NULL.
    pub null_safe: Vec<bool>,
    /// Over left columns ++ right columns.
    pub condition: Option<Expr>,
    /// What the hint STATE_TTL says of the rows of each side.
    pub state_ttl_ms: [Option<u64>; 2],
}

/// Which rows of a join meet, besides the condition.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum JoinShape {
    /// All.
    Regular,
    /// Those of one window: its start and end on each side.
    Window {
        left: (usize, usize),
        right: (usize, usize),
    },
    /// Those whose times are near each other.
    Interval(Interval),
    /// A left row and the version of the right one at its time: the time columns.
    Temporal {
        left: usize,
        right: usize,
        /// A version that comes behind a later one of its key is none.
        newest_only: bool,
    },
    /// A left row and the row that the right relation has for its key when it comes.
    Current(Settings),
    /// A left row and what a table outside has when it comes. The right relation is a scan that is looked up.
    Lookup(Settings),
}

impl JoinShape {
    /// Whether it is FOR SYSTEM_TIME AS OF, so that only left rows cause results.
    pub fn is_as_of(&self) -> bool {
        self.is_temporal() || self.is_processing_time()
    }

    /// Whether the join keeps the right rows by key, and a new row replaces the previous one.
    pub fn is_temporal(&self) -> bool {
        matches!(self, Self::Temporal { .. } | Self::Current(_))
    }

    /// Whether a left row meets what the table has when it comes, so that its retraction may meet something else.
    pub fn is_processing_time(&self) -> bool {
        matches!(self, Self::Current(_) | Self::Lookup(_))
    }
}

/// How far apart the times of two rows are that may meet: left minus right, in milliseconds, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Interval {
    /// The time attributes, each a column of its own relation.
    pub left: usize,
    pub right: usize,
    pub lower_ms: i64,
    pub upper_ms: i64,
    pub processing_time: bool,
}

/// Whether the result of a join is a changelog.
pub(crate) fn updates(join: &Join) -> bool {
    if join.shape.is_as_of() {
        return join.left.updating;
    }
    let comes_and_goes =
        join.shape == JoinShape::Regular && !matches!(join.kind, JoinKind::Inner | JoinKind::Semi);
    comes_and_goes || join.left.updating || join.right.updating
}

/// An equality of an expression over the left columns and one over the right columns, each over its own relation's.
pub(crate) struct Key {
    pub left: Expr,
    pub right: Expr,
    pub null_safe: bool,
    /// It follows a condition that may exclude the pairs of a row on which it fails.
    pub is_early: bool,
}

impl Key {
    /// The side of the left input for 0, and of the right one for 1.
    pub fn of(&self, input: usize) -> &Expr {
        [&self.left, &self.right][input]
    }
}

/// The parts of a join condition.
#[derive(Default)]
pub(crate) struct Sides {
    pub keys: Vec<Key>,
    /// Over both.
    pub residual: Vec<Expr>,
    pub state_ttl_ms: [Option<u64>; 2],
}

/// The join by a condition's parts.
pub(crate) fn build(
    kind: JoinKind,
    shape: JoinShape,
    left: RelRef,
    right: RelRef,
    sides: Sides,
) -> Result<RelRef> {
    let (left_width, right_width) = (left.columns.len(), right.columns.len());
    let out = joined_columns(kind, &shape, &left, &right);
    let window = match shape {
        JoinShape::Regular | JoinShape::Interval(_) => None,
        _ => left.window,
    };
    let null_safe = sides.keys.iter().map(|key| key.null_safe).collect();
    let residual = without_their_checks(sides.residual, left_width);
    let unkeyed = Unkeyed {
        kind,
        shape: &shape,
        inputs: [&left, &right],
        keys: &sides.keys,
        residual: &residual,
    };
    let (left, left_keys) = unkeyed.keyed(0)?;
    let (right, right_keys) = unkeyed.keyed(1)?;
    let (left_now, right_now) = (left.columns.len(), right.columns.len());
    let shift = |index: usize| {
        if index < left_width {
            index
        } else {
            index - left_width + left_now
        }
    };
    let condition = conjunction(residual)
        .map(|condition| replace_inputs(&condition, |index| input_ref(shift(index))));
    let columns = joined_columns(kind, &shape, &left, &right);
    let join = Join {
        kind,
        shape,
        left,
        right,
        left_keys,
        right_keys,
        null_safe,
        condition,
        state_ttl_ms: sides.state_ttl_ms,
    };
    let window = window.filter(|_| kind != JoinKind::Right && kind != JoinKind::Full);
    let rel = Rel::new(RelOp::Join(join), columns, window);
    if left_now == left_width && right_now == right_width {
        return Ok(rel);
    }
    // The computed keys go away again.
    let kept = (0..out.len()).map(|index| input_ref(shift(index)));
    Ok(Rel::calc(rel.clone(), None, kept.collect(), out))
}

fn joined_columns(kind: JoinKind, shape: &JoinShape, left: &Rel, right: &Rel) -> Vec<Column> {
    let by_interval = matches!(shape, JoinShape::Interval(_));
    let nullable = |columns: &[Column], padded: bool| {
        let mut columns = columns.to_vec();
        for column in &mut columns {
            column.field.nullable |= padded;
            // A row without a time is in no window.
            column.time = column.time.filter(|_| !padded || !by_interval);
        }
        columns
    };
    let padded = matches!(kind, JoinKind::Right | JoinKind::Full);
    let mut columns = nullable(&left.columns, padded);
    if !matches!(kind, JoinKind::Semi | JoinKind::Anti) {
        let padded = matches!(kind, JoinKind::Left | JoinKind::Full);
        let mut more = nullable(&right.columns, padded);
        // Of a window's two time attributes one is enough, and the left one is never padded in an inner or left join.
        if !matches!(shape, JoinShape::Interval(_)) {
            more.iter_mut().for_each(|column| column.time = None);
        }
        columns.extend(more);
    }
    // Rows of a regular join come at any time.
    if *shape == JoinShape::Regular {
        columns.iter_mut().for_each(|column| column.time = None);
    }
    // The watermark does not wait for rows that wait for the clock.
    if kind.is_filter() && matches!(shape, JoinShape::Interval(bounds) if bounds.processing_time) {
        for column in &mut columns {
            column.time.take_if(|time| *time == TimeAttribute::Rowtime);
        }
    }
    columns
}
