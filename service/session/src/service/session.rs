//! One session: its definitions, its operations and how long it has been idle.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use weir_access::Principal;
use weir_proto::v1;

use super::caller::Caller;
use super::memory::{Charge, Memory};
use super::operation::Operation;

const IDLE_TIMEOUT_DEFAULT_MS: u64 = 600_000;
const IDLE_TIMEOUT_MS: std::ops::RangeInclusive<u64> = 1000..=3_600_000;
const OPERATIONS_MAX: usize = 100;
/// Syntax trees are larger than their text.
const BYTES_PER_TEXT_BYTE: usize = 16;

/// What is fixed when a session is opened.
pub struct Options {
    pub owner: Principal,
    pub is_lenient: bool,
    pub idle_timeout: Duration,
    /// It does not expire, and can have any number of operations.
    is_local: bool,
}

/// What statements change.
#[derive(Clone)]
pub struct Definitions {
    pub sql: weir_sql::Session,
    /// The INSERTs since BEGIN STATEMENT SET, each with its semicolon.
    pub open_set: Option<String>,
    /// Whether any statement had runtime properties. It is never reset, because a later statement
    /// can copy their values, for example with LIKE.
    pub has_properties: bool,
}

pub struct Session {
    pub options: Options,
    pub ended: CancellationToken,
    /// `None` once the session has been released.
    definitions: Mutex<Option<(Definitions, Charge)>>,
    operations: Mutex<Operations>,
    usage: Mutex<Usage>,
}

struct Operations {
    /// Oldest first.
    open: Vec<Arc<Operation>>,
    /// Completes when the newest one lets the next statement run.
    last: oneshot::Receiver<()>,
}

struct Usage {
    calls: usize,
    last_call: Instant,
}

/// A statement's place in the order of its session. Dropping it lets the next statement run.
pub struct Turn {
    previous: oneshot::Receiver<()>,
    _next: oneshot::Sender<()>,
}

/// Keeps a session from expiring during a call.
pub struct InUse(Arc<Session>);

impl Options {
    pub fn new(owner: &Caller, request: &v1::OpenSessionRequest) -> Result<Self, Status> {
        let idle_ms = match request.idle_timeout_ms {
            0 => IDLE_TIMEOUT_DEFAULT_MS,
            ms if IDLE_TIMEOUT_MS.contains(&ms) => ms,
            ms => {
                return Err(Status::invalid_argument(format!(
                    "the idle timeout is {ms} ms, but must be from 1 second to 1 hour"
                )));
            }
        };
        Ok(Self {
            owner: owner.principal.clone(),
            is_local: owner.local.is_some(),
            is_lenient: request.lenient,
            idle_timeout: Duration::from_millis(idle_ms),
        })
    }
}

impl Definitions {
    /// Approximately their length as SQL text.
    pub fn text_bytes(&self) -> usize {
        self.sql.own_bytes() + self.open_set.as_ref().map_or(0, String::len)
    }
}

impl Session {
    pub fn new(
        options: Options,
        mut sql: weir_sql::Session,
        memory: &Memory,
        ended: CancellationToken,
    ) -> Self {
        sql.expose_result_order();
        let definitions = Definitions {
            sql,
            open_set: None,
            has_properties: false,
        };
        let charge = memory.charge(definitions.text_bytes() * BYTES_PER_TEXT_BYTE);
        Self {
            options,
            ended,
            definitions: Mutex::new(Some((definitions, charge))),
            operations: Mutex::new(Operations {
                open: Vec::new(),
                last: oneshot::channel().1,
            }),
            usage: Mutex::new(Usage {
                calls: 0,
                last_call: Instant::now(),
            }),
        }
    }

    /// A copy. It may become the last owner of syntax trees, so it needs the planner's stack.
    pub fn definitions(&self) -> Result<Definitions, Status> {
        self.read(Definitions::clone)
    }

