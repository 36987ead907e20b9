//! Moves conditions towards the sources, as far as the result stays the same.

use std::collections::HashMap;

use datafusion_common::DFSchema;
use datafusion_expr::{BinaryExpr, Expr, Operator};
use weir_expr::tree;
use weir_proto::v1::{JoinKind, WindowKind};

use super::merge;
use crate::budget;
use crate::rel::expr::{conjunction, conjuncts, is_true, unchecked};
use crate::rel::fold::fold;
use crate::rel::guard::{self, Rows};
use crate::rel::inputs::{all_inputs, as_input_ref, input_ref, replace_inputs};
use crate::rel::python::{self, Calls};
use crate::rel::walk::{ByAddress, with_inputs};
use crate::rel::{
    Column, Join, JoinShape, RankEnd, Rel, RelOp, RelRef, Scan, computed, filter_by, final_rows,
    join,
};

/// The same rows, with every condition checked as early as possible.
pub(super) fn push_down(rel: &RelRef) -> RelRef {
    PushDown::default().push(rel, Vec::new())
}

#[derive(Default)]
struct PushDown {
    done: HashMap<(ByAddress, Vec<Expr>), RelRef>,
}

impl PushDown {
    /// `rel` with only the rows that satisfy `conditions`.
    fn push(&mut self, rel: &RelRef, conditions: Vec<Expr>) -> RelRef {
        conditions.iter().for_each(budget::charge_for);
        if budget::is_exhausted() {
            return rel.clone();
        }
        let key = (ByAddress(rel.clone()), guard::joined(conditions));
        if let Some(known) = self.done.get(&key) {
            return known.clone();
        }
        let pushed = self.push_once(rel, key.1.clone());
        self.done.insert(key, pushed.clone());
        pushed
    }

    fn push_once(&mut self, rel: &RelRef, conditions: Vec<Expr>) -> RelRef {
        match &rel.op {
            RelOp::Calc(input, filter, projection) => {
                let (moved, above) =
                    guard::split_at_projection(conditions, projection, &rel.columns);
                let below = filter.iter().flat_map(conjuncts).chain(moved).collect();
                let input = self.push(input, below);
                let calc = Rel::calc(input, None, projection.clone(), rel.columns.clone());
                filter_by(calc, above)
            }
            RelOp::Scan(scan) => {
                if conditions.iter().any(python::is_called)
                    && let Some(split) = computed::with_fallible_columns_deferred(rel, scan)
                {
                    return self.push(&split, conditions);
                }
                let (inside, above) = guard::split_at_python(conditions, &rel.columns);
                filter_by(filtered_scan(rel, scan, inside), above)
            }
            // A session lasts as long as rows of its partition arrive, including rows that a later filter drops.
            RelOp::WindowAssign { input, window } if window.kind == WindowKind::Session => self
                .through(rel, input, conditions, |condition| {
                    selects_partitions(condition, &window.partition)
                }),
            RelOp::WindowAssign { input, window } => {
                let repeats_rows = window.kind != WindowKind::Tumble && !rel.updating;
                self.through(rel, input, conditions, |condition| {
                    !(repeats_rows && is_random(condition))
                })
            }
            RelOp::Unnest(unnest) => self.through(rel, &unnest.input, conditions, |condition| {
                rel.updating || !is_random(condition)
            }),
            RelOp::Python(python) => self.through(rel, &python.input, conditions, |condition| {
                rel.updating || !is_random(condition)
            }),
            RelOp::ChangelogNormalize(input, key, _) => {
                self.through(rel, input, conditions, |condition| {
                    selects_partitions(condition, key)
                })
            }
            RelOp::Over(over) => self.through(rel, &over.input, conditions, |condition| {
                selects_partitions(condition, &over.partition)
            }),
            RelOp::Rank(rank) => {
                let (constant, others): (Vec<Expr>, _) =
                    conditions.into_iter().partition(has_no_columns);
                let operation = (&rel.columns[..], rows_of(rel));
                let moves = |condition: &Expr| selects_partitions(condition, &rank.partition);
                let (below, mut above) =
                    split(others, operation, 0..rank.input.columns.len(), moves);
                above.extend(constant);
                filter_by(with_inputs(rel, vec![self.push(&rank.input, below)]), above)
            }
            // Among the changes of a table are rows that are not final.
            RelOp::Sort(sort) if final_rows::origin(rel).is_some() && sort.input.updating => {
                let can_hold = final_rows::can_hold(&sort.input);
                self.through(rel, &sort.input, conditions, |condition| {
                    can_hold && !is_random(condition)
                })
            }
            RelOp::Sort(sort) => with_inputs(rel, vec![self.push(&sort.input, conditions)]),
            RelOp::Union { inputs } => {
                let inputs = inputs.iter();
                let inputs = inputs.map(|input| self.push(input, conditions.clone()));
                with_inputs(rel, inputs.collect())
            }
            RelOp::Join(join) => self.through_join(rel, join, conditions),
            RelOp::WindowAggregate(_)
            | RelOp::GroupAggregate(_)
            | RelOp::MatchRecognize(_)
            | RelOp::ChangelogConversion(_) => {
                let inputs = rel.inputs().into_iter();
                let inputs = inputs.map(|input| self.push(input, Vec::new()));
                filter_by(with_inputs(rel, inputs.collect()), conditions)
            }
        }
    }

