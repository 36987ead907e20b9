//! The second phase rewrites relations: filters go down, projections are merged, windows and aggregates become one, unused columns are not read.
//!
//! DataFusion's optimizer is not used: its rules reshape aggregates and joins in ways that have other state and other changelogs.

mod arrival_order;
mod batch;
mod cut_keys;
pub(crate) mod determinism;
mod empty_input;
mod guard;
mod legacy_batch;
pub(crate) mod materialize;
mod nested;
pub(crate) mod normalization;
mod prune;
mod push_down;
pub(crate) mod row_limit;
mod session_rows;
mod share;

use std::collections::{BTreeSet, HashSet};

use datafusion_expr::Expr;
use weir_expr::tree;
use weir_proto::v1::WindowKind;

use self::push_down::push_down;
use crate::budget;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::expr::{conjunction, conjuncts, is_cheap};
use crate::rel::inputs::{as_input_ref, input_ref, is_identity, references, replace_inputs};
use crate::rel::sink::SinkPlan;
use crate::rel::{
    self, Aggregate, Rel, RelOp, RelRef, Scan, WindowAggregate, WindowSource, final_rows, size,
    walk,
};

/// All rewriting that one query needs by itself.
///
/// # Errors
/// If an expression can't be typed, which naming it has ruled out before.
fn apply_rules(rel: &RelRef) -> Result<RelRef> {
    let pushed = push_down(rel);
    let merged = merge(&pushed);
    let fused = walk::bottom_up(&merged, |rel| fuse_windows(&rel).unwrap_or(rel));
    let all: Vec<usize> = (0..fused.columns.len()).collect();
    let marked = walk::try_bottom_up(&merge(&fused), rel::sizing::mark)?;
    let pruned = prune::exactly(&marked, &all);
    let flat = nested::flatten(&pruned)?;
    let exact = prune::exactly(&flat, &all);
    let sessions = session_rows::collect(&exact)?;
    let shared = walk::bottom_up(&cut_keys::check(&sessions), share_searches);
    Ok(walk::bottom_up(&shared, guard::protect_projections))
}

/// Gives the same value each time it is computed for a row.
fn is_stable(expr: &Expr) -> bool {
    !expr.is_volatile()
}

/// Merges neighbouring projections, from the leaves upwards; drops those that do nothing.
fn merge(rel: &RelRef) -> RelRef {
    walk::bottom_up(rel, merge_with_input)
}

/// One step of [`merge`].
fn merge_with_input(rel: RelRef) -> RelRef {
    if budget::is_exhausted() {
        return rel;
    }
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return rel;
    };
    if let RelOp::Calc(below, lower_filter, lower) = &input.op
        && may_merge(lower, filter.as_ref(), projection)
    {
        let inline = |expr: &Expr| replace_inputs(expr, |index| lower[index].clone());
        let own = filter.as_ref().map(inline);
        let merged = Rel::calc(
            below.clone(),
            conjunction(lower_filter.clone().into_iter().chain(own)),
            projection.iter().map(inline).collect(),
            rel.columns.clone(),
        );
        return merge_over(merged);
    }
    merge_over(rel)
}

/// Nothing is left of a projection that passes all columns under the same names.
fn merge_over(rel: RelRef) -> RelRef {
    let RelOp::Calc(input, None, projection) = &rel.op else {
        return rel;
    };
    if is_identity(projection, projection.len()) && input.columns == rel.columns {
        return input.clone();
    }
    rel
}

/// Merging must not compute anything twice that costs something or is not the same each time.
fn may_merge(lower: &[Expr], filter: Option<&Expr>, upper: &[Expr]) -> bool {
    let mut uses = vec![0usize; lower.len()];
    let filter = filter.and_then(rel::guard::as_written);
    for index in upper.iter().chain(&filter).flat_map(references) {
        uses[index] += 1;
    }
    lower
        .iter()
        .zip(uses)
        .all(|(expr, uses)| is_cheap(expr) || (uses <= 1 && is_stable(expr)))
}

/// A condition on a table stays where the table is read, unless a text would be searched twice: for it, and for a column above. There both are one
/// step, which searches once.
fn share_searches(rel: RelRef) -> RelRef {
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return rel;
    };
    let RelOp::Scan(scan) = &input.op else {
        return rel;
    };
    let above: HashSet<&Expr> = projection.iter().flat_map(searches).collect();
    let conditions = scan.filter.iter().flat_map(conjuncts).collect();
    let is_own = |condition: &Expr| !searches(condition).any(|search| above.contains(search));
    let (own, shared) = rel::guard::split(
        conditions,
        (&input.columns, rel::guard::Rows::AllPass),
        is_own,
        |condition| Some(condition.clone()),
    );
    if shared.is_empty() {
        return rel;
    }
    let scan = Scan {
        filter: conjunction(own),
        ..scan.clone()
    };
    let input = input.with_op(RelOp::Scan(scan));
    let filter = conjunction(shared.into_iter().chain(filter.clone()));
    Rel::calc(input, filter, projection.clone(), rel.columns.clone())
}

