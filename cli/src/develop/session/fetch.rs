//! The `fetch` request: runs a planned query and sends its changes or its final rows.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep_until};
use weir_common::problem::{ErrorCode, Problem};
use weir_session::running::{Event, RunningQuery};

use super::output::Output;
use super::state::State;
use super::wire::{Peer, Replies, Request};
use crate::output::errors::of_job;

pub async fn run(state: &State, request: &Request, peer: &mut Peer) -> anyhow::Result<()> {
    let query = state.query(request.header["query"].as_u64()).await?;
    let is_final = request.header["final"] == true;
    let timeout = request.header["timeout_ms"]
        .as_u64()
        .map(Duration::from_millis);
    let mut output = Output::new(&query, is_final, request.header["limit"].as_u64())?;
    let started = peer.departure.guard(async {
        if output.is_complete() {
            return Ok(None);
        }
        Ok(RunningQuery::start(&state.cluster, query.graph.clone(), query.row_limit, "").await?)
    });
    let Some(mut running) = started.await? else {
        return peer.send(&json!({ "job_id": null }), &[]).await;
    };
    let followed = follow(&mut running, &mut output, &mut peer.replies, timeout);
    let is_complete = peer.departure.guard(followed).await;
    running.close().await;
    // Part of a bounded result would be mistaken for all of it.
    if !is_complete? && is_final && (query.graph.bounded || query.row_limit.is_some()) {
        let waited = timeout.unwrap_or_default();
        let message = format!("the query did not finish within {waited:?} and was cancelled");
        return Err(Problem::new(ErrorCode::Timeout, message).into());
    }
    peer.departure.guard(output.finish(&mut peer.replies)).await
}

/// Returns false if the time is up while the job still runs.
async fn follow(
    running: &mut RunningQuery,
    output: &mut Output,
    replies: &mut Replies,
    timeout: Option<Duration>,
) -> anyhow::Result<bool> {
    let id = running.job.id.clone();
    replies.send(&json!({ "job_id": id }), &[]).await?;
    let mut deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    while !output.is_complete() {
        let event = tokio::select! {
            biased;
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => return Ok(false),
            event = running.next() => event.map_err(|problem| of_job(&id, problem))?,
        };
        match event {
            None => break,
            Some(Event::Rows(rows)) => {
                for batch in &rows.batches {
                    output.add(batch, replies).await?;
                }
            }
            Some(Event::Status(status)) => {
                deadline = deadline.filter(|_| {
                    !status
                        .job
                        .as_ref()
                        .is_some_and(crate::client::jobs::has_ended)
                });
            }
        }
    }
    Ok(true)
}
