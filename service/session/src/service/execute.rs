//! Executes one statement of a session, and publishes its outcome in its operation.

use std::sync::Arc;

use weir_expr::Zone;
use weir_proto::v1::sql_operation::State;
use weir_proto::v1::{self, SqlStatementKind};
use weir_sql::PlannedQuery;

use super::caller::Caller;
use super::error::StatementError;
use super::memory::Charge;
use super::operation::Operation;
use super::planner::{Planner, Planning};
use super::prepare::prepare;
use super::rows::Layout;
use super::session::{Session, Turn};
use crate::executor::Outcome;
use crate::preview::Preview;
use crate::running::{Event, JobWatch, RunningQuery};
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

impl Execution {
    /// `_charge` accounts for the request.
    pub async fn run(self, request: v1::ExecuteStatementRequest, mut turn: Turn, _charge: Charge) {
        // Even a cancelled statement waits, because its successor must not overtake its predecessor.
        turn.come().await;
        let outcome = self.execute(request, turn).await;
        self.operation.end(outcome);
    }

    async fn execute(&self, request: v1::ExecuteStatementRequest, turn: Turn) -> Result {
        let (session, is_preview) = (Arc::clone(&self.session), request.preview);
        // The thread keeps the turn, because it outlives a cancelled operation.
        let plan = move |planning: &mut Planning| (prepare(planning, &session, &request), turn);
        let planned = self.planner.run(self.caller.clone(), plan);
        let (planned, turn) = self.unless_stopped(planned).await??;
        let mut planned = planned?;
        let (zone, waits) = (planned.zone, planned.waits_for_job == Some(true));
        let mut status = v1::SqlOperation {
            state: State::Finished.into(),
            bounded: true,
            warnings: std::mem::take(&mut planned.warnings),
            ..v1::SqlOperation::default()
        };
        if is_preview && let Some(preview) = planned.preview(self.planner.connectors)? {
            return self
                .query(Query::of_preview(preview, zone, status)?, turn)
                .await;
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
            Outcome::Insert(job) => self.insert(job, status, waits).await,
            Outcome::Query(query) => self.query(Query::new(query, zone, status)?, turn).await,
        }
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
        status.warnings.extend(job.warnings);
        self.operation.start(status, Vec::new(), None);
        if waits {
            let ended = JobWatch::new(cluster, &job.id)
                .until_end(|status| self.operation.set_waiting(&status.waiting));
            if let Ok(summary) = self.unless_stopped(ended).await {
                return jobs::failure(&summary?).map_or(Ok(()), |failure| Err(failure.into()));
            }
        }
        // Only a client's cancellation has set this state by now. The job survives its session.
        if self.operation.status().state() == State::Canceled {
            cluster.abandon(&job.id).await;
        }
        if waits {
            return Err(StatementError::Cancelled);
        }
        Ok(())
    }

    /// Returns when the job has ended. The next statement may run once it is submitted.
    async fn query(&self, query: Query, turn: Turn) -> Result {
        let (cluster, mut status) = (&self.caller.cluster, query.status);
        status.set_kind(SqlStatementKind::Query);
        status.set_state(State::Running);
        let start =
            RunningQuery::start(cluster, query.graph, query.row_limit, QUERY_REQUEST_PREFIX);
        let Some(mut running) = start.await? else {
            self.operation.start(status, query.layouts, None);
            return Ok(());
        };
        status.job_id.clone_from(&running.job.id);
        status.warnings.append(&mut running.job.warnings);
        self.operation.start(status, query.layouts, None);
        drop(turn);
        let followed = self.unless_stopped(self.follow(&mut running)).await;
        self.operation.end(followed.flatten());
        running.close().await;
        Ok(())
    }

    async fn follow(&self, running: &mut RunningQuery) -> Result {
        while let Some(event) = running.next_when(self.operation.room()).await? {
            match event {
                Event::Rows(rows) => self.operation.push(rows),
                Event::Status(status) => self.operation.set_waiting(&status.waiting),
            }
        }
        Ok(())
    }
}

impl Query {
    fn new(query: PlannedQuery, zone: Zone, status: v1::SqlOperation) -> Result<Self> {
        let columns = query.visible_fields().len();
        let layout = Layout::new(query.visible_fields(), zone)?;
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
        status.bounded = preview.graph.bounded;
        Ok(Self {
            graph: preview.graph,
            row_limit: None,
            status,
            layouts,
        })
    }
}
