//! `SqlService`.

mod caller;
mod check;
mod error;
mod execute;
mod final_rows;
mod java;
mod local;
mod memory;
mod operation;
mod pages;
mod planner;
mod prepare;
mod rows;
pub mod sample;
mod script;
mod session;
mod sessions;
pub mod state_tables;
mod types;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status};
use weir_access::{Identity, LocalApi, Principal, Role};
use weir_common::config::Config;
use weir_common::limits::SQL_SCRIPT_BYTES;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1;
use weir_proto::v1::sql_service_server::SqlService;

use crate::Cluster;
use caller::Caller;
pub use execute::QUERY_REQUEST_PREFIX;
pub use java::{JavaProvider, Offline};
use local::Local;
pub use local::Remains;
use memory::Memory;
use planner::{Planner, Planning};
use session::{InUse, Options};
use sessions::Sessions;
pub use types::statement_kind;

const WAIT_MAX: Duration = Duration::from_secs(20);
/// How long a local session may take to cancel its jobs.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

type Answer<T> = Result<Response<T>, Status>;
type Leadership = dyn Fn() -> Result<CancellationToken, Status> + Send + Sync;

/// The SQL sessions of one job manager, or of a user's own process.
pub struct SqlApi {
    api: LocalApi,
    leadership: Box<Leadership>,
    sessions: Sessions,
    planner: Arc<Planner>,
    memory: Memory,
    executions: TaskTracker,
    /// The only caller of a user's own process.
    owner: Option<Caller>,
}

impl SqlApi {
    /// `leadership` fails on a follower. On the leader, it returns a token that is cancelled when
    /// the leadership ends.
    pub fn new(
        api: LocalApi,
        config: &Config,
        connectors: ConnectorRegistry,
        java: Arc<dyn JavaProvider>,
        leadership: impl Fn() -> Result<CancellationToken, Status> + Send + Sync + 'static,
    ) -> Self {
        Self {
            api,
            leadership: Box::new(leadership),
            sessions: Sessions::default(),
            planner: Arc::new(Planner::new(config, connectors, java)),
            memory: Memory::default(),
            executions: TaskTracker::new(),
            owner: None,
        }
    }

    /// For a process that only its own user can call. Sessions begin as `template`, and use `cluster` with that client's
    /// credentials.
    pub fn local(
        cluster: Cluster,
        template: weir_sql::Session,
        java: Arc<dyn JavaProvider>,
    ) -> Self {
        let (ended, connectors) = (CancellationToken::new(), template.catalog().connectors());
        let local = Local {
            template: Mutex::new(template),
            ended: ended.clone(),
            remains: Mutex::default(),
        };
        let owner = Some(Caller {
            principal: Principal::new("local", Role::Admin),
            cluster,
            local: Some(Arc::new(local)),
        });
        let (api, config) = (LocalApi::default(), Config::default());
        Self {
            owner,
            ..Self::new(api, &config, connectors, java, move || {
                Ok(ended.child_token())
            })
        }
    }

    /// Ends the sessions of [`Self::local`], and cancels the jobs that they wait for.
    pub async fn shut_down(&self) -> Remains {
        let Some(local) = self.owner.as_ref().and_then(|owner| owner.local.as_ref()) else {
            return Remains::default();
        };
        local.ended.cancel();
        self.executions.close();
        let cancelled = tokio::time::timeout(SHUTDOWN_TIMEOUT, self.executions.wait());
        cancelled.await.ok();
        std::mem::take(&mut *local.remains.lock())
    }

    fn enter<T>(&self, request: Request<T>) -> Result<(Caller, T), Status> {
        (self.leadership)()?;
        let caller = match &self.owner {
            Some(owner) => owner.clone(),
            None => Caller::new(&self.api, Identity::of(&request)?),
        };
        Ok((caller, request.into_inner()))
    }

    fn session(&self, caller: &Caller, id: &str) -> Result<InUse, Status> {
        self.sessions.get(&caller.principal, id)
    }

