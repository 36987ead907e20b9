//! Runs the subtasks of hosted vertices, whose operators are Flink's and live in this process's JVM.
//!
//! A hosted subtask does not use its slot's thread. Its Java thread calls the input gate, the
//! outputs and the keyed state directly, and everything else is a message (see [`protocol`]).
//! Wiring, the exchange, snapshot uploads and reports are shared with native jobs. The attempt of a
//! mixed job also has native subtasks, which run in their slots as usual (see [`bridge`]).

mod attempt;
mod blobs;
mod bridge;
mod bring_up;
mod channels;
mod code;
mod deploy;
mod describe;
mod mailbox;
mod measure;
mod options;
mod payload;
mod peers;
mod protocol;
mod reporter;
mod requests;
mod runtime;
mod signals;
mod store;
mod subtask;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::Status;
use weir_dataflow::Error;
use weir_proto::v1;

use crate::control::node::Node;
use crate::runtime::region::Attempt;
use crate::runtime::subtask::{AttemptKey, RegionKey};
pub use attempt::HostedAttempt;
pub use options::{HostedOptions, Stuck};

/// The hosted attempts of a task manager.
#[derive(Default)]
pub struct HostedAttempts(Mutex<HashMap<RegionKey, Arc<HostedAttempt>>>);

impl HostedAttempts {
    /// `None` for a native job.
    pub fn of(&self, attempt: &Attempt) -> Option<Arc<HostedAttempt>> {
        self.0.lock().get(&attempt.key).cloned()
    }

    pub fn remove(&self, attempt: &Attempt) -> Option<Arc<HostedAttempt>> {
        self.0.lock().remove(&attempt.key)
    }

    fn add(&self, attempt: &Attempt, hosted: Arc<HostedAttempt>) {
        self.0.lock().insert(attempt.key.clone(), hosted);
    }
}

fn find(node: &Node, key: &AttemptKey) -> Option<Arc<HostedAttempt>> {
    node.hosted.of(node.regions(key).first()?)
}

fn not_here(key: &AttemptKey) -> String {
    format!(
        "attempt {} of hosted job {} is not running on this task manager",
        key.attempt, key.job
    )
}

/// Serves `CallHostedJob`.
pub async fn call(node: &Node, key: &AttemptKey, request: Vec<u8>) -> Result<Vec<u8>, Status> {
    let hosted = find(node, key).ok_or_else(|| Status::unavailable(not_here(key)))?;
    hosted.request(request).await
}

/// Serves `SendHostedMessages`.
pub async fn deliver(
    node: &Node,
    key: &AttemptKey,
    request: v1::SendHostedMessagesRequest,
) -> Result<(), Status> {
    let hosted = find(node, key).ok_or_else(|| Status::not_found(not_here(key)))?;
    hosted.peers().receive(request)
}

/// Closes the operators of a hosted job that has finished, and returns their accumulators. Does
/// nothing for a native job.
pub async fn finish(node: &Node, key: &AttemptKey) -> Result<Vec<Vec<u8>>, Error> {
    match find(node, key) {
        Some(hosted) => hosted.finish().await,
        None => Ok(Vec::new()),
    }
}
