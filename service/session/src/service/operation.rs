//! What the execution of a statement and its client share: the status and the unfetched rows.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use weir_dataflow::Batch;
use weir_expr::Zone;
use weir_proto::v1::sql_operation::State;
use weir_proto::v1::{self, SqlValueFormat};
use weir_sql::PlannedQuery;

use super::error::StatementError;
use super::local::Statements;
use super::memory::{Charge, Memory};
use super::pages::{Pages, WrongToken};
use super::rows::Layout;
use crate::running::Rows;

const PAGE_ROWS_DEFAULT: u32 = 1000;
const PAGE_ROWS_MAX: u32 = 10_000;

pub struct Operation {
    pub id: String,
    request_id: String,
    /// Cancelled by the client, or when the session ends.
    pub stopped: CancellationToken,
    /// In a script: the statements that follow, and the query that is planned.
    pub rest: Mutex<Statements>,
    pub query: OnceLock<(PlannedQuery, Zone)>,
    shared: watch::Sender<Shared>,
}

struct Shared {
    status: v1::SqlOperation,
    layouts: Arc<[Layout]>,
    pages: Pages,
    charge: Charge,
}

/// A response whose rows are still to be encoded.
pub struct Page {
    response: v1::FetchResultsResponse,
    layouts: Arc<[Layout]>,
    batches: Vec<(u32, Batch)>,
}

impl From<WrongToken> for Status {
    fn from(error: WrongToken) -> Self {
        Self::out_of_range(error.to_string())
    }
}

impl Operation {
    pub fn new(request_id: &str, stopped: CancellationToken, memory: &Memory) -> Self {
        let id = uuid::Uuid::new_v4().to_string();
        let shared = Shared {
            status: v1::SqlOperation {
                operation_id: id.clone(),
                state: State::Pending.into(),
                ..v1::SqlOperation::default()
            },
            layouts: Arc::new([]),
            pages: Pages::default(),
            charge: memory.charge(0),
        };
        Self {
            id,
            request_id: request_id.to_owned(),
            stopped,
            rest: Mutex::default(),
            query: OnceLock::new(),
            shared: watch::Sender::new(shared),
        }
    }

    pub fn has_request(&self, id: &str) -> bool {
        !id.is_empty() && self.request_id == id
    }

    pub fn status(&self) -> v1::SqlOperation {
        self.shared.borrow().status.clone()
    }

    /// It has ended, and no rows remain to be fetched.
    pub fn is_exhausted(&self) -> bool {
        self.shared.borrow().is_exhausted()
    }

    /// Publishes the outcome of planning, with the rows that are known already.
    pub fn start(&self, status: v1::SqlOperation, layouts: Vec<Layout>, rows: Option<Batch>) {
        self.while_active(|shared| {
            shared.status = v1::SqlOperation {
                operation_id: self.id.clone(),
                ..status
            };
            shared.layouts = layouts.into();
            rows.into_iter()
                .for_each(|batch| shared.pages.push(0, batch));
        });
    }

    pub fn set_waiting(&self, reason: &str) {
        if self.shared.borrow().status.waiting != reason {
            self.while_active(|shared| reason.clone_into(&mut shared.status.waiting));
        }
    }

    pub fn push(&self, rows: Rows) {
        self.while_active(|shared| {
            for batch in rows.batches {
                shared.pages.push(rows.sink, batch);
            }
        });
    }

    pub fn use_bulk_pages(&self) {
        self.while_active(|shared| shared.pages.is_bulk = true);
    }

    /// Waits until the client has made room for more rows.
    pub async fn room(&self) {
        self.until(|shared| shared.pages.has_room()).await;
    }

    /// Only the first outcome counts.
    pub fn end(&self, outcome: Result<(), StatementError>) {
        self.while_active(|shared| {
            let state = match outcome {
                Ok(()) => State::Finished,
                Err(StatementError::Cancelled) => {
                    shared.pages.discard_waiting();
                    State::Canceled
                }
                Err(error) => {
                    shared.status.error = Some(error.into_proto());
                    State::Failed
                }
            };
            shared.status.set_state(state);
            shared.status.waiting.clear();
        });
    }

