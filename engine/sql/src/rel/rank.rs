//! ROW_NUMBER with a bound: a filter on it over its relation becomes a relation of its own, which keeps the rows within the bound only.

use std::collections::BTreeSet;

use datafusion_common::ScalarValue;
use datafusion_expr::utils::split_binary;
use datafusion_expr::{BinaryExpr, Expr, Operator};
use sqlparser::tokenizer::Location;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::expr::{column, conjunction, conjuncts, integer, literal_expr};
use super::inputs::{all_inputs, as_input_ref, input_ref, replace_inputs};
use super::walk::with_inputs;
use super::{Column, Over, Rel, RelOp, RelRef, SortKey, TimeAttribute, filter_by, guard};

/// The rows of each partition whose number by `order` is `start` or more, and the end or less: the input's columns, then the number.
#[derive(Debug, Clone)]
pub(crate) struct Rank {
    pub input: RelRef,
    pub partition: Vec<usize>,
    pub order: Vec<SortKey>,
    /// ROW_NUMBER; others are refused when operators are made.
    pub function: String,
    /// 1 is the first.
    pub start: u64,
    pub end: RankEnd,
    /// The number is a column.
    pub with_rank: bool,
    /// Where it stands in the script.
    pub place: Location,
}

/// The last number that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RankEnd {
    Constant(u64),
    /// A column of the input.
    Column(usize),
}

/// What a [`Rank`] is carried out as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RankKind {
    /// Once for each window, at its end: columns of its start and end.
    Window { start: usize, end: usize },
    /// The first or last row of a key by a time attribute; `time` is the column of a rowtime.
    Deduplicate {
        time: Option<usize>,
        keep_last: bool,
    },
    /// All others.
    TopN,
}

/// How a relation's rows are ranked.
pub(crate) fn kind(rank: &Rank) -> RankKind {
    let input = &rank.input;
    if input.updating {
        return RankKind::TopN;
    }
    let is_key = |column: Option<usize>| column.filter(|at| rank.partition.contains(at));
    if let Some(window) = input.window.filter(|window| !window.by_clock)
        && let (Some(start), Some(end)) = (is_key(window.start), is_key(window.end))
    {
        return RankKind::Window { start, end };
    }
    let first = rank.start == 1 && rank.end == RankEnd::Constant(1) && !rank.with_rank;
    if let (true, [key]) = (first, rank.order.as_slice())
        && let Some(time) = input.columns[key.column].time
    {
        return RankKind::Deduplicate {
            time: (time == TimeAttribute::Rowtime).then_some(key.column),
            keep_last: key.descending,
        };
    }
    RankKind::TopN
}

/// The column by which a rank keeps only the last row. If that is a time, it is the last one to come of several, as in every deduplication.
pub(crate) fn last_by(rank: &Rank) -> Option<usize> {
    let one = rank.start == 1 && rank.end == RankEnd::Constant(1) && !rank.with_rank;
    match rank.order.as_slice() {
        [key] if one && key.descending => Some(key.column),
        _ => None,
    }
}

/// The result is updated as rows come.
pub(crate) fn is_updating(rank: &Rank) -> bool {
    match kind(rank) {
        RankKind::Window { .. } => false,
        RankKind::Deduplicate { keep_last, .. } => keep_last,
        // Without an order the rows that came first stay.
        RankKind::TopN => rank.input.updating || !rank.order.is_empty(),
    }
}

/// A rank as a relation: the input's columns, then the rank if it is wanted.
pub(crate) fn relation(rank: Rank) -> RelRef {
    let mut columns = rank.input.columns.clone();
    if rank.with_rank {
        columns.push(rank_column());
    }
    let window = rank.input.window;
    Rel::new(RelOp::Rank(rank), columns, window)
}

