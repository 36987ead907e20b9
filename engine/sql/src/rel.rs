//! The streaming relational algebra: what a query means, before it is cut into operators.
//!
//! A relation's columns are addressed by position. Inside expressions input column `i` is an `Expr::Column` with the name `#i`
//! ([`input_ref`]), so names need not be unique and rewriting is arithmetic; what people read is made from [`Column::name`] by `text`.

pub(crate) mod aggregate;
mod changelog;
mod column;
pub(crate) mod computed;
pub(crate) mod constant;
pub(crate) mod determinism;
pub(crate) mod error;
pub(crate) mod exceeding;
pub(crate) mod expr;
pub(crate) mod failure;
pub(crate) mod final_rows;
pub(crate) mod fold;
pub(crate) mod guard;
pub(crate) mod inputs;
pub(crate) mod join;
pub(crate) mod join_keys;
pub(crate) mod keys;
pub(crate) mod layout;
pub(crate) mod lookup;
pub(crate) mod operator;
pub(crate) mod over;
mod pattern;
mod projection;
pub(crate) mod python;
pub(crate) mod rank;
mod scan;
pub(crate) mod sink;
pub(crate) mod size;
pub(crate) mod sizing;
mod sort;
pub(crate) mod table;
pub(crate) mod text;
mod unnest;
pub(crate) mod walk;
mod window;
pub(crate) mod window_firing;

use std::sync::Arc;

use datafusion_expr::Expr;
use weir_dataflow::types::LogicalType;

pub(crate) use self::aggregate::{Aggregate, GroupAggregate};
pub(crate) use self::changelog::{ChangelogConversion, KINDS, KeyedChanges};
pub(crate) use self::column::{
    Column, Label, TimeAttribute, expr_schema, note_own_scales, row_schema,
};
use self::expr::conjunction;
use self::inputs::{as_input_ref, input_ref};
pub(crate) use self::join::{Join, JoinShape};
pub(crate) use self::over::{Frame, FrameBound, FrameUnits, Over, OverCall};
pub(crate) use self::pattern::{MatchRecognize, MatchValue, PatternVariable};
pub(crate) use self::projection::Projection;
use self::python::PythonOp;
pub(crate) use self::rank::{Rank, RankEnd};
pub(crate) use self::scan::{History, Scan, ScanWatermark};
pub(crate) use self::sort::{Sort, SortKey, sorted};
pub(crate) use self::unnest::Unnest;
pub(crate) use self::window::{
    Window, WindowAggregate, WindowColumns, WindowProperty, WindowSource,
};
use crate::budget;

/// A relation: an operation on other relations.
#[derive(Debug, Clone)]
pub(crate) struct Rel {
    pub op: RelOp,
    pub columns: Vec<Column>,
    /// Set if each row belongs to one window.
    pub window: Option<WindowColumns>,
    /// The rows are a changelog with updates and deletions, not insertions only.
    pub updating: bool,
}

/// A shared relation.
pub(crate) type RelRef = Arc<Rel>;

#[derive(Debug, Clone)]
pub(crate) enum RelOp {
    Scan(Scan),
    /// Filter over the input's columns, then projection.
    Calc(RelRef, Option<Expr>, Vec<Expr>),
    /// Input's columns, then window_start, window_end, window_time.
    WindowAssign {
        input: RelRef,
        window: Window,
    },
    WindowAggregate(WindowAggregate),
    GroupAggregate(GroupAggregate),
    Join(Join),
    Unnest(Unnest),
    Python(PythonOp),
    ChangelogConversion(ChangelogConversion),
    /// A changelog of whole rows, of updates by the key columns, or of a changelog with repetitions.
    ChangelogNormalize(RelRef, Vec<usize>, KeyedChanges),
    Over(Over),
    Rank(Rank),
    MatchRecognize(MatchRecognize),
    Sort(Sort),
    Union {
        inputs: Vec<RelRef>,
    },
}

impl RelOp {
    /// The input, keys and calls of an aggregation, with or without windows.
    pub fn as_aggregate(&self) -> Option<(&RelRef, &[usize], &[Aggregate])> {
        match self {
            Self::GroupAggregate(op) => Some((&op.input, &op.keys, &op.aggregates)),
            Self::WindowAggregate(op) => Some((&op.input, &op.keys, &op.aggregates)),
            _ => None,
        }
    }

    /// An aggregate of a quotient has the digits of its argument.
    fn pass_own_scales(&self, columns: &mut [Column]) {
        let (input, first, calls): (_, _, Vec<&Aggregate>) = match (self, self.as_aggregate()) {
            (_, Some((input, keys, calls))) => (input, keys.len(), calls.iter().collect()),
            (Self::Over(over), _) => {
                let calls = over.calls.iter().map(|over| &over.call);
                (&over.input, over.input.columns.len(), calls.collect())
            }
            _ => return,
        };
        for (column, call) in columns.iter_mut().skip(first).zip(calls) {
            if let [argument] = call.arguments[..]
                && let Some(argument) = input.columns.get(argument)
                && matches!(column.field.logical_type, LogicalType::Decimal(..))
            {
                column.own_scale = argument.own_scale;
            }
        }
    }
}

impl Rel {
    /// A relation that is updating if the operation makes it so. A scan or a window aggregate is taken to insert only.
    pub fn new(op: RelOp, mut columns: Vec<Column>, window: Option<WindowColumns>) -> RelRef {
        op.pass_own_scales(&mut columns);
        exceeding::note(&op, &mut columns);
        Arc::new(Self {
            updating: is_updating(&op, false),
            op,
            columns,
            window,
        })
    }