    pub fn cancel(&self) {
        self.end(Err(StatementError::Cancelled));
        self.stopped.cancel();
    }

    pub async fn wait_while_pending(&self, wait: Duration) {
        timeout(wait, self.until(|shared| !shared.is_pending()))
            .await
            .ok();
    }

    pub async fn fetch(
        &self,
        request: &v1::FetchResultsRequest,
        wait: Duration,
    ) -> Result<Page, Status> {
        let token = request.token;
        let is_repeated = self.change(|shared| shared.pages.seek(token))?;
        let seen = self.status();
        let is_ready = |shared: &Shared| match token {
            0 => !shared.is_pending(),
            _ => shared.pages.has_waiting() || shared.has_ended() || shared.status != seen,
        };
        if !is_repeated {
            timeout(wait, self.until(is_ready)).await.ok();
        }
        let rows = match request.max_rows {
            _ if request.format() == SqlValueFormat::Arrow => u32::MAX,
            0 => PAGE_ROWS_DEFAULT,
            rows => rows.min(PAGE_ROWS_MAX),
        };
        self.change(|shared| shared.page(token, rows as usize))
    }

    async fn until(&self, condition: impl FnMut(&Shared) -> bool) {
        // The sender is `self`, so the channel cannot close.
        drop(self.shared.subscribe().wait_for(condition).await);
    }

    fn while_active(&self, change: impl FnOnce(&mut Shared)) {
        self.shared.send_modify(|shared| {
            if !shared.has_ended() {
                change(shared);
                shared.account();
            }
        });
    }

    fn change<T, E: Into<Status>>(
        &self,
        change: impl FnOnce(&mut Shared) -> Result<T, E>,
    ) -> Result<T, Status> {
        let mut result = Err(Status::internal("the operation was not updated"));
        self.shared.send_modify(|shared| {
            result = change(shared).map_err(Into::into);
            shared.account();
        });
        result
    }
}

impl Shared {
    fn is_pending(&self) -> bool {
        self.status.state() == State::Pending
    }

    fn has_ended(&self) -> bool {
        !matches!(self.status.state(), State::Pending | State::Running)
    }

    fn is_exhausted(&self) -> bool {
        self.has_ended() && !self.pages.has_waiting()
    }

    fn account(&mut self) {
        self.charge.set(self.pages.bytes());
    }

    fn page(&mut self, token: u64, rows: usize) -> Result<Page, WrongToken> {
        // Another call may have moved on during the wait.
        self.pages.seek(token)?;
        let (batches, next_token) = match self.is_pending() {
            true => (Vec::new(), token),
            false => (self.pages.current(rows), token + 1),
        };
        Ok(Page {
            response: v1::FetchResultsResponse {
                operation: Some(self.status.clone()),
                next_token,
                end: self.is_exhausted(),
                ..v1::FetchResultsResponse::default()
            },
            layouts: Arc::clone(&self.layouts),
            batches,
        })
    }
}

impl Page {
    pub fn encode(mut self, format: SqlValueFormat) -> Result<v1::FetchResultsResponse, Status> {
        if format == SqlValueFormat::Arrow {
            return self.encode_arrow();
        }
        for (sink, batch) in &self.batches {
            let layout = self.layouts.get(*sink as usize);
            let layout = layout.ok_or_else(|| Status::internal("the rows have an unknown sink"))?;
            self.response
                .rows
                .extend(layout.encode(*sink, batch, format)?);
        }
        Ok(self.response)
    }

    fn encode_arrow(mut self) -> Result<v1::FetchResultsResponse, Status> {
        match &*self.layouts {
            [] => {}
            [layout] => {
                let batches = self.batches.iter().map(|(_, batch)| batch);
                let encoded = layout.encode_arrow(batches);
                (self.response.arrow, self.response.row_kinds) = encoded.map_err(|error| {
                    Status::internal(format!("cannot encode the result: {error}"))
                })?;
            }
            _ => {
                let message = "a preview with several sinks has no Arrow format; use JSON or text";
                return Err(Status::invalid_argument(message));
            }
        }
        Ok(self.response)
    }
}