/// LIMIT and OFFSET.
pub(crate) fn limiting(
    input: RelRef,
    order: Vec<SortKey>,
    offset: u64,
    count: u64,
    place: Location,
) -> Rank {
    Rank {
        input,
        partition: Vec::new(),
        order,
        function: "ROW_NUMBER".to_owned(),
        start: offset.saturating_add(1),
        end: RankEnd::Constant(offset.saturating_add(count)),
        with_rank: false,
        place,
    }
}

fn rank_column() -> Column {
    column("rank", LogicalField::not_null(LogicalType::BigInt))
}

/// If `filter` bounds a ROW_NUMBER of `input`: the relation without the rows beyond, and what is left of the filter.
pub(crate) fn bound(input: &RelRef, filter: &Expr) -> Option<(RelRef, Option<Expr>)> {
    match &input.op {
        RelOp::Over(over) if !over.batch => bound_over(input, over, filter),
        RelOp::Calc(below, own, projection) => {
            // Checking this first saves rewriting the filter for every projection in the query.
            if !reads_over(below) {
                return None;
            }
            let (moved, above) =
                guard::split_at_projection(conjuncts(filter), projection, &input.columns);
            let all = conjunction(own.iter().flat_map(conjuncts).chain(moved))?;
            let (below, rest) = bound(below, &all)?;
            let calc = Rel::calc(below, rest, projection.clone(), input.columns.clone());
            Some((calc, conjunction(above)))
        }
        // A condition on the keys removes whole groups.
        RelOp::GroupAggregate(group) if reads_over(input) => {
            let (below, keys) = (&group.input, &group.keys);
            let (on_keys, above) = guard::split(
                conjuncts(filter),
                (&input.columns, guard::Rows::AllPass),
                |part| !part.is_volatile(),
                |part| {
                    all_inputs(part, |at| at < keys.len())
                        .then(|| replace_inputs(part, |at| input_ref(keys[at])))
                },
            );
            let (below, rest) = bound(below, &conjunction(on_keys)?)?;
            let below = filter_by(below, Vec::from_iter(rest));
            Some((with_inputs(input, vec![below]), conjunction(above)))
        }
        _ => None,
    }
}

fn reads_over(rel: &Rel) -> bool {
    match &rel.op {
        RelOp::GroupAggregate(group) => {
            over_below(&group.input).is_some_and(|over| !runs_as_over(over))
        }
        RelOp::Calc(input, ..) => reads_over(input),
        op => matches!(op, RelOp::Over(_)),
    }
}

fn over_below(rel: &Rel) -> Option<&Over> {
    match &rel.op {
        RelOp::Calc(input, ..) => over_below(input),
        RelOp::Over(over) => Some(over),
        _ => None,
    }
}

/// With a single ascending sort column, the query is valid without a bound too, and savepoints may hold the state of that OVER aggregation.
fn runs_as_over(over: &Over) -> bool {
    matches!(over.order.as_slice(), [key] if !key.descending)
}

fn bound_over(input: &RelRef, over: &Over, filter: &Expr) -> Option<(RelRef, Option<Expr>)> {
    let [call] = over.calls.as_slice() else {
        return None;
    };
    if !matches!(
        call.call.function.as_str(),
        "ROW_NUMBER" | "RANK" | "DENSE_RANK"
    ) {
        return None;
    }
    let at = over.input.columns.len();
    let mut range = Range::default();
    let mut rest = Vec::new();
    for condition in conjuncts(filter) {
        if !range.narrow(&condition, at) {
            rest.push(condition);
        }
    }
    if range.end.is_none() && !runs_as_over(over) {
        rest.retain(|condition| !range.narrow_to_list(condition, at));
    }
    let end = range.end?;
    let start = range.start.unwrap_or(1).max(1);
    let ranked = relation(Rank {
        input: over.input.clone(),
        partition: over.partition.clone(),
        order: over.order.clone(),
        function: call.call.function.clone(),
        start,
        end,
        // What nobody reads is dropped later.
        with_rank: end != RankEnd::Constant(start),
        place: over.place,
    });
    if ranked.columns.len() == input.columns.len() {
        return Some((ranked, conjunction(rest)));
    }
    // The number is always the same.
    let mut projection: Vec<Expr> = (0..at).map(input_ref).collect();
    projection.push(literal_expr(ScalarValue::Int64(i64::try_from(start).ok())));
    let numbered = Rel::calc(ranked, None, projection, input.columns.clone());
    Some((numbered, conjunction(rest)))
}

