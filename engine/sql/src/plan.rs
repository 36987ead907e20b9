//! Runs the planner's phases: `bind`, `optimize`, `lower` and, for EXPLAIN, `explain`.

pub(crate) mod ctas;
pub(crate) mod job;
mod limits;
pub(crate) mod merged;
pub(crate) mod old_rows;
mod result_order;
pub(crate) mod schema;
mod shared_tables;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use sqlparser::ast;
use weir_common::settings::TYPE_LENGTH_ENFORCER;
use weir_proto::v1::sink::NestedEnforcer;
use weir_proto::v1::{self, JobGraph};

use self::job::{job, with_environment};
use self::result_order::ResultOrder;
use crate::bind::query::Binder;
use crate::bind::{self, dead_letters, overwrite};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::lower::{bridge, lower};
use crate::optimize::{
    determinism, materialize, normalization, optimize, row_limit, share_sources,
};
use crate::rel::operator::PhysicalPlan;
use crate::rel::sink::{self, SinkPlan};
use crate::rel::{self, RelRef, keys};
use crate::statement::{Explain, ExplainTarget, Insert};

/// A bare query, planned with a sink of connector 'collect'. Whoever runs it puts 'collect.address' and 'collect.token' into the sink's options.
#[derive(Debug, Clone)]
pub struct PlannedQuery {
    /// The job.
    pub graph: JobGraph,
    /// Of the result's rows.
    pub schema: SchemaRef,
    /// Columns by which the result's rows are updated, if the result has a key.
    pub upsert_key: Vec<usize>,
    /// The result is not insert-only.
    pub changelog: bool,
    /// The result is complete after this many rows. Never set for an updating result.
    pub row_limit: Option<u64>,
    /// Empty unless the session exposes it.
    pub order: ResultOrder,
}

impl PlannedQuery {
    /// The columns that the query selects, without those that only order its rows.
    pub fn visible_fields(&self) -> &[arrow::datatypes::FieldRef] {
        let fields = self.schema.fields();
        &fields[..fields.len() - self.order.hidden_columns]
    }
}

/// One job that runs all `inserts`. `name`: 'pipeline.name', or made from the targets if that is not set.
pub(crate) fn plan_insert(
    context: &PlanContext<'_>,
    inserts: &[Insert],
    name: &str,
) -> Result<JobGraph> {
    context.timestampadd.with_fallback(|| {
        let sinks = sinks(context, inserts)?;
        let graph = insert_job(context, sinks, dead_letters::sink(context)?, name)?;
        with_environment(context, graph)
    })
}

fn insert_job(
    context: &PlanContext<'_>,
    sinks: Vec<SinkPlan>,
    dead_letters: Option<v1::Sink>,
    name: &str,
) -> Result<JobGraph> {
    let mut plan = physical_plan(context, sinks, dead_letters)?;
    limits::end_at_limits(&mut plan.nodes);
    job(context, &plan, name)
}

/// The job of a bare query.
pub(crate) fn plan_query(context: &PlanContext<'_>, query: &ast::Query) -> Result<PlannedQuery> {
    context
        .timestampadd
        .with_fallback(|| query_job(context, query))
}

fn query_job(context: &PlanContext<'_>, query: &ast::Query) -> Result<PlannedQuery> {
    let options = context.options;
    let rel = Binder::new(context).query(query)?;
    let (rel, order) = result_order::expose(context, rel, query)?;
    let sinks = vec![collected(context, &rel)?];
    let plan = physical_plan(context, sinks, None)?;
    let options = &if bridge::reads_cdc(&plan.nodes) {
        options.without_default_restarts()
    } else {
        options.without_default_checkpoints()
    };
    let context = &PlanContext {
        options,
        ..context.clone()
    };
    let rel = &plan.sinks[0].rel;
    let name = options.pipeline_name().unwrap_or("collect");
    Ok(PlannedQuery {
        graph: with_environment(context, job(context, &plan, name)?)?,
        schema: Arc::new(rel::row_schema(&rel.columns)),
        upsert_key: keys::upsert_key(rel).unwrap_or_default(),
        changelog: rel.updating,
        row_limit: row_limit::of(rel),
        order,
    })
}

/// The plan as text.
pub(crate) fn explain(context: &PlanContext<'_>, explained: &Explain) -> Result<String> {
    context
        .timestampadd
        .with_fallback(|| plan_text(context, explained))
}

fn plan_text(context: &PlanContext<'_>, explained: &Explain) -> Result<String> {
    let sinks = match &explained.target {
        ExplainTarget::Query(query) => {
            let rel = Binder::new(context).query(query)?;
            vec![collected(context, &rel)?]
        }
        ExplainTarget::Inserts(inserts) => sinks(context, inserts)?,
        ExplainTarget::CreateTable(create) => {
            let (catalog, insert) = ctas::plan(context, create)?;
            sinks(&context.with_catalog(&catalog), &[insert])?
        }
    };
    let dead_letters = match explained.target {
        ExplainTarget::Query(_) => None,
        _ => dead_letters::sink(context)?,
    };
    let plan = physical_plan(context, sinks, dead_letters)?;
    let graph = job(context, &plan, "explain")?;
    Ok(crate::explain::explain(context, &plan, &graph, explained))
}

/// The plan that returns a query's rows to the client.
fn collected(context: &PlanContext<'_>, query: &RelRef) -> Result<SinkPlan> {
    determinism::resolved(context, query, |query| {
        optimize(context, query).map(sink::collect)
    })
}

fn sinks(context: &PlanContext<'_>, inserts: &[Insert]) -> Result<Vec<SinkPlan>> {
    let options = context.options;
    let nested = context.nested_enforcer();
    if nested == NestedEnforcer::RowsAndCollections
        && options.value(&TYPE_LENGTH_ENFORCER) == "TRIM_PAD"
    {
        return Err(SqlError::new("Trimming and/or padding is not supported if constraint checking is enabled on types nested in collections")
            .hint("set 'table.exec.sink.nested-constraint-enforcer' to ROWS, or 'table.exec.sink.type-length-enforcer' to ERROR"));
    }
    let mut sinks = inserts
        .iter()
        .map(|insert| {
            overwrite::check_mode(insert, options)?;
            let query = Binder::new(context).query(&insert.query)?;
            determinism::resolved(context, &query, |query| {
                let mut bound = bind::sink::bind(context, insert, query.clone())?;
                bound.rel = optimize(context, &bound.rel)?;
                let mut plan = bind::sink::connect(context, insert, bound)?;
                bind::sink::check_updates(context, &plan)
                    .and_then(|()| bind::history::check_sink(context, &plan))
                    .and_then(|()| materialize::settle(context, &mut plan, insert.on_conflict))
                    .map_err(|error| error.at(&insert.target))?;
                Ok(plan)
            })
        })
        .collect::<Result<Vec<_>>>()?;
    overwrite::settle(context, inserts, &mut sinks)?;
    Ok(sinks)
}

fn physical_plan(
    context: &PlanContext<'_>,
    sinks: Vec<SinkPlan>,
    dead_letters: Option<v1::Sink>,
) -> Result<PhysicalPlan> {
    if let Some(sink) = &dead_letters {
        overwrite::check_dead_letters(sink, &sinks)?;
    }
    let mut sinks = shared_tables::combine(context, sinks)?;
    sinks.iter_mut().for_each(normalization::remove_if_needless);
    share_sources(&mut sinks)?;
    lower(context, sinks, dead_letters)
}