    /// Runs `work` on a copy of a session, or on a new one if `id` is empty. If `is_local`, it treats definitions as
    /// a session with runtime properties does.
    async fn on_copy<T: Send + 'static>(
        &self,
        caller: Caller,
        id: &str,
        mut is_local: bool,
        work: impl FnOnce(weir_sql::Session) -> Result<T, Status> + Send + 'static,
    ) -> Answer<T> {
        let session = (!id.is_empty()).then(|| self.session(&caller, id));
        let session = session.transpose()?;
        let copy = move |planning: &mut Planning| {
            let own = session.as_ref().map(|session| session.definitions());
            let own = own.transpose()?;
            is_local |= own.as_ref().is_some_and(|own| own.has_properties);
            let mut sql = own.map_or_else(|| planning.new_session(), |own| Ok(own.sql))?;
            planning.restrict(&mut sql);
            let mut shared = planning.read_catalog()?;
            if is_local {
                shared = shared.read_only(prepare::HAS_PROPERTIES);
            }
            sql.use_shared_catalog(shared);
            work(sql)
        };
        self.planner.run(caller, copy).await?.map(Response::new)
    }
}

fn wait(ms: u32) -> Duration {
    Duration::from_millis(ms.into()).min(WAIT_MAX)
}

fn check_size(bytes: usize) -> Result<(), Status> {
    match bytes <= SQL_SCRIPT_BYTES {
        true => Ok(()),
        false => Err(Status::invalid_argument(format!(
            "the request has {bytes} bytes of SQL and settings, but the limit is {SQL_SCRIPT_BYTES}"
        ))),
    }
}

#[tonic::async_trait]
impl SqlService for SqlApi {
    async fn open_session(
        &self,
        request: Request<v1::OpenSessionRequest>,
    ) -> Answer<v1::OpenSessionResponse> {
        let ended = (self.leadership)()?;
        let (caller, request) = self.enter(request)?;
        check_size(request.name.len() + memory::of_map(&request.settings))?;
        self.memory.check()?;
        let options = Options::new(&caller, &request)?;
        let (name, idle_timeout) = (request.name.clone(), options.idle_timeout);
        let configure = move |planning: &mut Planning| {
            let mut sql = planning.new_session()?;
            let configured = sql.configure(&request.settings, request.lenient);
            configured.map_err(|error| Status::invalid_argument(error.to_string()))?;
            sql.keep_settings_as_defaults();
            Ok::<_, Status>(sql)
        };
        let mut sql = self.planner.run(caller, configure).await??;
        let warnings = sql.take_warnings();
        let session = session::Session::new(options, sql, &self.memory, ended);
        let session_id = self.sessions.add(session, &name)?;
        Ok(Response::new(v1::OpenSessionResponse {
            session_id,
            idle_timeout_ms: u64::try_from(idle_timeout.as_millis()).unwrap_or(u64::MAX),
            warnings,
            supports_preview: true,
        }))
    }

