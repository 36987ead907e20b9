//! Feeds the metric history of jobs and applications.

use std::collections::HashSet;

use weir_common::ids::is_replay;
use weir_proto::v1;

use crate::monitor::Monitor;
use weir_application::reconcile::RecordExt;

/// The key of an application's history. It tells the application from a deleted one of the same name.
pub fn application_key(application: &v1::ApplicationRecord) -> String {
    application.state().directory.clone()
}

/// The key of the history that has a job's samples. The jobs of an application share one, except for replays.
pub fn job_key(monitor: &Monitor, job: &v1::JobRecord) -> Option<String> {
    if job.application.is_empty() || is_replay(&job.application, &job.name) {
        return Some(job.job_id.clone());
    }
    let application = monitor.term.view().application(&job.application)?;
    Some(application_key(&application))
}

/// Adds the current sample of an active job.
pub(super) fn record(
    monitor: &Monitor,
    job: &v1::JobRecord,
    activity: &[v1::SubtaskActivity],
    now_ms: i64,
) {
    let (Some(graph), Some(key)) = (&job.graph, job_key(monitor, job)) else {
        return;
    };
    let mut sample = summarize(graph, activity, now_ms);
    if let Some(report) = monitor.applications.autoscaling.report(&job.application) {
        sample.lag_ms = report.lag_ms;
    }
    let mut all = monitor.metrics.lock();
    all.entry(key).or_default().add(&sample);
}

pub(super) fn record_decisions(monitor: &Monitor) {
    let mut all = monitor.metrics.lock();
    for (application, decision) in monitor.applications.autoscaling.take_decisions() {
        let metrics = all.entry(application_key(&application)).or_default();
        metrics.add_decision(decision);
    }
}

/// Drops the histories of forgotten jobs and deleted applications.
pub(super) fn forget_removed(monitor: &Monitor) {
    let keys: HashSet<String> = {
        let view = monitor.term.view();
        let applications = view.applications().map(|it| application_key(it));
        view.jobs()
            .map(|it| it.job_id.clone())
            .chain(applications)
            .collect()
    };
    monitor.metrics.lock().retain(|key, _| keys.contains(key));
    let exists = |id: &str| keys.contains(id) || monitor.term.view().job(id).is_some();
    monitor.jobs.history.retain_jobs(exists);
}

fn summarize(
    graph: &v1::JobGraph,
    activity: &[v1::SubtaskActivity],
    time_ms: i64,
) -> v1::MetricSample {
    let mut producers: HashSet<u32> = graph.row_edges().map(|it| it.source_vertex).collect();
    // A jar's last vertex may get commits instead of rows, so its native sink counts.
    if graph.is_mixed() {
        for vertex in &graph.vertices {
            let last = vertex.chain.last().and_then(|last| last.kind.as_ref());
            if matches!(last, Some(v1::operator::Kind::Sink(_))) {
                producers.remove(&vertex.id);
            } else {
                producers.insert(vertex.id);
            }
        }
    }
    let consumers: HashSet<u32> = graph.edges.iter().map(|it| it.target_vertex).collect();
    let vertex = |it: &v1::SubtaskActivity| it.subtask.unwrap_or_default().vertex;
    let sources = activity
        .iter()
        .filter(|it| !consumers.contains(&vertex(it)));
    let sinks = activity
        .iter()
        .filter(|it| !producers.contains(&vertex(it)));
    let highest =
        |share: fn(&v1::SubtaskActivity) -> f64| activity.iter().map(share).fold(0.0, f64::max);
    let pending = activity.iter().filter_map(|it| it.pending_records);
    v1::MetricSample {
        time_ms,
        records_in_per_second: sources.fold(0.0, |sum, it| sum + it.records_in_per_second),
        records_out_per_second: sinks.fold(0.0, |sum, it| sum + it.records_out_per_second),
        lag_ms: activity.iter().filter_map(|it| it.behind_ms).max(),
        pending_records: pending.reduce(u64::saturating_add),
        parallelism: graph.widest_parallelism().unwrap_or(0),
        busy: highest(|it| it.busy + it.external_wait),
        backpressured: highest(|it| it.backpressured),
    }
}
