//! The parts of Flink's REST API that Weir refuses by name.

use axum::routing::{MethodRouter, any};

use super::error::{RestError, SUBMIT_WITH_WEIR};
use crate::Gateway;

const SUBTASKS: &str = "GET /jobs/:jobid/vertices/:vertexid lists the current subtasks";

/// The feature, what to do instead, and its paths.
const FEATURES: &[(&str, &str, &[&str])] = &[
    (
        "uploading and running jars through the REST API",
        SUBMIT_WITH_WEIR,
        &["/jars", "/jars/{*rest}"],
    ),
    (
        "Flink's application resources",
        "use `weir app` or the MSF API",
        &["/applications/{*rest}"],
    ),
    (
        "shutting down the cluster through the REST API",
        "stop its processes",
        &["/cluster"],
    ),
    (
        "cluster data sets",
        "write the data to a table",
        &["/datasets", "/datasets/{*rest}"],
    ),
    (
        "savepoint disposal",
        "delete the savepoint's directory",
        &["/savepoint-disposal", "/savepoint-disposal/{*rest}"],
    ),
    (
        "reading logs through the REST API",
        "use `weir app logs`, or read the output of the processes",
        &[
            "/jobmanager/log",
            "/jobmanager/logs",
            "/jobmanager/logs/{*rest}",
            "/jobmanager/stdout",
            "/taskmanagers/{id}/log",
            "/taskmanagers/{id}/logs",
            "/taskmanagers/{id}/logs/{*rest}",
            "/taskmanagers/{id}/stdout",
            "/jobs/{job}/jobmanager/log-url",
            "/jobs/{job}/taskmanagers/{*rest}",
        ],
    ),
    (
        "JVM diagnostics (environment, thread dumps, profilers and flame graphs)",
        "`weir job status` names a job's bottleneck",
        &[
            "/jobmanager/environment",
            "/jobmanager/thread-dump",
            "/jobmanager/profiler",
            "/jobmanager/profiler/{*rest}",
            "/taskmanagers/{id}/thread-dump",
            "/taskmanagers/{id}/profiler",
            "/taskmanagers/{id}/profiler/{*rest}",
            "/jobs/{job}/jobmanager/environment",
            "/jobs/{job}/vertices/{vertex}/flamegraph",
        ],
    ),
    (
        "a job manager configuration per job",
        "use GET /jobs/:jobid/config",
        &["/jobs/{job}/jobmanager/config"],
    ),
    (
        "reading accumulators and execution results through the REST API",
        "use GET /jobs/:jobid/status, or `weir job run --wait`",
        &[
            "/jobs/{job}/accumulators",
            "/jobs/{job}/execution-result",
            "/jobs/{job}/vertices/{vertex}/accumulators",
            "/jobs/{job}/vertices/{vertex}/subtasks/accumulators",
        ],
    ),
    (
        "attached Flink clients and coordinator requests",
        SUBMIT_WITH_WEIR,
        &[
            "/jobs/{job}/clientHeartbeat",
            "/jobs/{job}/coordinators/{*rest}",
        ],
    ),
    (
        "the rescaling and rescale history resources",
        "use /jobs/:jobid/resource-requirements or `weir job rescale`",
        &[
            "/jobs/{job}/rescaling",
            "/jobs/{job}/rescaling/{*rest}",
            "/jobs/{job}/rescales/{*rest}",
        ],
    ),
    (
        "yarn-stop",
        "use POST /jobs/:jobid/stop",
        &["/jobs/{job}/yarn-stop"],
    ),
    (
        "checkpoint statistics per subtask",
        "GET /jobs/:jobid/checkpoints/details/:checkpointid has them per vertex",
        &["/jobs/{job}/checkpoints/details/{id}/subtasks/{vertex}"],
    ),
    (
        "subtask attempts, subtask times and summaries per task manager",
        SUBTASKS,
        &[
            "/jobs/{job}/vertices/{vertex}/subtasks/{index}/attempts/{*rest}",
            "/jobs/{job}/vertices/{vertex}/subtasktimes",
            "/jobs/{job}/vertices/{vertex}/taskmanagers",
        ],
    ),
    (
        "operator coordinator metrics through the REST API",
        "use the Prometheus metrics",
        &["/jobs/{job}/vertices/{vertex}/jm-operator-metrics"],
    ),
];

pub fn routes() -> impl Iterator<Item = (&'static str, MethodRouter<Gateway>)> {
    FEATURES.iter().flat_map(|&(feature, alternative, paths)| {
        let refuse = move || async move { RestError::unsupported(feature, alternative) };
        paths.iter().map(move |path| (*path, any(refuse)))
    })
}

pub async fn submission() -> RestError {
    RestError::unsupported("submitting jobs through the REST API", SUBMIT_WITH_WEIR)
}
