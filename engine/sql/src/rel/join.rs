//! Joins, and how one is built from its keys and its remaining conditions.

use datafusion_expr::Expr;
use weir_expr::functions::attempt::or_null;
use weir_proto::v1::JoinKind;

use super::expr::{column, conjunction, type_of, without_sizing};
use super::failure::can_fail;
use super::inputs::{all_inputs, as_input_ref, input_ref, replace_inputs};
use super::lookup::Settings;
use super::{Column, Projection, Rel, RelOp, RelRef, TimeAttribute, expr_schema, guard, python};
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
    /// A row on which the key fails has no partner, and is no error.
    pub is_early: bool,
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
    let residual = without_checks_of_keys(sides.residual);
    let keeps_left = matches!(kind, JoinKind::Left | JoinKind::Full | JoinKind::Anti);
    let keeps_right = matches!(kind, JoinKind::Right | JoinKind::Full);
    let guard = keeps_left
        .then(|| guard_of_keys(&residual, &left, 0))
        .flatten();
    let keys = sides.keys.iter().map(|key| (&key.left, key.is_early));
    let (left, left_keys) = with_keys(left, keys, guard.as_ref())?;
    let guard = keeps_right
        .then(|| guard_of_keys(&residual, &right, left_width))
        .flatten();
    let keys = sides.keys.iter().map(|key| (&key.right, key.is_early));
    let (right, right_keys) = with_keys(right, keys, guard.as_ref())?;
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

/// A key has not failed in any pair that it finds.
fn without_checks_of_keys(residual: Vec<Expr>) -> Vec<Expr> {
    let early = residual.iter().filter(|it| guard::is_early(it));
    let early = Vec::from_iter(early.map(guard::written).cloned());
    let is_needed = |it: &Expr| !guard::is_check(it) || early.contains(guard::written(it));
    residual.into_iter().filter(is_needed).collect()
}

/// What the rest of a join condition asks of the input whose columns begin at `first`. If the join keeps that input's unmatched rows,
/// this cannot filter them ahead of the keys.
fn guard_of_keys(residual: &[Expr], input: &Rel, first: usize) -> Option<Expr> {
    let columns = first..first + input.columns.len();
    let is_own = |condition: &&Expr| {
        all_inputs(condition, |index| columns.contains(&index))
            && !condition.is_volatile()
            && !python::is_called(condition)
    };
    let moved = |condition| replace_inputs(condition, |index| input_ref(index - first));
    let own = residual.iter().filter(is_own).map(moved).collect();
    conjunction(guard::all_in_two(own, &input.columns).0)
}

/// The relation with a column for each key; keys that are columns already need none. The flag is [`Key::is_early`].
fn with_keys<'a>(
    rel: RelRef,
    keys: impl Iterator<Item = (&'a Expr, bool)>,
    guard: Option<&Expr>,
) -> Result<(RelRef, Vec<usize>)> {
    let mut projection = Projection::of(&rel);
    let schema = expr_schema(&rel.columns)?;
    let mut positions = Vec::new();
    let mut computed: Vec<(&Expr, usize)> = Vec::new();
    for (key, is_early) in keys {
        let known = computed.iter().find(|(known, _)| *known == key);
        if let Some(at) = as_input_ref(key).or(known.map(|(_, at)| *at)) {
            positions.push(at);
            continue;
        }
        // A column that is cast to its own length keeps its name, by which the join finds its state.
        let name = match as_input_ref(without_sizing(key)) {
            Some(at) => rel.columns[at].name.clone(),
            None => format!("$key{}", projection.exprs.len()),
        };
        let mut value = key.clone();
        if (is_early || guard.is_some()) && can_fail(key, &rel.columns) {
            value = or_null(value, guard.filter(|_| !is_early).cloned());
        }
        let column = column(&name, type_of(&value, &schema)?);
        let at = projection.push(value, column);
        computed.push((key, at));
        positions.push(at);
    }
    Ok((projection.extending(rel), positions))
}
