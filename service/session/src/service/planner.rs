//! Runs the planner for a few calls at a time, off the runtime and on a large stack.
//!
//! Copying and dropping syntax trees recurses too, so they exist only within [`Planner::run`].

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tonic::Status;
use weir_access::Role;
use weir_common::config::Config;
use weir_common::local_paths::LocalPaths;
use weir_connectors_api::ConnectorRegistry;
use weir_sql::budget::Cancellation;
use weir_sql::{Session, SessionDefaults, SharedCatalog, Spanned, StatementResult};

use super::cluster::Cluster;
use super::error::StatementError;
use crate::catalog::CatalogCopy;

const THREADS: usize = 4;

pub struct Planner {
    connectors: ConnectorRegistry,
    threads: Arc<Semaphore>,
    paths: LocalPaths,
    /// For viewers, who cannot make a job read a file either.
    no_paths: LocalPaths,
    /// The latest shared catalog, which all sessions refer to.
    catalog: Mutex<Option<SharedCatalog>>,
    /// The same with its secrets masked.
    redacted_catalog: Mutex<Option<SharedCatalog>>,
}

/// What work on a planner thread can use. Its methods block.
pub struct Planning {
    pub cluster: Cluster,
    planner: Arc<Planner>,
    runtime: Handle,
    cancellation: Cancellation,
}

struct CancelOnDrop(Cancellation);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Planner {
    pub fn new(config: &Config, connectors: ConnectorRegistry) -> Self {
        let mut closed = config.clone();
        closed.local_paths.allowed = Some(Vec::new());
        Self {
            connectors,
            threads: Arc::new(Semaphore::new(THREADS)),
            paths: LocalPaths::new(config),
            no_paths: LocalPaths::new(&closed),
            catalog: Mutex::default(),
            redacted_catalog: Mutex::default(),
        }
    }

    /// Dropping the future cancels the planning.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        cluster: Cluster,
        work: impl FnOnce(&mut Planning) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let failed = |error: &dyn std::fmt::Display| {
            Status::internal(format!("the planner failed: {error}"))
        };
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let permit = permit.map_err(|error| failed(&error))?;
        let guard = CancelOnDrop(Cancellation::default());
        let mut planning = Planning {
            cluster,
            planner: Arc::clone(self),
            runtime: Handle::current(),
            cancellation: guard.0.clone(),
        };
        let thread = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            weir_sql::with_large_stack(move || work(&mut planning))
        });
        let joined = thread.await.map_err(|error| failed(&error))?;
        joined.map_err(|error| failed(&error))
    }
}

impl Planning {
    /// An empty session with the cluster's job defaults.
    pub fn new_session(&self) -> Result<Session, Status> {
        let defaults = SessionDefaults {
            connectors: self.planner.connectors,
            default_parallelism: 0,
            options: self.runtime.block_on(self.cluster.job_defaults())?,
        };
        Session::new(defaults).map_err(|error| {
            Status::failed_precondition(format!("the cluster's job_defaults are invalid: {error}"))
        })
    }

    /// Applies the budget of this call and the user's access to files.
    pub fn restrict(&self, session: &mut Session) {
        let paths = match self.cluster.principal.has_role(Role::Operator) {
            true => &self.planner.paths,
            false => &self.planner.no_paths,
        };
        session.restrict(self.cancellation.clone(), paths.clone());
    }

    pub fn read_catalog(&mut self) -> Result<SharedCatalog, StatementError> {
        let mut copy = self.catalog_copy();
        let catalog = self.runtime.block_on(copy.read(&mut self.cluster));
        *self.cache().lock() = copy.known;
        catalog
    }

    /// Executes a statement up to running its job, and stores its changes in the shared catalog
    /// unless there is a `read_only_reason`.
    pub fn execute(
        &mut self,
        session: &mut Session,
        statement: &Spanned,
        read_only_reason: Option<&'static str>,
    ) -> Result<StatementResult, StatementError> {
        if !statement.statement.uses_catalog() {
            return Ok(session.execute(statement)?);
        }
        let mut copy = self.catalog_copy();
        copy.read_only_reason = read_only_reason;
        let result = self
            .runtime
            .block_on(copy.execute(&mut self.cluster, session, statement));
        *self.cache().lock() = copy.known;
        result
    }

    fn catalog_copy(&self) -> CatalogCopy {
        CatalogCopy {
            known: self.cache().lock().clone(),
            ..CatalogCopy::default()
        }
    }

    fn cache(&self) -> &Mutex<Option<SharedCatalog>> {
        match self.cluster.is_operator() {
            true => &self.planner.catalog,
            false => &self.planner.redacted_catalog,
        }
    }
}
