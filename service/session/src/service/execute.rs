//! Executes one statement of a session, and publishes its outcome in its operation.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tonic::Status;
use weir_common::problem::{ErrorCode, Problem};
use weir_expr::Zone;
use weir_proto::v1::execute_statement_request::Local as LocalRequest;
use weir_proto::v1::sql_operation::State;
use weir_proto::v1::{self, SqlStatementKind};
use weir_sql::PlannedQuery;

use super::caller::Caller;
use super::error::StatementError;
use super::final_rows::FinalRows;
use super::memory::Charge;
use super::operation::Operation;
use super::planner::{Planner, Planning};
use super::prepare::prepare;
use super::rows::Layout;
use super::script;
use super::session::{Session, Turn};
use crate::executor::Outcome;
use crate::preview::Preview;
use crate::projection::Projection;
use crate::running::{Event, JobWatch, Rows, RunningQuery};
use crate::{SubmittedJob, jobs};

/// Begins the request ID of a query's job. Such a job is useless once its leader is gone.
pub const QUERY_REQUEST_PREFIX: &str = "weir-sql-session-query:";

type Result<T = ()> = std::result::Result<T, StatementError>;

pub struct Execution {
    pub session: Arc<Session>,
    pub planner: Arc<Planner>,
    pub caller: Caller,
    pub operation: Arc<Operation>,
}

/// A job whose rows the client fetches.
struct Query {
    graph: v1::JobGraph,
    row_limit: Option<u64>,
    status: v1::SqlOperation,
    /// One for each sink.
    layouts: Vec<Layout>,
}

/// How the rows of a query reach the client. By default as they arrive, until the job ends.
#[derive(Default)]
struct Delivery {
    /// Holds back an updating result until the end.
    table: Option<FinalRows>,
    timeout: Option<Duration>,
    /// Part of the result would be mistaken for all of it.
    must_finish: bool,
}

impl Execution {
    /// `_charge` accounts for the request.
    pub async fn run(self, request: v1::ExecuteStatementRequest, mut turn: Turn, _charge: Charge) {
        // Even a cancelled statement waits, because its successor must not overtake its predecessor.
        turn.come().await;
        let outcome = self.execute(request, turn).await;
        self.operation.end(outcome);
    }

    async fn execute(&self, mut request: v1::ExecuteStatementRequest, turn: Turn) -> Result {
        if let Some(LocalRequest::Run(run)) = &request.local {
            return self.run_planned(run, turn).await;
        }
        let (session, operation) = (Arc::clone(&self.session), Arc::clone(&self.operation));
        let (is_preview, is_script) = (request.preview, request.local.is_some());
        // The thread keeps the turn, because it outlives a cancelled operation.
        let plan = move |planning: &mut Planning| {
            let mut status = v1::SqlOperation::default();
            let planned = match request.local.take() {
                Some(local) => script::prepare(planning, &session, &operation, local, &mut status),
                None => prepare(planning, &session, &request),
            };
            (planned, status, turn)
        };
        let planned = self.planner.run(self.caller.clone(), plan);
        let (planned, mut status, turn) = self.unless_stopped(planned).await??;
        let mut planned = planned?;
        let (zone, waits) = (planned.zone, planned.waits_for_job);
        status.set_state(State::Finished);
        status.bounded = true;
        status.warnings = std::mem::take(&mut planned.warnings);
        if is_preview && let Some(preview) = planned.preview(self.planner.connectors)? {
            let query = Query::of_preview(preview, zone, status)?;
            return self.query(query, Delivery::default(), turn).await;
        }
        let is_insert = planned.is_insert();
        let start = planned.start(&self.caller.cluster);
        // An interrupted submission would cancel the job, which must survive its session.
        let outcome = if is_insert {
            start.await
        } else {
            self.unless_stopped(start).await?
        };
        match outcome? {
            Outcome::Done(message) => {
                status.set_kind(SqlStatementKind::Command);
                status.message = message;
                self.operation.start(status, Vec::new(), None);
                Ok(())
            }
            Outcome::Table(table) => {
                let (layout, rows) = Layout::of_table(&table.columns, table.boolean, &table.rows)?;
                status.set_kind(SqlStatementKind::Information);
                status.columns = layout.columns();
                self.operation.start(status, vec![layout], Some(rows));
                Ok(())
            }
            Outcome::Insert(job) if is_script => {
                // The client orders its scripts, and its other threads need not wait for the job.
                drop(turn);
                let waits = waits.unwrap_or(job.graph.finishes());
                self.insert(job, status, waits).await
            }
            Outcome::Insert(job) => self.insert(job, status, waits == Some(true)).await,
            Outcome::Query(planned) if is_script => {
                status.warnings.extend_from_slice(&planned.graph.warnings);
                let query = Query::new(planned.clone(), zone, status)?;
                self.operation.query.get_or_init(|| (planned, zone));
                self.operation.start(query.status, query.layouts, None);
                Ok(())
            }
            Outcome::Query(planned) => {
                let query = Query::new(planned, zone, status)?;
                self.query(query, Delivery::default(), turn).await
            }
        }
    }

