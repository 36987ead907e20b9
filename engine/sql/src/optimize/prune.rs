//! Columns that nobody needs are neither read nor carried along.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion_expr::Expr;
use itertools::chain;

use super::merge_with_input;
use crate::budget;
use crate::rel::inputs::{as_input_ref, input_ref, read_by, replace_inputs};
use crate::rel::walk::{ByAddress, Rewritten};
use crate::rel::{
    Aggregate, History, Join, JoinShape, RankEnd, Rel, RelOp, RelRef, Scan, SortKey, WindowSource,
    computed, guard, is_updating,
};

/// Results so far, so that a shared relation is pruned once for each set of columns.
#[derive(Default)]
struct Memo {
    pruned: HashMap<(ByAddress, Needed), Pruned>,
    merged: Rewritten,
}

type Needed = BTreeSet<usize>;

/// The new position of each column, or `None` if it was removed. Columns keep their order.
type Places = Vec<Option<usize>>;

/// A relation that has lost columns, and where those that are left have gone.
#[derive(Clone)]
struct Pruned {
    rel: RelRef,
    places: Places,
}

impl Pruned {
    /// The places of its columns, and of `more` columns behind them.
    fn places_with(&self, more: usize) -> Places {
        let added = (self.rel.columns.len()..).take(more).map(Some);
        self.places.iter().copied().chain(added).collect()
    }
}

/// The relation with these columns in this order, and nothing below it that they do not need.
pub(super) fn exactly(rel: &RelRef, columns: &[usize]) -> RelRef {
    prune_exactly(&mut Memo::default(), rel, columns)
}

fn prune_exactly(memo: &mut Memo, rel: &RelRef, columns: &[usize]) -> RelRef {
    let pruned = prune(memo, rel, &columns.iter().copied().collect());
    let place = |index: &usize| pruned.places[*index].unwrap_or_default();
    if columns.iter().map(place).eq(0..pruned.rel.columns.len()) {
        return pruned.rel;
    }
    let projected = Rel::select(pruned.rel, columns.iter().map(place));
    memo.merged.bottom_up(&projected, merge_with_input)
}

fn prune(memo: &mut Memo, rel: &RelRef, needed: &Needed) -> Pruned {
    budget::charge(rel.columns.len());
    if budget::is_exhausted() {
        return Pruned {
            rel: rel.clone(),
            places: (0..rel.columns.len()).map(Some).collect(),
        };
    }
    let key = (ByAddress(rel.clone()), needed.clone());
    if let Some(known) = memo.pruned.get(&key) {
        return known.clone();
    }
    let pruned = prune_once(memo, rel, needed);
    memo.pruned.insert(key, pruned.clone());
    pruned
}

