//! Runs a job without side effects on real sources, for a limited time.

use std::ops::ControlFlow;
use std::time::Duration;

use weir_common::config::Config;
use weir_proto::v1;
use weir_session::Cluster;
use weir_session::running::{Event, Rows, RunningQuery};

use super::start_cluster;
use crate::app::text::warn;
use crate::output::errors::of_job;
use crate::output::row_problems;

/// Why the job has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    InputEnded,
    EnoughRows,
    Stopped,
}

/// Passes rows to `receive` until it has enough, `duration` has passed or `stop` completes.
pub async fn sample(
    config: &Config,
    graph: v1::JobGraph,
    duration: Duration,
    stop: impl Future<Output = ()>,
    receive: impl FnMut(Rows) -> anyhow::Result<ControlFlow<()>>,
) -> anyhow::Result<End> {
    weir_session::preview::check_sources(&graph)?;
    let (embedded, client) = start_cluster(config, &graph).await?;
    let meters = embedded.keep_meters();
    let result = follow(
        &client,
        graph,
        tokio::time::timeout(duration, stop),
        receive,
    )
    .await;
    embedded.shutdown().await;
    row_problems::warn(&meters);
    result
}

async fn follow(
    client: &Cluster,
    graph: v1::JobGraph,
    stop: impl Future,
    mut receive: impl FnMut(Rows) -> anyhow::Result<ControlFlow<()>>,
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
                Ok(ControlFlow::Continue(())) => {}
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
    let contacts = status
        .activity
        .iter()
        .filter_map(|activity| activity.contact.as_ref());
    let outages = contacts.filter_map(|contact| contact.outage.as_deref());
    let outages = outages
        .filter(|outage| !outage.is_empty())
        .map(|outage| format!("a source is not connected: {outage}"));
    // Row problems are printed in full.
    let findings = status
        .findings
        .iter()
        .filter(|finding| finding.kind() != v1::finding::Kind::DroppingData)
        .map(|finding| finding.cause.clone());
    outages.chain(findings).collect()
}