    async fn run_planned(&self, run: &v1::SqlQueryRun, turn: Turn) -> Result {
        let id = &run.operation_id;
        let planned = self.session.operation(id)?.query.get().cloned();
        let missing = || Status::invalid_argument("the operation has not planned a query");
        let (planned, zone) = planned.ok_or_else(missing)?;
        let folds = run.final_rows && planned.changelog && run.limit != Some(0);
        let table = folds.then(|| FinalRows::new(&planned, run.limit));
        let mut query = Query::new(planned, zone, v1::SqlOperation::default())?;
        if !folds {
            query.row_limit = query.row_limit.into_iter().chain(run.limit).min();
        }
        if run.final_rows {
            self.operation.use_bulk_pages();
        }
        let delivery = Delivery {
            table: table.transpose()?,
            timeout: run.timeout_ms.map(Duration::from_millis),
            must_finish: run.final_rows && query.status.bounded,
        };
        self.query(query, delivery, turn).await
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let done = self.operation.stopped.run_until_cancelled(work).await;
        done.ok_or(StatementError::Cancelled)
    }

    async fn insert(&self, job: SubmittedJob, mut status: v1::SqlOperation, waits: bool) -> Result {
        let cluster = &self.caller.cluster;
        status.set_kind(SqlStatementKind::Insert);
        status.set_state(if waits {
            State::Running
        } else {
            State::Finished
        });
        status.bounded = job.graph.finishes();
        status.job_id.clone_from(&job.id);
        status.warnings.extend_from_slice(&job.warnings);
        self.operation.start(status, Vec::new(), None);
        if waits {
            let ended = JobWatch::new(cluster, &job.id)
                .until_end(|status| self.operation.set_waiting(&status.waiting));
            if let Ok(summary) = self.unless_stopped(ended).await {
                return jobs::failure(&summary?).map_or(Ok(()), |failure| Err(failure.into()));
            }
        }
        // Only a client's cancellation has set this state by now. The job survives its session,
        // unless a local one was waiting for it.
        let local = self.caller.local.as_ref();
        if self.operation.status().state() == State::Canceled || (waits && local.is_some()) {
            cluster.abandon(&job.id).await;
        } else if let Some(local) = local.filter(|_| cluster.is_embedded()) {
            local.remains.lock().jobs.push(job);
        }
        if waits {
            return Err(StatementError::Cancelled);
        }
        Ok(())
    }