/// The calls in an expression that look for a pattern.
fn searches(expr: &Expr) -> impl Iterator<Item = &Expr> {
    tree::nodes(expr).filter(
        |node| matches!(node, Expr::ScalarFunction(call) if call.name().starts_with("REGEXP")),
    )
}

/// An aggregate by the window of a windowing function does the windowing itself: rows are not copied for each window.
fn fuse_windows(rel: &RelRef) -> Option<RelRef> {
    let RelOp::WindowAggregate(aggregate) = &rel.op else {
        return None;
    };
    let WindowSource::Attached { start, end } = &aggregate.window else {
        return None;
    };
    let (calc, keys) = (&aggregate.input, &aggregate.keys);
    let RelOp::Calc(assigned, filter, projection) = &calc.op else {
        return None;
    };
    let RelOp::WindowAssign { input, window } = &assigned.op else {
        return None;
    };
    let width = input.columns.len();
    let reads_window = |expr: &Expr| references(expr).any(|index| index >= width);
    // The window's own columns may be read for nothing but the grouping.
    let is_bound = |at: usize, bound: usize| as_input_ref(&projection[at]) == Some(bound);
    let mut used_elsewhere = keys
        .iter()
        .chain(aggregate.aggregates.iter().flat_map(Aggregate::inputs))
        .map(|index| &projection[*index])
        .chain(filter);
    if !is_bound(*start, width) || !is_bound(*end, width + 1) || used_elsewhere.any(reads_window) {
        return None;
    }
    if window.kind == WindowKind::Session && !are_partition(&window.partition, keys, projection) {
        return None;
    }
    // Columns of the window are no longer there: their places take the time column, which pruning removes where it is not needed.
    let mut exprs = projection.clone();
    let mut columns = calc.columns.clone();
    for (expr, column) in exprs.iter_mut().zip(&mut columns) {
        if reads_window(expr) {
            *expr = input_ref(window.time_column);
            *column = input.columns[window.time_column].clone();
        }
    }
    let mut window = window.clone();
    window.time_column = *start;
    // From here on the aggregate's keys say it.
    window.partition = Vec::new();
    Some(rel.with_op(RelOp::WindowAggregate(WindowAggregate {
        input: Rel::calc(input.clone(), filter.clone(), exprs, columns),
        window: WindowSource::Assign(window),
        ..aggregate.clone()
    })))
}

/// Sessions of a partition are those of a group if both have the same columns.
fn are_partition(partition: &[usize], keys: &[usize], projection: &[Expr]) -> bool {
    let keys: Option<BTreeSet<usize>> = keys
        .iter()
        .map(|key| as_input_ref(&projection[*key]))
        .collect();
    keys.is_some_and(|keys| keys == partition.iter().copied().collect())
}

/// What the operators are made of. A batch job gives no row that it takes back.
pub(crate) fn optimize(context: &PlanContext<'_>, rel: &RelRef) -> Result<RelRef> {
    let options = context.options;
    size::spend_on_rewrites(rel)?;
    if !options.is_batch() {
        return apply_rules(&empty_input::rewrite(context, rel)?);
    }
    if !final_rows::is_required(options) {
        let rel = legacy_batch::rewrite(context, rel)?;
        return Ok(final_rows::of(apply_rules(&rel)?));
    }
    let rel = final_rows::everywhere(&batch::rewrite(context, rel)?);
    Ok(final_rows::everywhere(&apply_rules(&rel)?))
}

/// Reads each table once for all sinks, and only the nested fields that they need.
pub(crate) fn share_sources(sinks: &mut [SinkPlan]) -> Result<()> {
    let mut rels: Vec<RelRef> = sinks.iter().map(|sink| sink.rel.clone()).collect();
    // The rewrites return unfinished relations once the budget is exhausted.
    budget::check()?;
    share::share_scans(&mut rels);
    budget::check()?;
    nested::narrow(&mut rels);
    for (sink, rel) in sinks.iter_mut().zip(rels) {
        sink.rel = rel;
    }
    Ok(())
}
