//! Runs a job without side effects on real sources, for a limited time.

use std::time::Duration;

use weir_common::config::Config;
use weir_proto::v1;
use weir_session::Cluster;
use weir_session::running::{Event, Rows, RunningQuery};

use super::start_cluster;
use crate::app::text::warn;
use crate::output::errors::of_job;

/// Why the job has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    InputEnded,
    EnoughRows,
    Stopped,
}

/// Passes rows to `receive` until it returns that it has enough, `duration` has passed or `stop` completes.
pub async fn sample(
    config: &Config,
    graph: v1::JobGraph,
    duration: Duration,
    stop: impl Future<Output = ()>,
    receive: impl FnMut(Rows) -> anyhow::Result<bool>,
) -> anyhow::Result<End> {
    weir_session::preview::check_sources(&graph)?;
    let embedded = start_cluster(config, &graph).await?;
    let stop = tokio::time::timeout(duration, stop);
    let result = follow(&embedded.client, graph, stop, receive).await;
    embedded.shutdown().await;
    result
}

async fn follow(
    client: &Cluster,
    graph: v1::JobGraph,
    stop: impl Future,
    mut receive: impl FnMut(Rows) -> anyhow::Result<bool>,
) -> anyhow::Result<End> {
    let Some(mut running) = RunningQuery::start(client, graph, None, "").await? else {
        return Ok(End::InputEnded);
    };
    let mut stop = std::pin::pin!(stop);
    let mut last_status = None;
    let end = loop {
        let event = tokio::select! {
            event = running.next() => event,
            _ = &mut stop => break Ok(End::Stopped),
        };
        match event {
            Ok(Some(Event::Rows(rows))) => match receive(rows) {
                Ok(false) => {}
                other => break other.map(|_| End::EnoughRows),
            },
            Ok(Some(Event::Status(status))) => last_status = Some(status),
            Ok(None) => break Ok(End::InputEnded),
            Err(problem) => break Err(of_job(&running.job.id, problem)),
        }
    };
    running.close().await;
    // An earlier end can leave a status from before the first contact.
    if matches!(end, Ok(End::Stopped))
        && let Some(status) = last_status
    {
        warn(&warnings(&status));
    }
    end
}

/// Why rows may be missing.
fn warnings(status: &v1::GetJobResponse) -> Vec<String> {
    let mut warnings = Vec::new();
    for contact in status.activity.iter().flat_map(|subtask| &subtask.contact) {
        let outage = contact.outage.iter().filter(|outage| !outage.is_empty());
        warnings.extend(outage.map(|outage| format!("a source is not connected: {outage}")));
    }
    // Row problems are printed in full.
    let is_other = |finding: &&v1::Finding| finding.kind() != v1::finding::Kind::DroppingData;
    let findings = status.findings.iter().filter(is_other);
    warnings.extend(findings.map(|finding| finding.cause.clone()));
    warnings
}