    async fn get_session(
        &self,
        request: Request<v1::GetSessionRequest>,
    ) -> Answer<v1::GetSessionResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        session.describe().map(Response::new)
    }

    async fn close_session(
        &self,
        request: Request<v1::CloseSessionRequest>,
    ) -> Answer<v1::CloseSessionResponse> {
        let (caller, request) = self.enter(request)?;
        self.session(&caller, &request.session_id)?.ended.cancel();
        Ok(Response::new(v1::CloseSessionResponse {}))
    }

    async fn execute_statement(
        &self,
        request: Request<v1::ExecuteStatementRequest>,
    ) -> Answer<v1::ExecuteStatementResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        let groups = request.properties.iter();
        let properties: usize = groups
            .map(|(name, it)| name.len() + memory::of_map(&it.values))
            .sum();
        let texts = request.statement.len() + request.request_id.len();
        let bytes = texts + memory::of_map(&request.settings) + properties;
        check_size(bytes)?;
        if caller.local.is_none() {
            self.memory.check()?;
            if request.local.is_some() {
                let message = "a job manager accepts only `statement`; send each statement as that";
                return Err(Status::unimplemented(message));
            }
        }
        let (operation, turn) = session.add_operation(&request.request_id, &self.memory)?;
        let operation_id = operation.id.clone();
        if let Some(turn) = turn {
            let execution = execute::Execution {
                session: session.handle(),
                planner: Arc::clone(&self.planner),
                caller,
                operation,
            };
            let charge = self.memory.charge(bytes);
            self.executions.spawn(execution.run(request, turn, charge));
        }
        Ok(Response::new(v1::ExecuteStatementResponse { operation_id }))
    }

    async fn get_statement(
        &self,
        request: Request<v1::GetStatementRequest>,
    ) -> Answer<v1::GetStatementResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        let operation = session.operation(&request.operation_id)?;
        operation.wait_while_pending(wait(request.wait_ms)).await;
        let operation = Some(operation.status());
        Ok(Response::new(v1::GetStatementResponse { operation }))
    }

    async fn cancel_statement(
        &self,
        request: Request<v1::CancelStatementRequest>,
    ) -> Answer<v1::CancelStatementResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        let operation = session.operation(&request.operation_id)?;
        operation.cancel();
        let operation = Some(operation.status());
        Ok(Response::new(v1::CancelStatementResponse { operation }))
    }

    async fn close_statement(
        &self,
        request: Request<v1::CloseStatementRequest>,
    ) -> Answer<v1::CloseStatementResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        session.close_operation(&request.operation_id)?;
        Ok(Response::new(v1::CloseStatementResponse {}))
    }

    async fn fetch_results(
        &self,
        request: Request<v1::FetchResultsRequest>,
    ) -> Answer<v1::FetchResultsResponse> {
        let (caller, request) = self.enter(request)?;
        let session = self.session(&caller, &request.session_id)?;
        let operation = session.operation(&request.operation_id)?;
        let page = operation.fetch(&request, wait(request.wait_ms));
        let (page, format) = (page.await?, request.format());
        let encoded = tokio::task::spawn_blocking(move || page.encode(format)).await;
        let encoded = encoded.map_err(|error| Status::internal(error.to_string()))?;
        encoded.map(Response::new)
    }

    async fn check_script(
        &self,
        request: Request<v1::CheckScriptRequest>,
    ) -> Answer<v1::CheckScriptResponse> {
        let (caller, request) = self.enter(request)?;
        check_size(request.script.len())?;
        let id = request.session_id.clone();
        let is_local = !request.properties.is_empty();
        let check = move |sql| check::script(sql, &request);
        self.on_copy(caller, &id, is_local, check).await
    }

    async fn split_script(
        &self,
        request: Request<v1::SplitScriptRequest>,
    ) -> Answer<v1::SplitScriptResponse> {
        let (caller, request) = self.enter(request)?;
        check_size(request.script.len())?;
        let split = move |_: &mut Planning| check::split(&request.script);
        let pieces = self.planner.run(caller, split).await??;
        let statements = pieces.into_iter().map(types::statement).collect();
        Ok(Response::new(v1::SplitScriptResponse { statements }))
    }

    async fn complete_statement(
        &self,
        request: Request<v1::CompleteStatementRequest>,
    ) -> Answer<v1::CompleteStatementResponse> {
        let (caller, request) = self.enter(request)?;
        check_size(request.before.len() + request.after.len())?;
        let id = request.session_id.clone();
        self.on_copy(caller, &id, true, move |sql| check::complete(sql, &request))
            .await
    }

    async fn browse_catalog(
        &self,
        request: Request<v1::BrowseCatalogRequest>,
    ) -> Answer<v1::BrowseCatalogResponse> {
        let (caller, request) = self.enter(request)?;
        check_size(request.script.len())?;
        let id = request.session_id.clone();
        let browse = move |sql| check::browse(sql, &request.script);
        self.on_copy(caller, &id, true, browse).await
    }
}
