//! Translates heartbeats and job graphs into the policy's observations.

use std::collections::HashMap;

use weir_application::spec::AutoscalingPolicy;
use weir_autoscaler::{Counters, Objective, Operator};
use weir_common::ids::{SubtaskId, VertexId};
use weir_job::hosted::{highest_parallelism, is_scalable};
use weir_proto::v1;

use crate::cluster::members::Members;

const ROWS_PER_SECOND: &str = "sink.rows-per-second";

/// What the latest heartbeat says about a running subtask.
#[derive(Debug)]
pub struct Reading {
    counters: Counters,
    external_wait: f64,
    external_wait_operator: String,
}

/// The readings of one attempt of a job.
pub type Readings = HashMap<SubtaskId, Reading>;

/// By job ID and attempt, from the task managers that were heard at or after `heard_since_ms`.
pub fn readings(members: &Members, heard_since_ms: i64) -> HashMap<(String, u64), Readings> {
    let mut all: HashMap<_, Readings> = HashMap::new();
    let current = members
        .iter()
        .filter(|(_, it)| it.heard_ms >= heard_since_ms);
    for attempt in current.flat_map(|(_, member)| &member.running) {
        let key = (attempt.job_id.clone(), attempt.attempt);
        all.entry(key)
            .or_default()
            .extend(attempt_readings(attempt));
    }
    all
}

fn attempt_readings(attempt: &v1::RunningAttempt) -> Readings {
    let running = attempt.subtasks.iter();
    let metrics: HashMap<SubtaskId, v1::SubtaskMetrics> = running
        .filter(|it| {
            it.state() == v1::SubtaskState::Running || it.state() == v1::SubtaskState::EndOfData
        })
        .filter_map(|it| Some((it.subtask?.into(), it.metrics?)))
        .collect();
    let read = |activity: &v1::SubtaskActivity| {
        let id = SubtaskId::from(activity.subtask?);
        let reading = Reading {
            counters: counters(metrics.get(&id)?, activity),
            external_wait: activity.external_wait,
            external_wait_operator: activity.external_wait_operator.clone(),
        };
        Some((id, reading))
    };
    attempt.activity.iter().filter_map(read).collect()
}

fn counters(metrics: &v1::SubtaskMetrics, activity: &v1::SubtaskActivity) -> Counters {
    let external_wait_ms = activity.external_wait_total_ms();
    Counters {
        records_in: metrics.records_in,
        records_out: metrics.records_out,
        busy_ms: metrics.busy_ms,
        external_wait_ms,
        backpressured_ms: metrics.backpressured_ms.saturating_sub(external_wait_ms),
        idle_ms: metrics.idle_ms,
        pending_records: activity.pending_records,
        behind_ms: activity.behind_ms,
        watermark_ms: (metrics.watermark_ms != i64::MIN).then_some(metrics.watermark_ms),
        splits: activity.splits,
        is_connected: activity
            .contact
            .as_ref()
            .map(|contact| contact.outage.is_none()),
    }
}

/// The parallelism that a rescale of the whole job changes. `None` if it would change nothing.
pub fn parallelism(graph: &v1::JobGraph) -> Option<u32> {
    let scalable = graph.vertices.iter().filter(|it| is_scalable(it));
    scalable.map(|it| it.parallelism).max()
}

/// The application's policy, narrowed to what the job can do.
pub fn objective(policy: AutoscalingPolicy, graph: &v1::JobGraph) -> Objective {
    let highest = highest_parallelism(graph).unwrap_or(1);
    Objective {
        min: policy.min.min(highest),
        max: policy.max.min(highest),
        max_lag_ms: u64::try_from(policy.max_lag.as_millis()).unwrap_or(u64::MAX),
    }
}

/// The vertices of the graph with their subtasks' counters.
pub fn operators(graph: &v1::JobGraph, readings: &Readings) -> Vec<Operator> {
    let position = |id: u32| graph.vertices.iter().position(|it| it.id == id);
    let describe = |vertex: &v1::Vertex| {
        let edges = || {
            graph
                .edges
                .iter()
                .filter(|it| it.target_vertex == vertex.id)
        };
        let subtasks: Vec<_> = (0..vertex.parallelism)
            .map(|index| {
                readings.get(&SubtaskId {
                    vertex: VertexId(vertex.id),
                    index,
                })
            })
            .collect();
        let waiting = subtasks
            .iter()
            .flatten()
            .filter(|it| it.external_wait > 0.0);
        let longest = waiting.max_by(|a, b| a.external_wait.total_cmp(&b.external_wait));
        let waits_for = longest.map(|it| it.external_wait_operator.clone());
        Operator {
            name: vertex.name.clone(),
            inputs: edges()
                .filter_map(|it| position(it.source_vertex))
                .collect(),
            is_forwarded: edges().all(|it| it.partitioning() == v1::Partitioning::Forward),
            is_scalable: is_scalable(vertex),
            is_hosted: graph.hosted.is_some(),
            rate_limit: waits_for
                .as_deref()
                .and_then(|name| rate_limit(vertex, name)),
            waits_for,
            subtasks: subtasks.iter().map(|it| it.map(|it| it.counters)).collect(),
        }
    };
    graph.vertices.iter().map(describe).collect()
}

fn rate_limit(vertex: &v1::Vertex, operator: &str) -> Option<u64> {
    match &vertex.chain.iter().find(|it| it.name == operator)?.kind {
        Some(v1::operator::Kind::Sink(sink)) => sink.options.get(ROWS_PER_SECOND)?.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use weir_job::testing::two_vertices;

    fn heartbeat(subtasks: &[(u32, u32)]) -> Readings {
        let ids = || {
            subtasks
                .iter()
                .map(|&(vertex, index)| Some(v1::SubtaskId { vertex, index }))
        };
        let status = |subtask| v1::SubtaskStatus {
            subtask,
            state: v1::SubtaskState::Running.into(),
            metrics: Some(v1::SubtaskMetrics {
                backpressured_ms: 900,
                watermark_ms: i64::MIN,
                ..Default::default()
            }),
        };
        let activity = |subtask| v1::SubtaskActivity {
            subtask,
            external_wait: 0.6,
            external_wait_operator: "operator 2".to_owned(),
            external_wait_total_ms: Some(600),
            ..Default::default()
        };
        attempt_readings(&v1::RunningAttempt {
            subtasks: ids().map(status).collect(),
            activity: ids().map(activity).collect(),
            ..Default::default()
        })
    }

    #[test]
    fn a_subtask_without_a_report_has_no_counters() {
        let graph = two_vertices(2);
        let found = operators(&graph, &heartbeat(&[(1, 0), (1, 1), (2, 1)]));
        let counters = Counters {
            external_wait_ms: 600,
            backpressured_ms: 300,
            ..Counters::default()
        };
        assert_eq!(found[1].subtasks, [None, Some(counters)]);
        assert_eq!(found[1].inputs, [0]);
    }

    #[test]
    fn the_objective_is_limited_by_the_key_groups_and_by_fixed_vertices() {
        let policy = AutoscalingPolicy {
            min: 2,
            max: 500,
            max_lag: Duration::from_secs(1),
        };
        let mut graph = two_vertices(2);
        let bounds =
            |graph: &v1::JobGraph| (objective(policy, graph).min, objective(policy, graph).max);
        assert_eq!(bounds(&graph), (2, 128));
        graph.vertices[0].own_parallelism = true;
        graph.vertices[1].fixed_parallelism = true;
        assert_eq!((parallelism(&graph), bounds(&graph)), (None, (1, 1)));
    }
}
