//! Chooses between Weir's and Flink's operators for a program's job, and tells the user why.

use std::sync::Arc;

use anyhow::{anyhow, bail};
use weir_common::settings::PLANNER;
use weir_proto::jvm::{Explanation, JobDescription, ProgramReply};
use weir_proto::v1;
use weir_session::Offline;

use super::graph;
use super::launch::Launched;
use super::table::TablePlanner;
use crate::code::java::Resolver;
use crate::code::python::Packer;

pub const HOSTED_STATE: &str = "it starts from state that only Flink's operators can read";

pub enum Engine {
    Native(Box<v1::JobGraph>),
    Hosted { warning: Option<String> },
}

pub fn hosting_warning(reason: &str) -> String {
    format!("the job runs on Flink's operators, not natively: {reason}")
}

/// `local`: the job runs in this process.
pub async fn choose(
    program: &Launched,
    job: &JobDescription,
    local: bool,
) -> anyhow::Result<Engine> {
    let Some(table) = &job.table else {
        return Ok(Engine::Hosted { warning: None });
    };
    if !table.requested {
        let warning = advice(program, job).await;
        return Ok(Engine::Hosted { warning });
    }
    let migrates = job.restore.is_some() && graph::own_restore(job).is_none();
    let planned = if migrates || program.native.has_hosted_state {
        Err(anyhow!(HOSTED_STATE))
    } else {
        plan(planner(program, job, local), TablePlanner::graph).await
    };
    match planned {
        Ok(graph) => Ok(Engine::Native(Box::new(graph))),
        Err(reason) if program.native.has_native_state => bail!(
            "the application's state is native, but the job needs Flink's operators, which cannot \
             read it: {reason:#}; change the program, or start it without state"
        ),
        Err(reason) => Ok(Engine::Hosted {
            warning: Some(hosting_warning(&format!("{reason:#}"))),
        }),
    }
}

/// Answers `ProgramRequest.explain`.
pub async fn explain(program: &Launched, request: Explanation) -> ProgramReply {
    let job = JobDescription {
        table: request.table,
        jars: request.jars,
        ..Default::default()
    };
    let planned = if program.native.has_hosted_state {
        Err(anyhow!(HOSTED_STATE))
    } else {
        plan(planner(program, &job, false), TablePlanner::explain).await
    };
    let text = match planned {
        Ok(plan) => format!("== Engine ==\nNative\n\n{plan}"),
        Err(reason) => format!("== Engine ==\nHosted: {reason:#}\n\n{}", request.flink_plan),
    };
    ProgramReply {
        text,
        ..Default::default()
    }
}

/// For a job that has not asked for Weir's planner, but qualifies.
async fn advice(program: &Launched, job: &JobDescription) -> Option<String> {
    let java = Arc::new(Offline::default());
    let quick = planner(program, job, false).map(|planner| TablePlanner {
        java: java.clone(),
        python: None,
        ..planner
    });
    let verdict = match plan(quick, TablePlanner::graph).await {
        Ok(graph) if graph.python.is_some() => "may qualify",
        Ok(_) => "qualifies",
        Err(_) if java.take_missed() => "may qualify",
        Err(_) => return None,
    };
    Some(format!(
        "the program {verdict} for the faster native engine, which cannot exchange state with \
         Flink; set '{PLANNER}' to 'weir' to use it, or to 'flink' to hide this message"
    ))
}

fn planner(program: &Launched, job: &JobDescription, local: bool) -> anyhow::Result<TablePlanner> {
    let mut defaults = program.settings.clone();
    defaults.extend(program.native.defaults.clone());
    let java = Resolver::new(&program.config, program.flink_version());
    Ok(TablePlanner {
        job: job.clone(),
        defaults,
        jars: program.paths(&job.jars)?,
        java: Arc::new(java.with_files(program.files.borrow().clone())),
        python: Some(Packer::for_program(&program.config, program.scratch())),
        local,
    })
}

async fn plan<T: Send + 'static>(
    planner: anyhow::Result<TablePlanner>,
    work: fn(&TablePlanner) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let planner = planner?;
    tokio::task::spawn_blocking(move || weir_sql::with_large_stack(|| work(&planner))).await??
}