#[derive(Default)]
struct Range {
    start: Option<u64>,
    end: Option<RankEnd>,
}

impl Range {
    /// Takes a condition on the rank; `false` if it is none that says a bound.
    fn narrow(&mut self, condition: &Expr, rank: usize) -> bool {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
            return false;
        };
        let is_rank = |expr: &Expr| as_input_ref(expr) == Some(rank);
        let (op, other) = if is_rank(left) {
            (*op, right.as_ref())
        } else if is_rank(right) {
            let Some(op) = op.swap() else { return false };
            (op, left.as_ref())
        } else {
            return false;
        };
        match (integer(other), as_input_ref(other)) {
            (Some(number), _) => self.narrow_to(op, number),
            // Only one end can be a column.
            (None, Some(column))
                if op == Operator::LtEq && self.end.is_none() && column != rank =>
            {
                self.end = Some(RankEnd::Column(column));
                true
            }
            _ => false,
        }
    }

    /// Takes the bounds of `rank IN (...)` or `rank = 1 OR rank = 2`; `false` if the condition must still be checked.
    fn narrow_to_list(&mut self, condition: &Expr, rank: usize) -> bool {
        let Some(numbers) = listed(condition, rank) else {
            return false;
        };
        let (Some(first), Some(last)) = (numbers.first(), numbers.last()) else {
            return false;
        };
        let is_range = last.abs_diff(*first) < numbers.len() as u64;
        self.narrow_to(Operator::GtEq, *first) && self.narrow_to(Operator::LtEq, *last) && is_range
    }

    fn narrow_to(&mut self, op: Operator, number: i64) -> bool {
        let (start, end) = match op {
            Operator::Eq => (Some(number), Some(number)),
            Operator::LtEq => (None, Some(number)),
            Operator::Lt => (None, Some(number.saturating_sub(1))),
            Operator::GtEq => (Some(number), None),
            Operator::Gt => (Some(number.saturating_add(1)), None),
            _ => return false,
        };
        let count = |number: i64| u64::try_from(number).unwrap_or_default();
        match (end.map(count), self.end) {
            (Some(_), Some(RankEnd::Column(_))) => return false,
            (Some(end), Some(RankEnd::Constant(known))) => {
                self.end = Some(RankEnd::Constant(end.min(known)));
            }
            (Some(end), None) => self.end = Some(RankEnd::Constant(end)),
            (None, _) => {}
        }
        if let Some(start) = start.map(count) {
            self.start = Some(self.start.map_or(start, |known| known.max(start)));
        }
        true
    }
}

/// The only ranks for which a condition holds, if it lists them.
fn listed(condition: &Expr, rank: usize) -> Option<BTreeSet<i64>> {
    let is_rank = |expr: &Expr| as_input_ref(expr) == Some(rank);
    let mut numbers = BTreeSet::new();
    for alternative in split_binary(condition, Operator::Or) {
        let values = match alternative {
            Expr::InList(list) if !list.negated && is_rank(&list.expr) => list.list.as_slice(),
            Expr::BinaryExpr(equal) if equal.op == Operator::Eq && is_rank(&equal.left) => {
                std::slice::from_ref(equal.right.as_ref())
            }
            Expr::BinaryExpr(equal) if equal.op == Operator::Eq && is_rank(&equal.right) => {
                std::slice::from_ref(equal.left.as_ref())
            }
            _ => return None,
        };
        for value in values {
            numbers.insert(integer(value)?);
        }
    }
    Some(numbers)
}