    /// Returns when the job has ended. The next statement may run once it is submitted.
    async fn query(&self, query: Query, delivery: Delivery, turn: Turn) -> Result {
        let (cluster, mut status) = (&self.caller.cluster, query.status);
        status.set_state(State::Running);
        // A local session outlives the leader.
        let prefix = match self.caller.local {
            Some(_) => "",
            None => QUERY_REQUEST_PREFIX,
        };
        let start = RunningQuery::start(cluster, query.graph, query.row_limit, prefix);
        let Some(mut running) = start.await? else {
            self.operation.start(status, query.layouts, None);
            return Ok(());
        };
        status.job_id.clone_from(&running.job.id);
        status.warnings.append(&mut running.job.warnings);
        self.operation.start(status, query.layouts, None);
        drop(turn);
        let follow = self.follow(&mut running, delivery);
        let followed = self.unless_stopped(follow).await;
        running.close().await;
        followed.flatten()
    }

    async fn follow(&self, running: &mut RunningQuery, delivery: Delivery) -> Result {
        let Delivery {
            mut table,
            timeout,
            must_finish,
        } = delivery;
        let mut deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        while !table.as_ref().is_some_and(FinalRows::is_complete) {
            let event = tokio::select! {
                biased;
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    if must_finish {
                        return Err(timed_out(timeout.unwrap_or_default()).into());
                    }
                    break;
                }
                event = running.next_when(self.operation.room()) => event?,
            };
            match (event, &mut table) {
                (None, _) => break,
                (Some(Event::Rows(rows)), None) => self.operation.push(rows),
                (Some(Event::Rows(rows)), Some(table)) => {
                    rows.batches
                        .iter()
                        .try_for_each(|batch| table.apply(batch))?;
                }
                (Some(Event::Status(status)), _) => {
                    self.operation.set_waiting(&status.waiting);
                    deadline =
                        deadline.filter(|_| !status.job.as_ref().is_some_and(jobs::has_ended));
                }
            }
        }
        if let Some(table) = table {
            let finished = tokio::task::spawn_blocking(|| table.finish()).await;
            let batches = finished.map_err(|error| Status::internal(error.to_string()))??;
            self.operation.push(Rows { sink: 0, batches });
        }
        Ok(())
    }
}

fn timed_out(waited: Duration) -> Problem {
    let message = format!("the query did not finish within {waited:?} and was cancelled");
    Problem::new(ErrorCode::Timeout, message)
}

impl Query {
    fn new(query: PlannedQuery, zone: Zone, status: v1::SqlOperation) -> Result<Self> {
        let columns = query.visible_fields().len();
        let mut layout = Layout::new(query.visible_fields(), zone)?;
        if query.order.hidden_columns > 0 {
            let keys = query.order.keys.iter().copied();
            layout.order = Some(Projection::new(&query.schema, keys)?);
        }
        let visible = |column: usize| u32::try_from(column).ok().filter(|_| column < columns);
        let key: Option<Vec<_>> = query.upsert_key.iter().copied().map(visible).collect();
        let order = query.order.keys.iter().map_while(|(column, options)| {
            Some(v1::SqlSortKey {
                column: visible(*column)?,
                descending: options.descending,
                nulls_first: options.nulls_first,
            })
        });
        let status = v1::SqlOperation {
            kind: SqlStatementKind::Query.into(),
            columns: layout.columns(),
            upsert_key: key.unwrap_or_default(),
            updating: query.changelog,
            bounded: query.graph.bounded || query.row_limit.is_some(),
            order: order.collect(),
            ..status
        };
        Ok(Self {
            graph: query.graph,
            row_limit: query.row_limit,
            status,
            layouts: vec![layout],
        })
    }

    fn of_preview(preview: Preview, zone: Zone, mut status: v1::SqlOperation) -> Result<Self> {
        let mut layouts = Vec::new();
        for sink in preview.sinks {
            let layout = Layout::new(sink.schema.fields(), zone)?;
            status.sinks.push(v1::SqlSink {
                table: sink.table,
                columns: layout.columns(),
                upsert_key: sink.primary_key,
                updating: sink.updating,
            });
            layouts.push(layout);
        }
        status.set_kind(SqlStatementKind::Query);
        status.bounded = preview.graph.bounded;
        Ok(Self {
            graph: preview.graph,
            row_limit: None,
            status,
            layouts,
        })
    }
}
