//! Executes one statement of a session.

use std::sync::Arc;

use weir_proto::v1::sql_operation::State;
use weir_proto::v1::{self, SqlStatementKind};
use weir_sql::{JobStatement, StatementResult};

use super::cluster::Cluster;
use super::error::StatementError;
use super::memory::Charge;
use super::operation::Operation;
use super::planner::{Planner, Planning};
use super::prepare::{Prepared, prepare};
use super::query::Query;
use super::rows::Layout;
use super::session::{Session, Turn};
use crate::jobs;

type Outcome<T = ()> = Result<T, StatementError>;
type Table = (&'static [&'static str], Vec<Vec<Option<String>>>);

pub struct Execution {
    pub session: Arc<Session>,
    pub planner: Arc<Planner>,
    pub cluster: Cluster,
    pub operation: Arc<Operation>,
}

impl Execution {
    /// `_charge` accounts for the request.
    pub async fn run(self, request: v1::ExecuteStatementRequest, mut turn: Turn, _charge: Charge) {
        // Even a cancelled statement waits, because its successor must not overtake its predecessor.
        turn.come().await;
        let outcome = self.execute(request, turn).await;
        self.operation.end(outcome);
    }

    async fn execute(&self, request: v1::ExecuteStatementRequest, turn: Turn) -> Outcome {
        let session = Arc::clone(&self.session);
        // The thread keeps the turn, because it outlives a cancelled operation.
        let plan = move |planning: &mut Planning| (prepare(planning, &session, &request), turn);
        let planned = self.planner.run(self.cluster.clone(), plan);
        let (prepared, turn) = self.unless_stopped(planned).await??;
        let Prepared {
            result,
            warnings,
            zone,
            waits_for_job,
            savepoint_directory,
        } = prepared?;
        let mut status = v1::SqlOperation {
            state: State::Finished.into(),
            kind: SqlStatementKind::Information.into(),
            bounded: true,
            warnings,
            ..v1::SqlOperation::default()
        };
        let (layout, rows) = match result {
            StatementResult::Ok(message) => {
                status.set_kind(SqlStatementKind::Command);
                status.message = message;
                self.operation.start(status, Layout::default(), None);
                return Ok(());
            }
            StatementResult::Job(job) => {
                return self.insert(job.graph, status, waits_for_job).await;
            }
            StatementResult::Query(planned) => {
                let query = Query::new(&self.cluster, &self.operation, &planned);
                return query.run(planned, zone, status, turn).await;
            }
            StatementResult::Rows {
                columns,
                boolean,
                rows,
            } => Layout::of_table(&columns, boolean, &rows)?,
            StatementResult::Jobs(statement) => {
                let table = self.about_jobs(statement, savepoint_directory);
                let (columns, rows) = self.unless_stopped(table).await??;
                Layout::of_table(columns, None, &rows)?
            }
        };
        self.operation.start(status, layout, Some(rows));
        Ok(())
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Outcome<T> {
        let done = self.operation.stopped.run_until_cancelled(work).await;
        done.ok_or(StatementError::Cancelled)
    }

    async fn insert(
        &self,
        graph: v1::JobGraph,
        mut status: v1::SqlOperation,
        waits: bool,
    ) -> Outcome {
        status.set_kind(SqlStatementKind::Insert);
        status.set_state(if waits {
            State::Running
        } else {
            State::Finished
        });
        status.bounded = graph.bounded;
        // Not interrupted: an abandoned submission could leave a job that nobody knows of.
        let (job, warnings) = self.cluster.submit(graph, "").await?;
        status.job_id.clone_from(&job);
        status.warnings.extend(warnings);
        self.operation.start(status, Layout::default(), None);
        if waits {
            let ended = self
                .cluster
                .wait_for_end(&job, |reason| self.operation.set_waiting(reason));
            if let Ok(summary) = self.unless_stopped(ended).await {
                return jobs::failure(&summary?).map_or(Ok(()), |it| Err(StatementError::Job(it)));
            }
        }
        // Only a client's cancellation has set this state by now. The job survives its session.
        if self.operation.status().state() == State::Canceled {
            self.cluster.abandon(&job).await;
        }
        match waits {
            true => Err(StatementError::Cancelled),
            false => Ok(()),
        }
    }

    async fn about_jobs(
        &self,
        statement: JobStatement,
        savepoint_directory: String,
    ) -> Outcome<Table> {
        let cluster = &self.cluster;
        let listed = match statement {
            JobStatement::Show => cluster.list_jobs().await?,
            JobStatement::Describe(wanted) => {
                let id = cluster.resolve(&wanted).await?;
                cluster.get_job(&id).await?.job.into_iter().collect()
            }
            JobStatement::Stop {
                id,
                savepoint: true,
            } => {
                let id = cluster.resolve(&id).await?;
                let path = cluster.stop(id, savepoint_directory).await?;
                return Ok((&["savepoint path"], vec![vec![Some(path)]]));
            }
            JobStatement::Stop {
                id,
                savepoint: false,
            } => {
                cluster.cancel(&cluster.resolve(&id).await?).await?;
                return Ok((&["result"], vec![vec![Some("OK".to_owned())]]));
            }
        };
        Ok((jobs::COLUMNS, listed.into_iter().map(jobs::row).collect()))
    }
}
