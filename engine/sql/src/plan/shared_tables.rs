//! Plans the INSERTs into one keyed table as one sink, if one of them can delete a key that another one writes.
//!
//! Separate sinks would race: the deletion of a row that has moved to another INSERT could arrive after its new row.

use std::collections::BTreeSet;

use datafusion_common::ScalarValue;
use weir_common::settings::UPSERT_MATERIALIZE;
use weir_dataflow::agg::LAST_ROW;
use weir_expr::tree;

use crate::bind::query::union;
use crate::budget;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::optimize::determinism::stored;
use crate::optimize::materialize::{merging_option, one_a_key};
use crate::rel::expr::without_sizing;
use crate::rel::fold::{evaluate, varies};
use crate::rel::inputs::as_input_ref;
use crate::rel::rank::{self, RankKind};
use crate::rel::sink::SinkPlan;
use crate::rel::{KeyedChanges, Rel, RelOp, RelRef, determinism, keys};

/// The sinks in their order. Combined ones are in the place of the first.
pub(super) fn combine(context: &PlanContext<'_>, sinks: Vec<SinkPlan>) -> Result<Vec<SinkPlan>> {
    if context.options.value(&UPSERT_MATERIALIZE) == "NONE" {
        return Ok(sinks);
    }
    let writers = Vec::from_iter(sinks.iter().map(Writer::of));
    let mut firsts = Vec::from_iter(0..sinks.len());
    for (later, writer) in writers.iter().enumerate() {
        let Some(writer) = writer else { continue };
        budget::spend(later)?;
        for earlier in 0..later {
            let old = firsts[earlier];
            let new = firsts[later];
            let other = writers[earlier].as_ref().filter(|_| old != new);
            if other.is_some_and(|other| writer.races_with(other, context)) {
                let joined = firsts.iter_mut().filter(|first| **first == old.max(new));
                joined.for_each(|first| *first = old.min(new));
            }
        }
    }
    let mut groups = Vec::from_iter(sinks.iter().map(|_| Vec::new()));
    for (sink, first) in sinks.into_iter().zip(firsts) {
        groups[first].push(sink);
    }
    let groups = groups.into_iter();
    groups
        .filter_map(|group| as_one(context, group).transpose())
        .collect()
}

/// An INSERT into a table that applies changes by its key.
struct Writer<'a> {
    plan: &'a SinkPlan,
    deletes: bool,
    /// For each column of the key, the value that all rows have in it, if there is one.
    constants: Vec<Option<ScalarValue>>,
}

impl<'a> Writer<'a> {
    fn of(plan: &'a SinkPlan) -> Option<Self> {
        // Such a table is made for writers that each give some of its columns.
        let merges_rows = merging_option(plan).is_some();
        let key = plan.primary_key.iter();
        (plan.applies_by_key() && !merges_rows).then(|| Self {
            plan,
            deletes: deletes(plan),
            constants: key.map(|column| constant(&plan.rel, *column)).collect(),
        })
    }

    fn races_with(&self, other: &Self, context: &PlanContext<'_>) -> bool {
        let ours = self.plan;
        let theirs = other.plan;
        let differ = |(ours, theirs): (&Option<ScalarValue>, &Option<ScalarValue>)| {
            ours.as_ref()
                .zip(theirs.as_ref())
                .is_some_and(|(ours, theirs)| {
                    ours.data_type() == theirs.data_type() && ours != theirs
                })
        };
        let is_same_table = || {
            let connectors = context.connectors();
            (ours.table == theirs.table && ours.options == theirs.options)
                || connectors.shares_data(&ours.connector, &ours.options, &theirs.options)
        };
        (self.deletes || other.deletes)
            && ours.connector == theirs.connector
            && ours.primary_key == theirs.primary_key
            && ours.columns == theirs.columns
            && !self.constants.iter().zip(&other.constants).any(differ)
            && is_same_table()
    }
}

fn deletes(plan: &SinkPlan) -> bool {
    let wanted = BTreeSet::from_iter(&plan.primary_key);
    let keys = keys::upsert_keys(&plan.rel);
    let keeps_keys = keys.iter().any(|key| BTreeSet::from_iter(key) == wanted);
    plan.rel.updating && !(keeps_keys && only_replaces(&plan.rel))
}

/// Whether a key that has appeared in the updating relation stays there.
fn only_replaces(rel: &Rel) -> bool {
    match &rel.op {
        RelOp::Calc(input, None, _) => only_replaces(input),
        RelOp::GroupAggregate(group) => !group.input.updating,
        RelOp::Rank(rank) => matches!(rank::kind(rank), RankKind::Deduplicate { .. }),
        _ => false,
    }
}

/// The text, integer or Boolean that a column has in all rows. Different values of these types are different keys.
fn constant(rel: &Rel, column: usize) -> Option<ScalarValue> {
    let (input, expr) = match &rel.op {
        RelOp::Calc(input, _, projection) => (input, without_sizing(&projection[column])),
        op => {
            let (input, keys, _) = op.as_aggregate()?;
            return constant(input, *keys.get(column)?);
        }
    };
    if let Some(below) = as_input_ref(expr) {
        return constant(input, below);
    }
    if tree::nodes(expr).any(varies) {
        return None;
    }
    let value = evaluate(expr).ok()?;
    let is_exact = matches!(value, ScalarValue::Utf8(_) | ScalarValue::Boolean(_));
    (is_exact || value.data_type().is_integer()).then_some(value)
}

/// A sink that gets the latest row that any of the INSERTs has for a key. `None` for an empty group.
fn as_one(context: &PlanContext<'_>, group: Vec<SinkPlan>) -> Result<Option<SinkPlan>> {
    let mut plans = group.into_iter();
    let Some(mut first) = plans.next() else {
        return Ok(None);
    };
    if plans.as_slice().is_empty() {
        return Ok(Some(first));
    }
    let mut rows = exact_changes(context, &first)?;
    for plan in plans {
        check_options(&first, &plan)?;
        rows = union(context, rows, exact_changes(context, &plan)?)?;
        first.warning = first.warning.or(plan.warning);
        // A jar's sink is made for the kinds of changes that it gets.
        if plan.rel.updating {
            first.jar = plan.jar;
        }
    }
    first.rel = one_a_key(context, &rows, &first.primary_key, LAST_ROW)?;
    first.materialized = true;
    Ok(Some(first))
}

/// The rows of an INSERT with one for each key, and with retractions that repeat them.
fn exact_changes(context: &PlanContext<'_>, plan: &SinkPlan) -> Result<RelRef> {
    let rel = &plan.rel;
    let key = &plan.primary_key;
    if !rel.updating && !keys::is_unique_on(rel, key) {
        return one_a_key(context, rel, key, LAST_ROW);
    }
    if determinism::can_differ(rel) {
        return Ok(stored(rel.clone(), key.clone(), KeyedChanges::OneRow));
    }
    Ok(rel.clone())
}

fn check_options(first: &SinkPlan, other: &SinkPlan) -> Result<()> {
    let mut keys = first.options.keys().chain(other.options.keys());
    let Some(key) = keys.find(|key| first.options.get(*key) != other.options.get(*key)) else {
        return Ok(());
    };
    Err(SqlError::new(format!(
        "two INSERTs write the keyed table '{}' with different values of '{key}', so a deletion from one of them \
         could remove the row of the other",
        other.table
    ))
    .hint(format!(
        "give both the same options, or set '{UPSERT_MATERIALIZE}' to 'NONE' if they never have the same key"
    )))
}