fn prune_once(memo: &mut Memo, rel: &RelRef, needed: &Needed) -> Pruned {
    let (mut op, width) = (rel.op.clone(), rel.columns.len());
    let all = || (0..width).map(Some).collect();
    let places = match &mut op {
        RelOp::Scan(scan) => prune_scan(scan, needed),
        RelOp::Calc(input, filter, projection) if guard::only_checks(rel) => {
            let below = prune_input(memo, input, &(needed | &read_by(&*filter)), []);
            move_exprs(filter, &below.places);
            *projection = (0..below.rel.columns.len()).map(input_ref).collect();
            below.places
        }
        RelOp::Calc(input, filter, projection) => {
            let mut kept = needed.clone();
            if kept.is_empty() && !projection.is_empty() {
                kept.insert(0);
            }
            *projection = picked(projection, &kept);
            let read = read_by(projection.iter().chain(&*filter));
            let below = prune_input(memo, input, &read, []);
            move_exprs(projection.iter_mut().chain(filter), &below.places);
            places_of(width, &kept)
        }
        RelOp::WindowAssign { input, window } => {
            let read = chain([&mut window.time_column], &mut window.partition);
            prune_input(memo, input, needed, read).places_with(3)
        }
        RelOp::WindowAggregate(aggregate) => {
            let kept = keep_calls(
                &mut aggregate.aggregates,
                aggregate.keys.len(),
                width,
                needed,
            );
            let times = match &mut aggregate.window {
                WindowSource::Assign(window) => vec![&mut window.time_column],
                WindowSource::Attached { start, end } => vec![start, end],
            };
            let arguments = aggregate.aggregates.iter_mut().flat_map(inputs_of);
            let read = chain!(&mut aggregate.keys, arguments, times);
            prune_input(memo, &mut aggregate.input, &Needed::new(), read);
            kept
        }
        RelOp::GroupAggregate(group) => {
            let (first, mut needed) = (group.keys.len(), needed.clone());
            // A grouping without aggregates would have another changelog: one is kept.
            if needed.range(first..).next().is_none() {
                needed.insert(first);
            }
            let kept = keep_calls(&mut group.aggregates, first, width, &needed);
            let arguments = group.aggregates.iter_mut().flat_map(inputs_of);
            let read = Vec::from_iter(chain(&mut group.keys, arguments));
            let counted = Needed::from_iter(read.is_empty().then_some(0));
            prune_input(memo, &mut group.input, &counted, read);
            kept
        }
        RelOp::Join(join) => prune_join(memo, join, width, needed),
        // The element's columns all stay.
        RelOp::Unnest(unnest) => {
            let more = width - unnest.input.columns.len();
            let needed = needed | &read_by(&unnest.condition);
            let below = prune_input(memo, &mut unnest.input, &needed, [&mut unnest.collection]);
            let places = below.places_with(more);
            move_exprs(&mut unnest.condition, &places);
            places
        }
        // The function's columns all stay.
        RelOp::Python(python) => {
            let more = width - python.input.columns.len();
            let calls = python.calls.all_mut().iter_mut();
            let read = calls.flat_map(|call| chain(&mut call.arguments, &mut call.condition));
            prune_input(memo, &mut python.input, needed, read).places_with(more)
        }
        RelOp::ChangelogNormalize(input, key, _) => prune_input(memo, input, needed, key).places,
        RelOp::ChangelogConversion(conversion) => {
            let columns = Vec::from_iter(0..conversion.input.columns.len());
            conversion.input = prune_exactly(memo, &conversion.input, &columns);
            all()
        }
        RelOp::Over(over) => {
            let first = over.input.columns.len();
            let kept = Needed::from_iter(needed.range(first..).map(|column| column - first));
            if kept.is_empty() {
                let mut input = prune(memo, &over.input, needed);
                input.places.resize(width, None);
                return input;
            }
            over.calls = picked(&over.calls, &kept);
            let arguments = over
                .calls
                .iter_mut()
                .flat_map(|over| inputs_of(&mut over.call));
            let read = chain!(&mut over.partition, columns_of(&mut over.order), arguments);
            let below = prune_input(memo, &mut over.input, needed, read);
            side_by_side(below, places_of(width - first, &kept))
        }
        RelOp::Rank(rank) => {
            rank.with_rank &= needed.contains(&rank.input.columns.len());
            let mut read = Vec::from_iter(chain(&mut rank.partition, columns_of(&mut rank.order)));
            if let RankEnd::Column(column) = &mut rank.end {
                read.push(column);
            }
            let below = prune_input(memo, &mut rank.input, needed, read);
            let mut places = below.places_with(rank.with_rank.into());
            places.resize(width, None);
            places
        }
        // All measures stay: they cost little beside finding the matches.
        RelOp::MatchRecognize(matching) => {
            let order = columns_of(&mut matching.order);
            let values = matching
                .values
                .iter_mut()
                .flat_map(|value| &mut value.column);
            let time = time_column(&mut matching.time, matching.processing_time);
            let read = chain!(&mut matching.partition, order, values, time);
            prune_input(memo, &mut matching.input, &Needed::new(), read);
            all()
        }
        RelOp::Sort(sort) => {
            let read = chain(columns_of(&mut sort.order), &mut sort.time);
            prune_input(memo, &mut sort.input, needed, read).places
        }
        RelOp::Union { inputs } => {
            let kept = Vec::from_iter(needed.iter().copied());
            for input in inputs {
                *input = prune_exactly(memo, input, &kept);
            }
            places_of(width, needed)
        }
    };
    finish(rel, op, places)
}

/// Prunes an operation's input to those of the `needed` columns that it has, and the columns that the operation reads. Updates the latter.
fn prune_input<'a>(
    memo: &mut Memo,
    input: &mut RelRef,
    needed: &Needed,
    read: impl IntoIterator<Item = &'a mut usize>,
) -> Pruned {
    let read = Vec::from_iter(read);
    let passed = needed.range(..input.columns.len()).copied();
    let below = passed.chain(read.iter().map(|column| **column)).collect();
    let pruned = prune(memo, input, &below);
    for column in read {
        *column = pruned.places[*column].unwrap_or_default();
    }
    *input = pruned.rel.clone();
    pruned
}

fn inputs_of(call: &mut Aggregate) -> impl Iterator<Item = &mut usize> {
    chain(&mut call.arguments, &mut call.filter)
}

fn columns_of(order: &mut [SortKey]) -> impl Iterator<Item = &mut usize> {
    order.iter_mut().map(|key| &mut key.column)
}

/// The column to read for the time. With processing time there is none, and the position becomes 0.
fn time_column(column: &mut usize, processing_time: bool) -> Option<&mut usize> {
    if processing_time {
        *column = 0;
    }
    (!processing_time).then_some(column)
}