    /// For a relation whose first columns are those of its only input.
    fn through(
        &mut self,
        rel: &Rel,
        input: &RelRef,
        conditions: Vec<Expr>,
        moves: impl Fn(&Expr) -> bool,
    ) -> RelRef {
        let operation = (&rel.columns[..], rows_of(rel));
        let (below, above) = split(conditions, operation, 0..input.columns.len(), moves);
        filter_by(with_inputs(rel, vec![self.push(input, below)]), above)
    }

    fn through_join(&mut self, rel: &Rel, join: &Join, conditions: Vec<Expr>) -> RelRef {
        let width = join.left.columns.len();
        let (left_columns, right_columns) = (0..width, width..usize::MAX);
        let mut join = join.clone();
        join.kind = without_padding(join.kind, &conditions, width);
        let (filters, matches) = (Sides::of_filter(&join), Sides::of_condition(&join));
        // A random condition samples pairs, not the rows of one input. Above an updating join, however, it would drop retractions at random.
        let samples_pairs =
            join.kind == JoinKind::Inner && !join.shape.is_temporal() && !join::updates(&join);
        let moves = |allowed: bool| {
            move |condition: &Expr| match allowed {
                true => !(samples_pairs && is_random(condition)),
                false => is_always_true(condition),
            }
        };
        // A lookup table evaluates its filter inside the join.
        let is_lookup = matches!(join.shape, JoinShape::Lookup(_));
        let moves_right = |allowed: bool| {
            let moves = moves(allowed);
            move |condition: &Expr| moves(condition) && !(is_lookup && python::is_called(condition))
        };
        let columns = [&join.left.columns[..], &join.right.columns].concat();
        let pairing = (&columns[..], Rows::SomeDrop);
        let padding = |kind: JoinKind| (&columns[..], Rows::all_pass_if(join.kind == kind));
        let own = guard::joined(join.condition.iter().flat_map(conjuncts).collect());
        let (mut left, own) = split(own, pairing, left_columns.clone(), moves(matches.left));
        let (mut right, own) = split(
            own,
            pairing,
            right_columns.clone(),
            moves_right(matches.right),
        );
        let (more, above) = split(
            conditions,
            padding(JoinKind::Left),
            left_columns,
            moves(filters.left),
        );
        left.extend(more);
        let (more, above) = split(
            above,
            padding(JoinKind::Right),
            right_columns,
            moves_right(filters.right),
        );
        right.extend(more);
        join.left = self.push(&join.left, left);
        join.right = self.push(&join.right, right);
        // An inner join evaluates conditions on both inputs itself, except for Python calls.
        let (own, above) = match join.kind {
            JoinKind::Inner => {
                guard::split_at_python(guard::joined([own, above].concat()), &columns)
            }
            _ => (own, above),
        };
        join.condition = conjunction(with_checks_beside(&mut join, own));
        filter_by(
            Rel::new(RelOp::Join(join), rel.columns.clone(), rel.window),
            above,
        )
    }
}

/// Takes checks of single inputs out of the condition of a regular join, and returns the rest.
///
/// With them, a semi or anti join would store more than keys, and could not stop at the first partner. Another join would store their
/// columns, which the state of release 0.4.0 lacks unless the input is a table. That matters where they cannot be NULL in earlier rows.
fn with_checks_beside(join: &mut Join, mut conditions: Vec<Expr>) -> Vec<Expr> {
    if join.shape != JoinShape::Regular {
        return conditions;
    }
    let filtered = Sides::of_condition(join);
    let is_filter = join.kind.is_filter();
    let mut checked = |input: &mut RelRef, first: usize| {
        let columns = first..first + input.columns.len();
        let needs_values = |check: &Expr| {
            let is_nullable = |at: usize| input.columns[at - first].field.nullable;
            (input.updating || !all_inputs(check, is_nullable))
                && !matches!(merge(input).op, RelOp::Scan(_))
        };
        let is_own = |condition: &mut Expr| {
            guard::is_check(condition)
                && all_inputs(condition, |at| columns.contains(&at))
                && (is_filter || needs_values(condition))
        };
        let own = conditions.extract_if(.., is_own);
        let own = own.map(|check| replace_inputs(&check, |at| input_ref(at - first)));
        let own = own.map(guard::beside).collect();
        *input = filter_by(input.clone(), own);
    };
    if filtered.right {
        checked(&mut join.right, join.left.columns.len());
    }
    if filtered.left {
        checked(&mut join.left, 0);
    }
    conditions
}

