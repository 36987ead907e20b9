//! `weir worker`: the process in which a task manager runs a Flink program or tests, or inspects Python functions.

mod trial;

use weir_common::telemetry::{self, LogFormat};
use weir_connectors::CONNECTORS;
use weir_taskmanager::{Assignment, Parent};

use crate::args::PlanProgramArgs;
use crate::code::program;
use crate::process::metrics_http::Metrics;

/// Returns only on an error; otherwise the task manager ends the process.
pub async fn run() -> anyhow::Result<()> {
    let (parent, spec) = Parent::attach()?;
    let config = spec.config;
    // The task manager parses the lines, and resolves their marks.
    telemetry::init(LogFormat::Json, &config.log.filter, |line| line.into());
    match spec.assignment {
        Assignment::Job(job) => {
            let metrics = Metrics::install()?;
            let page = |job: &str| metrics.worker_page(job);
            return Ok(parent.host(&config, job, CONNECTORS, page).await?);
        }
        Assignment::Plan(plan) => {
            let args = PlanProgramArgs {
                artifacts: plan.artifacts.into_iter().collect(),
                program: plan.program,
                output: plan.output,
            };
            // An error is also written to the output directory, where the task manager finds it.
            if let Err(error) = program::plan(&config, args).await {
                tracing::debug!("planning failed: {error:#}");
            }
        }
        Assignment::Test(assignment) => {
            tokio::task::block_in_place(|| trial::run(&config, &assignment))?;
        }
        Assignment::Inspect(assignment) => {
            let inspect = move || crate::code::python::inspect(&config, &assignment);
            tokio::task::spawn_blocking(inspect).await??;
        }
    }
    Ok(parent.finish_planning().await?)
}
