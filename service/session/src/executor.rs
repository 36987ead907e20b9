//! Executes one statement in two steps: [`plan`] changes the session and the shared catalog, and [`Planned::start`]
//! does the rest on the cluster. A front end renders the [`Outcome`].

use weir_common::problem::{Action, Problem};
use weir_common::settings::{DML_SYNC, SAVEPOINT_DIRECTORY};
use weir_connectors_api::ConnectorRegistry;
use weir_expr::Zone;
use weir_sql::{JobStatement, PlannedQuery, Session, Spanned, SqlError, StatementResult};

use crate::catalog::CatalogCopy;
use crate::cluster::{Cluster, SubmittedJob};
use crate::jobs;
use crate::preview::{self, Preview};

/// Why a statement could not be planned.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Cluster(#[from] Problem),
}

impl From<PlanError> for Problem {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Sql(error) => error.into(),
            PlanError::Cluster(problem) => problem,
        }
    }
}

/// A statement that has taken effect in its session.
pub struct Planned {
    result: StatementResult,
    pub warnings: Vec<String>,
    /// For values of TIMESTAMP_LTZ.
    pub zone: Zone,
    /// 'table.dml-sync', if it is set.
    pub waits_for_job: Option<bool>,
    savepoint_directory: String,
}

/// What a statement has done.
pub enum Outcome {
    /// Such as "table 'orders' is created".
    Done(String),
    Table(Table),
    Insert(SubmittedJob),
    /// Its job starts with [`crate::running::RunningQuery::start`].
    Query(PlannedQuery),
}

/// The result of SHOW and similar statements.
pub struct Table {
    pub columns: Vec<String>,
    /// The only column that is not STRING.
    pub boolean: Option<usize>,
    pub rows: Vec<Vec<Option<String>>>,
}

/// Without a `catalog`, definitions stay in the session. The session is unchanged if this is cancelled.
pub async fn plan(
    session: &mut Session,
    statement: &Spanned,
    cluster: &Cluster,
    catalog: Option<&mut CatalogCopy>,
) -> Result<Planned, PlanError> {
    let result = match catalog.filter(|_| statement.statement.uses_catalog()) {
        Some(catalog) => catalog.execute(cluster, session, statement).await?,
        None => session.execute(statement)?,
    };
    Ok(Planned::new(session, result))
}

impl Planned {
    pub(crate) fn new(session: &mut Session, result: StatementResult) -> Self {
        let warnings = session.take_warnings();
        let options = session.options();
        let zone = options.time_zone().and_then(Zone::parse);
        let savepoint_directory = options.get(SAVEPOINT_DIRECTORY.key).unwrap_or_default();
        Self {
            result,
            warnings,
            zone: zone.unwrap_or(Zone::Utc),
            waits_for_job: options.value(&DML_SYNC),
            savepoint_directory: savepoint_directory.to_owned(),
        }
    }

    pub(crate) fn is_insert(&self) -> bool {
        matches!(self.result, StatementResult::Job(_))
    }

    /// The job that STOP JOB names.
    pub fn stopped_job(&self) -> Option<&str> {
        match &self.result {
            StatementResult::Jobs(JobStatement::Stop { id, .. }) => Some(id),
            _ => None,
        }
    }

    /// Submits the job of an INSERT, or executes a statement about jobs.
    pub async fn start(self, cluster: &Cluster) -> Result<Outcome, Problem> {
        Ok(match self.result {
            StatementResult::Ok(message) => Outcome::Done(message),
            StatementResult::Rows {
                columns,
                boolean,
                rows,
            } => Outcome::Table(Table {
                columns,
                boolean,
                rows,
            }),
            StatementResult::Job(job) => {
                let mut result = cluster.submit_graph(job.graph, "").await;
                for graph in job.earlier_graphs {
                    if matches!(&result, Err(refusal) if refusal.offers(Action::PlanUpdates)) {
                        result = cluster.submit_graph(graph, "").await;
                    }
                }
                Outcome::Insert(result?)
            }
            StatementResult::Query(query) => Outcome::Query(query),
            StatementResult::Jobs(statement) => {
                Outcome::Table(about_jobs(cluster, statement, self.savepoint_directory).await?)
            }
        })
    }

    /// Removes the side effects of the statement's job. For an INSERT, returns the job to run in place of
    /// [`Self::start`].
    pub fn preview(&mut self, connectors: ConnectorRegistry) -> Result<Option<Preview>, Problem> {
        match &mut self.result {
            StatementResult::Job(job) => {
                preview::check_sources(&job.graph)?;
                return Preview::of(job.graph.clone(), connectors).map(Some);
            }
            StatementResult::Query(query) => {
                preview::check_sources(&query.graph)?;
                preview::isolate(&mut query.graph, connectors);
            }
            _ => {}
        }
        Ok(None)
    }
}

async fn about_jobs(
    cluster: &Cluster,
    statement: JobStatement,
    savepoint_directory: String,
) -> Result<Table, Problem> {
    let listing = |listed: Vec<_>| (jobs::COLUMNS, listed.into_iter().map(jobs::row).collect());
    let (columns, rows): (&[&str], _) = match statement {
        JobStatement::Show => listing(cluster.list_jobs().await?),
        JobStatement::Describe(wanted) => {
            let id = cluster.resolve(&wanted).await?;
            listing(Vec::from_iter(cluster.get_job(&id).await?.job))
        }
        JobStatement::Stop {
            id,
            savepoint,
            drain,
        } => {
            let id = cluster.resolve(&id).await?;
            if savepoint {
                let path = cluster.stop(id, savepoint_directory, drain).await?;
                (&["savepoint path"], vec![vec![Some(path)]])
            } else {
                cluster.cancel(&id).await?;
                (&["result"], vec![vec![Some("OK".to_owned())]])
            }
        }
    };
    Ok(Table {
        columns: columns.iter().map(|name| (*name).to_owned()).collect(),
        boolean: None,
        rows,
    })
}