/// For an operation with one input.
fn rows_of(rel: &Rel) -> Rows {
    Rows::all_pass_if(match &rel.op {
        RelOp::Unnest(unnest) => unnest.outer,
        RelOp::Python(python) => !matches!(python.calls, Calls::Table { outer: false, .. }),
        // The conditions that pass a rank are on whole partitions.
        RelOp::Rank(rank) => rank.start == 1 && matches!(rank.end, RankEnd::Constant(1..)),
        RelOp::ChangelogNormalize(..) => false,
        _ => true,
    })
}

/// The inputs of a join to which a condition may move.
struct Sides {
    left: bool,
    right: bool,
}

impl Sides {
    /// For a filter on the result: the inputs that are never padded with NULL.
    fn of_filter(join: &Join) -> Self {
        let left = !matches!(join.kind, JoinKind::Right | JoinKind::Full);
        let right = matches!(join.kind, JoinKind::Inner | JoinKind::Right);
        Self::new(join, left, right)
    }

    /// For the join condition: the inputs whose unmatched rows are not in the result.
    fn of_condition(join: &Join) -> Self {
        let left = matches!(
            join.kind,
            JoinKind::Inner | JoinKind::Right | JoinKind::Semi
        );
        let right = !matches!(join.kind, JoinKind::Right | JoinKind::Full);
        Self::new(join, left, right)
    }

    fn new(join: &Join, left: bool, right: bool) -> Self {
        // If a version were filtered out, the previous one would take its place.
        Self {
            left,
            right: right && !join.shape.is_temporal(),
        }
    }
}

/// Moves the conditions that pass `moves` and read only `columns` to the input that has these columns.
fn split(
    conditions: Vec<Expr>,
    operation: (&[Column], Rows),
    columns: std::ops::Range<usize>,
    moves: impl Fn(&Expr) -> bool,
) -> (Vec<Expr>, Vec<Expr>) {
    guard::split(conditions, operation, moves, |condition| {
        all_inputs(condition, |index| columns.contains(&index))
            .then(|| replace_inputs(condition, |index| input_ref(index - columns.start)))
    })
}

fn filtered_scan(rel: &Rel, scan: &Scan, conditions: Vec<Expr>) -> RelRef {
    budget::charge(rel.columns.len());
    let own = scan.filter.iter().flat_map(conjuncts);
    let scan = Scan {
        filter: conjunction(own.chain(conditions)),
        ..scan.clone()
    };
    rel.with_op(RelOp::Scan(scan))
}

/// Whether a condition keeps or drops all rows of a partition.
fn selects_partitions(condition: &Expr, partition: &[usize]) -> bool {
    let varies_by_row = match has_no_columns(condition) {
        true => condition.is_volatile(),
        false => is_random(condition),
    };
    !varies_by_row && all_inputs(condition, |index| partition.contains(&index))
}

fn has_no_columns(condition: &Expr) -> bool {
    all_inputs(condition, |_| false)
}

/// Such a condition is correct anywhere. It goes to a join's left input, where operator identities expect it.
fn is_always_true(condition: &Expr) -> bool {
    has_no_columns(condition) && is_true(&fold(condition.clone(), &DFSchema::empty()))
}

/// Unlike a clock function, a random function has an independent value for each row.
fn is_random(condition: &Expr) -> bool {
    tree::nodes(condition).any(|node| {
        let python = python::as_call(node).map(|(callee, _)| &callee.function.function);
        python.is_some_and(|function| function.non_deterministic)
            || ["RAND", "RAND_INTEGER", "UUID", "UUID_V4", "UUID_V7"]
                .iter()
                .any(|name| tree::is_call(node, name))
    })
}

/// The join type that gives the same rows, if a condition on the result drops the rows that were padded with NULL.
fn without_padding(kind: JoinKind, conditions: &[Expr], width: usize) -> JoinKind {
    let rejects = |side: &dyn Fn(usize) -> bool| {
        let is_theirs = |operand: &Expr| as_input_ref(unchecked(operand)).is_some_and(side);
        let mut conditions =
            (conditions.iter().filter(|it| !guard::is_check(it))).map(guard::written);
        conditions.any(|condition| match condition {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
                matches!(op, Eq | NotEq | Lt | LtEq | Gt | GtEq)
                    && (is_theirs(left) || is_theirs(right))
            }
            Expr::IsNotNull(operand) => is_theirs(operand),
            _ => false,
        })
    };
    let pads_right = matches!(kind, JoinKind::Left | JoinKind::Full) && !rejects(&|i| i >= width);
    let pads_left = matches!(kind, JoinKind::Right | JoinKind::Full) && !rejects(&|i| i < width);
    match (kind, pads_left, pads_right) {
        (JoinKind::Semi | JoinKind::Anti, ..) => kind,
        (_, true, true) => JoinKind::Full,
        (_, false, true) => JoinKind::Left,
        (_, true, false) => JoinKind::Right,
        (_, false, false) => JoinKind::Inner,
    }
}