fn move_exprs<'a>(exprs: impl IntoIterator<Item = &'a mut Expr>, places: &Places) {
    for expr in exprs {
        *expr = replace_inputs(expr, |index| input_ref(places[index].unwrap_or_default()));
    }
}

fn picked<T: Clone>(items: &[T], kept: &Needed) -> Vec<T> {
    kept.iter().map(|index| items[*index].clone()).collect()
}

/// Removes the calls whose results are not needed, from an aggregation with `keys` keys and `width` columns.
fn keep_calls(calls: &mut Vec<Aggregate>, keys: usize, width: usize, needed: &Needed) -> Places {
    let results = keys..keys + calls.len();
    let kept = Needed::from_iter(needed.range(results.clone()).map(|column| column - keys));
    *calls = picked(calls, &kept);
    let columns = (0..width).filter(|column| !results.contains(column) || needed.contains(column));
    places_of(width, &columns.collect())
}

/// The places of the columns of `left`, and then of those in `right`.
fn side_by_side(left: Pruned, right: Places) -> Places {
    let first = left.rel.columns.len();
    let right = right.into_iter().map(|place| Some(first + place?));
    left.places.into_iter().chain(right).collect()
}

/// Columns in `kept` move together.
fn places_of(width: usize, kept: &Needed) -> Places {
    let mut places = vec![None; width];
    for (place, index) in kept.range(..width).enumerate() {
        places[*index] = Some(place);
    }
    places
}

/// The relation with another operation whose columns are those that `places` keeps.
fn finish(rel: &Rel, op: RelOp, places: Places) -> Pruned {
    let kept = rel
        .columns
        .iter()
        .zip(&places)
        .filter(|(_, place)| place.is_some());
    let rel = Arc::new(Rel {
        updating: is_updating(&op, rel.updating),
        op,
        columns: kept.map(|(column, _)| column.clone()).collect(),
        window: rel
            .window
            .map(|window| window.moved(|column| places[column])),
    });
    Pruned { rel, places }
}

fn prune_scan(scan: &mut Scan, needed: &Needed) -> Places {
    let mut kept = needed | &read_by(&scan.filter);
    kept.extend(scan.watermark.iter().flat_map(computed::inputs_of));
    if kept.is_empty() {
        // Rows without columns have no number.
        kept.insert(cheapest(scan));
    }
    let places = places_of(scan.projection.len(), &kept);
    scan.projection = picked(&scan.projection, &kept);
    move_exprs(&mut scan.filter, &places);
    if let Some(watermark) = &mut scan.watermark {
        watermark.column = places[watermark.column].unwrap_or_default();
        move_exprs([&mut watermark.expr], &places);
    }
    let mut read = read_by(&scan.projection);
    if let Some(History {
        time: Some(time), ..
    }) = scan.history.as_deref()
    {
        read.extend(scan.read.iter().position(|read| read.0.name == *time));
    }
    if read.is_empty() && !scan.read.is_empty() {
        read.insert(0);
    }
    move_exprs(&mut scan.projection, &places_of(scan.read.len(), &read));
    scan.read = picked(&scan.read, &read);
    places
}

/// A column of a scan that no query needs, for its rows to be counted.
fn cheapest(scan: &Scan) -> usize {
    let fixed_size = |expr: &Expr| {
        let field = as_input_ref(expr).map(|index| &scan.read[index].0.field);
        field.is_some_and(|field| field.logical_type.to_arrow().is_primitive())
    };
    scan.projection.iter().position(fixed_size).unwrap_or(0)
}

fn prune_join(memo: &mut Memo, join: &mut Join, width: usize, needed: &Needed) -> Places {
    let (needed, first) = (needed | &read_by(&join.condition), join.left.columns.len());
    let of_right = needed.range(first..).map(|index| index - first).collect();
    let (left_times, right_times) = match &mut join.shape {
        JoinShape::Regular | JoinShape::Current(_) | JoinShape::Lookup(_) => Default::default(),
        JoinShape::Temporal { left, right, .. } => (vec![left], vec![right]),
        JoinShape::Window { left, right } => (
            vec![&mut left.0, &mut left.1],
            vec![&mut right.0, &mut right.1],
        ),
        JoinShape::Interval(bounds) => (
            Vec::from_iter(time_column(&mut bounds.left, bounds.processing_time)),
            Vec::from_iter(time_column(&mut bounds.right, bounds.processing_time)),
        ),
    };
    let read = chain(&mut join.left_keys, left_times);
    let left = prune_input(memo, &mut join.left, &needed, read);
    let read = chain(&mut join.right_keys, right_times);
    let right = prune_input(memo, &mut join.right, &of_right, read);
    let mut places = side_by_side(left, right.places);
    move_exprs(&mut join.condition, &places);
    places.truncate(width);
    places
}
