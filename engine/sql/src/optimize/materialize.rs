//! Tables that are updated by their PRIMARY KEY, while several rows of the query may have one key: they come from several subtasks, and when the
//! newest is taken back, the one before is there again. What Flink's SinkUpsertMaterializer does, and ON CONFLICT speaks of.

use std::collections::BTreeMap;

use datafusion_expr::Expr;
use weir_common::settings::{REQUIRE_ON_CONFLICT, UPSERT_MATERIALIZE};
use weir_connectors_api::Accepts;
use weir_dataflow::agg::LAST_ROW;

use super::prune;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{FIELD_ACCESS, coerce_built_in, column, scalar, text};
use crate::rel::inputs::{input_ref, replace_inputs};
use crate::rel::sink::SinkPlan;
use crate::rel::{Aggregate, Column, Rel, RelOp, RelRef, expr_schema, final_rows, keys};
use crate::statement::OnConflict;

/// Sees to it that the sink gets one row for each key.
pub(crate) fn settle(
    context: &PlanContext<'_>,
    plan: &mut SinkPlan,
    on_conflict: Option<OnConflict>,
) -> Result<()> {
    let options = context.options;
    let by_key = plan.is_keyed();
    let is_unique = keys::is_unique_on(&plan.rel, &plan.primary_key);
    let wanted = options.value(&UPSERT_MATERIALIZE);
    let kept = match on_conflict {
        Some(_) if plan.accepts == Accepts::InsertOnly => {
            return Err(SqlError::new(format!(
                "ON CONFLICT requires an upsert sink with a PRIMARY KEY, but '{}' is append-only",
                plan.table
            )));
        }
        Some(OnConflict::Error) if !is_unique => {
            return Err(SqlError::unsupported("INSERT ... ON CONFLICT DO ERROR")
                .hint("use ON CONFLICT DO DEDUPLICATE"));
        }
        Some(OnConflict::Nothing) if !is_unique && (plan.rel.updating || !by_key) => {
            return Err(SqlError::unsupported(
                "INSERT ... ON CONFLICT DO NOTHING with an updating query or a sink without a \
                 PRIMARY KEY",
            )
            .hint("use ON CONFLICT DO DEDUPLICATE"));
        }
        None if by_key && !is_unique && wanted != "NONE" && options.value(&REQUIRE_ON_CONFLICT) => {
            return Err(SqlError::new(format!(
                "the upsert key of the query differs from the PRIMARY KEY of '{}', so several \
                 rows may have the same key",
                plan.table
            ))
            .hint("add ON CONFLICT DO DEDUPLICATE after the query"));
        }
        Some(OnConflict::Nothing) if !is_unique => Some("FIRST_VALUE"),
        _ if !plan.applies_by_key() || wanted == "NONE" => None,
        _ if wanted == "FORCE" || (plan.rel.updating && !is_unique) => Some(LAST_ROW),
        _ => None,
    };
    if let Some(function) = kept {
        if let Some(option) = merging_option(plan).filter(|_| function == LAST_ROW) {
            return Err(SqlError::new(format!(
                "table '{}' merges the rows of a key by '{option}', but it would get only the latest row of each key",
                plan.table
            ))
            .hint(format!("set '{}' to 'NONE'", UPSERT_MATERIALIZE.key)));
        }
        plan.rel = one_a_key(context, &plan.rel, &plan.primary_key, function)?;
        if final_rows::is_required(options) {
            plan.rel = final_rows::everywhere(&plan.rel);
        }
        plan.materialized = true;
    }
    Ok(())
}

/// Paimon refuses Flink's materializer, but cannot see Weir's.
pub(crate) fn merging_option(plan: &SinkPlan) -> Option<&str> {
    let description = plan.jar.as_ref()?.description.as_ref()?;
    Some(description.merged_by.as_str()).filter(|option| !option.is_empty())
}

/// A GROUP BY the key that keeps one whole row. A ROW is never NULL, so none of them is passed over.
pub(crate) fn one_a_key(
    context: &PlanContext<'_>,
    rel: &RelRef,
    key: &[usize],
    function: &str,
) -> Result<RelRef> {
    let others = (0..rel.columns.len()).filter(|at| !key.contains(at));
    // With another time in it a row that is taken back would not be found: the table would keep it.
    let clocks: BTreeMap<usize, Expr> = others
        .clone()
        .filter_map(|at| Some((at, clock(rel, at)?)))
        .collect();
    let others: Vec<usize> = others.filter(|at| !clocks.contains_key(at)).collect();
    let mut projection: Vec<Expr> = key.iter().map(|at| input_ref(*at)).collect();
    let mut columns = Vec::from_iter(key.iter().map(|at| rel.columns[*at].without_time()));
    let mut aggregates = Vec::new();
    if !others.is_empty() {
        let row = scalar("ROW", others.iter().map(|at| input_ref(*at)).collect())?;
        let (row, field) = coerce_built_in(context, row, &expr_schema(&rel.columns)?)?;
        projection.push(row);
        columns.push(column("$row", field));
        aggregates.push(Aggregate::plain(function, vec![key.len()]));
    }
    let mut input = Rel::calc(rel.clone(), None, projection, columns.clone());
    if !clocks.is_empty() {
        let all: Vec<usize> = (0..columns.len()).collect();
        input = prune::exactly(&input, &all);
    }
    let grouped = Rel::grouped(input, (0..key.len()).collect(), aggregates, columns);
    unpacked(context, &grouped, &rel.columns, (key, &others), clocks)
}

/// What a column is computed by, if that reads no other column and has another value each time, as NOW() does.
fn clock(rel: &Rel, at: usize) -> Option<Expr> {
    let RelOp::Calc(input, _, projection) = &rel.op else {
        return None;
    };
    let mut reads_others = false;
    let expr = replace_inputs(projection.get(at)?, |below| {
        clock(input, below).unwrap_or_else(|| {
            reads_others = true;
            input_ref(below)
        })
    });
    (!reads_others && expr.is_volatile()).then_some(expr)
}

/// The columns in their old order: those of the key, the others out of the row, and `clocks`, which are computed anew.
fn unpacked(
    context: &PlanContext<'_>,
    grouped: &RelRef,
    wanted: &[Column],
    (key, others): (&[usize], &[usize]),
    clocks: BTreeMap<usize, Expr>,
) -> Result<RelRef> {
    let schema = expr_schema(&grouped.columns)?;
    let mut projection = vec![input_ref(0); wanted.len()];
    for (place, at) in key.iter().enumerate() {
        projection[*at] = input_ref(place);
    }
    for (place, at) in others.iter().enumerate() {
        // So are the fields of ROW(...) called.
        let name = text(&format!("EXPR${place}"));
        let field = scalar(FIELD_ACCESS, vec![input_ref(key.len()), name])?;
        projection[*at] = coerce_built_in(context, field, &schema)?.0;
    }
    for (at, expr) in clocks {
        projection[at] = expr;
    }
    let columns = wanted.iter().map(Column::without_time).collect();
    Ok(Rel::calc(grouped.clone(), None, projection, columns))
}