    /// Another operation with the same output.
    pub fn with_op(&self, op: RelOp) -> RelRef {
        Arc::new(Self {
            op,
            columns: self.columns.clone(),
            window: self.window,
            updating: self.updating,
        })
    }

    /// GROUP BY without grouping sets and hints.
    pub fn grouped(
        input: RelRef,
        keys: Vec<usize>,
        aggregates: Vec<Aggregate>,
        columns: Vec<Column>,
    ) -> RelRef {
        let group = GroupAggregate {
            input,
            keys,
            aggregates,
            state_ttl_ms: None,
            empty_sets: Vec::new(),
        };
        Self::new(RelOp::GroupAggregate(group), columns, None)
    }

    /// A projection and filter; keeps time attributes and windows of columns that pass unchanged. A filter that bounds a ROW_NUMBER changes
    /// what the input is.
    pub fn calc(
        input: RelRef,
        filter: Option<Expr>,
        projection: Vec<Expr>,
        mut columns: Vec<Column>,
    ) -> RelRef {
        budget::charge(columns.len());
        note_own_scales(&mut columns, &projection, &input.columns);
        let bounded = filter
            .as_ref()
            .and_then(|filter| rank::bound(&input, filter));
        let (input, filter) = bounded.unwrap_or((input, filter));
        let place = |column| {
            projection
                .iter()
                .position(|expr| as_input_ref(expr) == Some(column))
        };
        let window = input.window.map(|window| window.moved(place));
        Self::new(RelOp::Calc(input, filter, projection), columns, window)
    }

    /// Only a filter.
    pub fn filter(input: RelRef, filter: Expr) -> RelRef {
        let all = Projection::of(&input);
        Self::calc(input, Some(filter), all.exprs, all.columns)
    }

    /// The columns at these positions, in this order.
    pub fn select(input: RelRef, positions: impl IntoIterator<Item = usize>) -> RelRef {
        let selected = |at| (input_ref(at), input.columns[at].clone());
        let (projection, columns) = positions.into_iter().map(selected).unzip();
        Self::calc(input, None, projection, columns)
    }

    /// The first columns of the input, described by `columns`.
    pub fn leading(input: RelRef, filter: Option<Expr>, columns: Vec<Column>) -> RelRef {
        let projection = (0..columns.len()).map(input_ref).collect();
        Self::calc(input, filter, projection, columns)
    }

    /// The inputs, in order.
    pub fn inputs(&self) -> Vec<&RelRef> {
        budget::charge(1);
        match &self.op {
            RelOp::Scan(_) => Vec::new(),
            RelOp::Calc(input, ..)
            | RelOp::WindowAssign { input, .. }
            | RelOp::ChangelogNormalize(input, ..) => vec![input],
            RelOp::WindowAggregate(aggregate) => vec![&aggregate.input],
            RelOp::GroupAggregate(group) => vec![&group.input],
            RelOp::Python(python) => vec![&python.input],
            RelOp::Unnest(unnest) => vec![&unnest.input],
            RelOp::ChangelogConversion(conversion) => vec![&conversion.input],
            RelOp::Join(join) => vec![&join.left, &join.right],
            RelOp::Over(over) => vec![&over.input],
            RelOp::Rank(rank) => vec![&rank.input],
            RelOp::MatchRecognize(matching) => vec![&matching.input],
            RelOp::Sort(sort) => vec![&sort.input],
            RelOp::Union { inputs } => inputs.iter().collect(),
        }
    }
}

/// Whether an operation emits updates, now that its inputs do or do not. `known`: what was found before, for those that are the same anyway.
pub(crate) fn is_updating(op: &RelOp, known: bool) -> bool {
    match op {
        RelOp::Calc(input, ..) | RelOp::WindowAssign { input, .. } => input.updating,
        RelOp::GroupAggregate(group) => group.input.updating || !group.aggregates.is_empty(),
        RelOp::Unnest(unnest) => unnest.input.updating,
        RelOp::Python(python) => python.input.updating,
        RelOp::Over(over) => over::is_updating(over),
        RelOp::Rank(rank) => rank::is_updating(rank),
        RelOp::Union { inputs } => inputs.iter().any(|input| input.updating),
        RelOp::Join(join) => join::updates(join),
        // Updates are over when all rows are sorted.
        RelOp::Sort(_) | RelOp::MatchRecognize(_) => false,
        RelOp::ChangelogConversion(conversion) => conversion.is_updating(),
        RelOp::ChangelogNormalize(..) => true,
        RelOp::Scan(_) | RelOp::WindowAggregate(_) => known,
    }
}

pub(crate) fn is_bounded(rel: &Rel) -> bool {
    match &rel.op {
        RelOp::Scan(scan) => scan.bounded,
        _ => rel.inputs().into_iter().all(|input| is_bounded(input)),
    }
}

/// A filter above a relation, if there is a condition.
pub(crate) fn filter_by(rel: RelRef, conditions: Vec<Expr>) -> RelRef {
    match conjunction(conditions.into_iter().filter(|c| !expr::is_true(c))) {
        Some(condition) => Rel::filter(rel, condition),
        None => rel,
    }
}

/// The relation with computed columns appended.
pub(crate) fn extended(rel: RelRef, more: Vec<(Expr, Column)>) -> RelRef {
    let mut projection = Projection::of(&rel);
    for (expr, column) in more {
        projection.push(expr, column);
    }
    projection.over(rel)
}