    /// Needs the planner's stack.
    pub fn commit(&self, changed: Definitions) {
        let bytes = changed.text_bytes() * BYTES_PER_TEXT_BYTE;
        if let Some((definitions, charge)) = &mut *self.definitions.lock() {
            *definitions = changed;
            charge.set(bytes);
        }
    }

    /// Needs the planner's stack.
    pub fn release(&self) {
        let definitions = self.definitions.lock().take();
        drop(definitions);
    }

    pub fn describe(&self) -> Result<v1::GetSessionResponse, Status> {
        self.read(|Definitions { sql, .. }| v1::GetSessionResponse {
            settings: sql.listed_settings(),
            current_catalog: sql.catalog().space().catalog.clone(),
            current_database: sql.catalog().space().database.clone(),
        })
    }

    fn read<T>(&self, read: impl FnOnce(&Definitions) -> T) -> Result<T, Status> {
        let definitions = self.definitions.lock();
        let value = definitions.as_ref().map(|(it, _)| read(it));
        value.ok_or_else(|| Status::not_found("the session has ended"))
    }

    /// There is no turn if the request is a repetition.
    pub fn add_operation(
        &self,
        request_id: &str,
        memory: &Memory,
    ) -> Result<(Arc<Operation>, Option<Turn>), Status> {
        let Operations { open, last } = &mut *self.operations.lock();
        if let Some(known) = open.iter().find(|known| known.has_request(request_id)) {
            return Ok((Arc::clone(known), None));
        }
        if open.len() >= OPERATIONS_MAX && !self.options.is_local {
            // Flink's JDBC driver never closes the operation of a statement without a result.
            let oldest = open.iter().position(|it| it.is_exhausted());
            open.remove(oldest.ok_or_else(|| {
                Status::resource_exhausted(format!(
                    "the session has {OPERATIONS_MAX} operations that are running or have \
                     unfetched rows; close some of them"
                ))
            })?);
        }
        let operation = Arc::new(Operation::new(request_id, self.ended.child_token(), memory));
        open.push(Arc::clone(&operation));
        let (_next, done) = oneshot::channel();
        let previous = std::mem::replace(last, done);
        Ok((operation, Some(Turn { previous, _next })))
    }

    /// By its ID or that of its request.
    pub fn operation(&self, id: &str) -> Result<Arc<Operation>, Status> {
        let operations = self.operations.lock();
        let mut open = operations.open.iter();
        let found = open.find(|operation| operation.id == id || operation.has_request(id));
        found.cloned().ok_or_else(|| {
            let id = id.escape_debug();
            Status::not_found(format!("operation '{id}' does not exist in this session"))
        })
    }

    pub fn close_operation(&self, id: &str) -> Result<(), Status> {
        let closed = self.operation(id)?;
        closed.cancel();
        let open = &mut self.operations.lock().open;
        open.retain(|operation| operation.id != closed.id);
        Ok(())
    }

    /// Completes when no call has used the session for its idle timeout.
    pub async fn expired(&self) {
        loop {
            let idle_since = {
                let usage = self.usage.lock();
                if usage.calls == 0 && !self.options.is_local {
                    usage.last_call
                } else {
                    Instant::now()
                }
            };
            let deadline = idle_since + self.options.idle_timeout;
            if deadline <= Instant::now() {
                return;
            }
            tokio::time::sleep_until(deadline).await;
        }
    }
}

impl Turn {
    /// Waits for the previous statement. To be called once.
    pub async fn come(&mut self) {
        (&mut self.previous).await.ok();
    }
}

impl InUse {
    pub fn new(session: Arc<Session>) -> Self {
        session.usage.lock().calls += 1;
        Self(session)
    }

    /// A reference that does not keep the session from expiring.
    pub fn handle(&self) -> Arc<Session> {
        Arc::clone(&self.0)
    }
}

impl Deref for InUse {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.0
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        let mut usage = self.0.usage.lock();
        usage.calls -= 1;
        usage.last_call = Instant::now();
    }
}
