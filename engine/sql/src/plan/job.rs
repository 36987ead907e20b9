//! Completes a job graph with what the session says about running it.

use weir_proto::v1::{self, JobGraph};

use super::old_rows;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::explain::advice;
use crate::graph_tables;
use crate::lower::{bridge, graph};
use crate::options::SessionOptions;
use crate::python::{PythonSettings, functions_of};
use crate::rel::operator::PhysicalPlan;

pub(super) fn job(context: &PlanContext<'_>, plan: &PhysicalPlan, name: &str) -> Result<JobGraph> {
    let options = context.options;
    let (vertices, edges) = graph::build(&plan.nodes);
    let mut graph = v1::JobGraph {
        format_version: weir_proto::JOB_GRAPH_VERSION,
        batch_plan: options.batch_plan.into(),
        has_uncounted_subquery: context.has_uncounted_subquery.get(),
        vertices,
        edges,
        bounded: plan.is_bounded(),
        options: options.of_job(),
        warnings: advice::warnings(context, plan),
        ..v1::JobGraph::default()
    };
    graph_tables::check_spelling(&graph, context.catalog.connectors())?;
    old_rows::check(&graph, context.catalog.connectors())?;
    context.class_path.add_environment(&mut graph)?;
    if graph.jars().next().is_none() {
        return with_settings(graph, options, name);
    }
    bridge::add_hosted_vertices(&mut graph)?;
    if options.checkpoint().unaligned {
        let warning = "checkpoints are aligned, because the job has a connector from a jar";
        graph.warnings.push(warning.to_owned());
    }
    let needs_checkpoints = !graph.bounded || bridge::reads_cdc(&plan.nodes);
    with_settings(graph, &options.for_mixed_job(needs_checkpoints), name)
}

/// A job of a plan: what a session's settings say of how it runs.
pub(crate) fn with_settings(
    plan: JobGraph,
    options: &SessionOptions,
    name: &str,
) -> Result<JobGraph> {
    options.check_jvm_zone()?;
    let mut graph = v1::JobGraph {
        name: name.to_owned(),
        max_parallelism: options.max_parallelism()?,
        checkpoint: Some(options.checkpoint()),
        restart: Some(options.restart()),
        options: options.of_job(),
        adaptive: options.adaptive()?,
        ..plan
    };
    if graph.adaptive.is_some() && graph.vertices.iter().any(|vertex| vertex.own_parallelism) {
        return Err(SqlError::unsupported(
            "'scan.parallelism' or 'sink.parallelism' with the adaptive scheduler",
        ));
    }
    graph::set_parallelism(&mut graph, options.parallelism());
    Ok(graph)
}

/// Adds the environment to a job that calls Python functions.
pub(crate) fn with_environment(context: &PlanContext<'_>, mut graph: JobGraph) -> Result<JobGraph> {
    let functions: Vec<_> = functions_of(&graph).collect();
    if functions.is_empty() {
        return Ok(graph);
    }
    let settings = PythonSettings::of(context.options);
    let names_files = !settings.files.is_empty() || settings.requirements.is_some();
    let mut environment = match (&graph.python, &context.catalog.functions().resolver) {
        // A compiled plan keeps its files unless the session names others.
        (Some(compiled), _) if !names_files => compiled.clone(),
        (_, Some(resolver)) => resolver.environment(&functions, &settings)?,
        (_, None) if names_files => {
            return Err(SqlError::new(
                "this session cannot load 'python.files' or 'python.requirements'",
            ));
        }
        (_, None) => Default::default(),
    };
    if let Some(executable) = settings.executable {
        environment.executable = executable;
    }
    graph.python = Some(environment);
    Ok(graph)
}
