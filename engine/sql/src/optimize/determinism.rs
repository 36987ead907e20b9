//! 'table.optimizer.non-deterministic-update.strategy': stores or refuses what makes retractions differ.

use std::sync::Arc;

use weir_common::settings::NON_DETERMINISTIC_UPDATES;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_proto::v1::JoinKind;

use super::arrival_order;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::determinism::{Cause, findings};
use crate::rel::expr::column;
use crate::rel::inputs::{input_ref, replace_inputs};
use crate::rel::sink::SinkPlan;
use crate::rel::{Aggregate, Join, KeyedChanges, Rel, RelOp, RelRef, Unnest, keys, walk};

/// Makes a sink's plan from a query with `plan`. With TRY_RESOLVE, it stores the rows whose retractions could differ, and refuses
/// what remains non-deterministic.
pub(crate) fn resolved(
    context: &PlanContext<'_>,
    query: &RelRef,
    plan: impl Fn(&RelRef) -> Result<SinkPlan>,
) -> Result<SinkPlan> {
    let options = context.options;
    let mut sink = plan(query)?;
    if options.is_batch() || options.value(&NON_DETERMINISTIC_UPDATES) != "TRY_RESOLVE" {
        return Ok(sink);
    }
    let has_lookup = |sink: &SinkPlan| {
        let mut found = findings(sink).into_iter();
        found.any(|finding| finding.cause == Cause::Lookup)
    };
    // Before pruning, which could remove the key.
    if has_lookup(&sink) {
        sink = plan(&walk::bottom_up(query, |rel| by_key(&rel).unwrap_or(rel)))?;
    }
    // After pruning, so that only the columns in use are stored.
    if has_lookup(&sink) {
        sink.rel = walk::bottom_up(&sink.rel, |rel| by_row(&rel).unwrap_or(rel));
    }
    if !findings(&sink).is_empty() {
        let rewrite = |rel| arrival_order::rewrite(context, rel);
        sink.rel = walk::try_bottom_up(&sink.rel, rewrite)?;
    }
    if !sink.is_keyed()
        && !findings(&sink).is_empty()
        && let Some(key) = keys::upsert_key(&sink.rel)
    {
        sink.rel = stored(sink.rel, key, KeyedChanges::OneRow);
    }
    match findings(&sink).into_iter().next() {
        None => Ok(sink),
        Some(finding) => Err(SqlError::new(finding.advice).hint(format!(
            "to run the query although results may be wrong, set '{NON_DETERMINISTIC_UPDATES}' to 'IGNORE'"
        ))),
    }
}

/// Makes each retraction repeat what was emitted for its key.
pub(crate) fn stored(input: RelRef, key: Vec<usize>, changes: KeyedChanges) -> RelRef {
    let (columns, window) = (input.columns.clone(), input.window);
    Rel::new(
        RelOp::ChangelogNormalize(input, key, changes),
        columns,
        window,
    )
}

fn lookup_of_updates(rel: &Rel) -> Option<&Join> {
    match &rel.op {
        RelOp::Join(join) if join.shape.is_processing_time() && join.left.updating => Some(join),
        _ => None,
    }
}

/// A lookup join that stores its results by the upsert key of its input. A retraction must reach them even if its own lookup
/// finds nothing, so an inner join becomes a left join and a filter.
fn by_key(rel: &Rel) -> Option<RelRef> {
    let join = lookup_of_updates(rel)?;
    let (mut key, width) = (keys::upsert_key(&join.left)?, join.left.columns.len());
    if join.shape.is_temporal() {
        // Its exchange keeps the order only within a join key.
        key = keys::upsert_key(rel)?;
    }
    let mut padded = rel.clone();
    for column in &mut padded.columns[width..] {
        column.field.nullable = true;
    }
    padded.op = RelOp::Join(Join {
        kind: JoinKind::Left,
        ..join.clone()
    });
    let changes = if keys::finds_one(join) {
        KeyedChanges::OneRow
    } else {
        KeyedChanges::SeveralRows
    };
    let stored = stored(Arc::new(padded), key, changes);
    if join.kind == JoinKind::Left {
        return Some(stored);
    }
    let strict = join.null_safe.iter().position(|is_safe| !is_safe)?;
    let has_partner = Some(input_ref(width + join.right_keys[strict]).is_not_null());
    Some(Rel::leading(stored, has_partner, rel.columns.clone()))
}

/// For an input without an upsert key: equal rows are counted, looked up once, and repeated.
fn by_row(rel: &Rel) -> Option<RelRef> {
    let join = lookup_of_updates(rel).filter(|join| keys::upsert_key(&join.left).is_none())?;
    let width = join.left.columns.len();
    let field = LogicalField::not_null(LogicalType::BigInt);
    let mut columns = rel.columns.clone();
    columns.insert(width, column("$times", field));
    let (keys, counts) = (
        (0..width).collect(),
        vec![Aggregate::plain("COUNT", Vec::new())],
    );
    let left = Rel::grouped(join.left.clone(), keys, counts, columns[..=width].to_vec());
    let moved = |index: usize| input_ref(index + usize::from(index >= width));
    let condition = join.condition.as_ref();
    let counted = Rel {
        op: RelOp::Join(Join {
            left,
            condition: condition.map(|condition| replace_inputs(condition, moved)),
            ..join.clone()
        }),
        columns,
        window: None,
        updating: true,
    };
    let repeated = counted.with_op(RelOp::Unnest(Unnest::plain(by_key(&counted)?, width)));
    let projection = (0..rel.columns.len()).map(moved).collect();
    Some(rel.with_op(RelOp::Calc(repeated, None, projection)))
}
