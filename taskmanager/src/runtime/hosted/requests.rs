//! Clients' requests that wait for an answer from the JVM.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tonic::Status;
use weir_proto::jvm::to_attempt::Kind as ToAttempt;

use super::mailbox::Mailbox;

const MAX_PENDING: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(60);

/// The response, or Java's error.
type Reply = Result<Bytes, String>;

#[derive(Default)]
pub struct Requests {
    pending: Mutex<HashMap<u64, oneshot::Sender<Reply>>>,
    next_id: AtomicU64,
}

impl Requests {
    pub async fn ask(&self, mailbox: &Mailbox, request: Bytes) -> Result<Bytes, Status> {
        let (id, reply) = self.register()?;
        mailbox.tell_attempt(ToAttempt::Request(id), Some(request));
        match tokio::time::timeout(TIMEOUT, reply).await {
            Ok(Ok(reply)) => reply.map_err(Status::internal),
            Ok(Err(_)) => Err(Status::unavailable("the job's attempt has ended")),
            Err(_) => Err(Status::deadline_exceeded("the job did not answer")),
        }
    }

    fn register(&self) -> Result<(u64, oneshot::Receiver<Reply>), Status> {
        let mut pending = self.pending.lock();
        pending.retain(|_, sender| !sender.is_closed());
        if pending.len() >= MAX_PENDING {
            return Err(Status::resource_exhausted(format!(
                "the job already has {MAX_PENDING} unanswered requests"
            )));
        }
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, reply) = oneshot::channel();
        pending.insert(id, sender);
        Ok((id, reply))
    }

    /// A reply to a caller that has given up is dropped.
    pub fn answer(&self, id: u64, reply: Reply) {
        if let Some(sender) = self.pending.lock().remove(&id) {
            let _ = sender.send(reply);
        }
    }

    pub fn fail_all(&self) {
        self.pending.lock().clear();
    }
}
