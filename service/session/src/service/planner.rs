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
use weir_sql::{Session, SessionDefaults, SharedCatalog, Spanned};

use super::caller::Caller;
use super::error::StatementError;
use crate::catalog::CatalogCopy;
use crate::executor::{self, Planned};

const THREADS: usize = 4;

pub struct Planner {
    pub connectors: ConnectorRegistry,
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
    pub caller: Caller,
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
        caller: Caller,
        work: impl FnOnce(&mut Planning) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let failed = |error: &dyn std::fmt::Display| {
            Status::internal(format!("the planner failed: {error}"))
        };
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let permit = permit.map_err(|error| failed(&error))?;
        let guard = CancelOnDrop(Cancellation::default());
        let mut planning = Planning {
            caller,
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
            options: self.runtime.block_on(self.caller.cluster.job_defaults())?,
        };
        Session::new(defaults).map_err(|error| {
            Status::failed_precondition(format!("the cluster's job_defaults are invalid: {error}"))
        })
    }

    /// Applies the budget of this call and the user's access to files.
    pub fn restrict(&self, session: &mut Session) {
        let paths = match self.caller.principal.has_role(Role::Operator) {
            true => &self.planner.paths,
            false => &self.planner.no_paths,
        };
        session.restrict(self.cancellation.clone(), paths.clone());
    }

    pub fn read_catalog(&mut self) -> Result<SharedCatalog, StatementError> {
        let mut copy = self.catalog_copy();
        let catalog = self.runtime.block_on(copy.read(&self.caller.cluster));
        *self.cache().lock() = copy.known;
        Ok(catalog?)
    }

    /// Executes a statement up to running its job, and stores its changes in the shared catalog
    /// unless there is a `read_only_reason`.
    pub fn execute(
        &mut self,
        session: &mut Session,
        statement: &Spanned,
        read_only_reason: Option<&'static str>,
    ) -> Result<Planned, StatementError> {
        let mut copy = self.catalog_copy();
        copy.read_only_reason = read_only_reason;
        let plan = executor::plan(session, statement, &self.caller.cluster, Some(&mut copy));
        let planned = self.runtime.block_on(plan);
        *self.cache().lock() = copy.known;
        Ok(planned?)
    }

    /// Like [`Self::execute`], but neither the session nor the catalog gets the table of CREATE TABLE AS.
    pub fn preview(
        &self,
        session: &Session,
        statement: &Spanned,
    ) -> Result<Planned, StatementError> {
        let mut copy = CatalogCopy {
            read_only_reason: Some("the statement is only previewed"),
            has_reported_read_only: true,
            ..self.catalog_copy()
        };
        let mut session = session.clone();
        let plan = executor::plan(
            &mut session,
            statement,
            &self.caller.cluster,
            Some(&mut copy),
        );
        Ok(self.runtime.block_on(plan)?)
    }

    fn catalog_copy(&self) -> CatalogCopy {
        CatalogCopy {
            known: self.cache().lock().clone(),
            ..CatalogCopy::default()
        }
    }

    fn cache(&self) -> &Mutex<Option<SharedCatalog>> {
        match self.caller.is_operator() {
            true => &self.planner.catalog,
            false => &self.planner.redacted_catalog,
        }
    }
}
