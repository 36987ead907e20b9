//! Names the other jobs that write to a deployment's destinations.

use std::collections::BTreeSet;

use weir_edits::shared_destination;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use super::Call;
use crate::job::visibility::check_job;

/// Says nothing of jobs that the caller may not see, or that are outside `only_profile`.
pub fn warnings(call: &Call, graph: &v1::JobGraph, only_profile: Option<&str>) -> BTreeSet<String> {
    let jobs: Vec<_> = call.leader.raft.view().read().jobs().cloned().collect();
    jobs.iter()
        .filter(|job| job.application != call.name && check_job(&call.caller, job).is_ok())
        .filter(|job| only_profile.is_none_or(|profile| job.profile == profile))
        .flat_map(|job| sinks(graph).filter_map(move |sink| warning(sink, job)))
        .collect()
}

fn warning(sink: &v1::Sink, job: &v1::JobRecord) -> Option<String> {
    // A job that has ended has no graph.
    let destination =
        sinks(job.graph.as_ref()?).find_map(|other| shared_destination(sink, other))?;
    let writer = if job.application.is_empty() {
        format!("job {} ('{}')", job.job_id, job.name)
    } else {
        format!("application '{}'", job.application)
    };
    Some(format!(
        "table '{}': {writer} also writes to {destination}; stop it if both produce the same rows",
        sink.table
    ))
}

fn sinks(graph: &v1::JobGraph) -> impl Iterator<Item = &v1::Sink> {
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    operators.filter_map(|operator| match &operator.kind {
        Some(Kind::Sink(sink)) => Some(sink),
        _ => None,
    })
}
