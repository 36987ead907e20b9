//! Starts a job manager: log, Raft, leader, server; and ends it in the opposite order.

mod host;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::Layer;
use weir_access::{LocalApi, ServerAccess};
use weir_common::clock::Clock;
use weir_common::config::{Config, JobManagerConfig};
use weir_common::limits;
use weir_connectors_api::ConnectorRegistry;
use weir_proto::v1::application_service_server::ApplicationServiceServer;
use weir_proto::v1::catalog_service_server::CatalogServiceServer;
use weir_proto::v1::inspect_service_server::InspectServiceServer;
use weir_proto::v1::job_manager_control_server::JobManagerControlServer;
use weir_proto::v1::job_service_server::JobServiceServer;
use weir_proto::v1::monitor_service_server::MonitorServiceServer;
use weir_proto::v1::presence_server::PresenceServer;
use weir_proto::v1::program_service_server::ProgramServiceServer;
use weir_proto::v1::raft_transport_server::RaftTransportServer;
use weir_proto::v1::result_service_server::ResultServiceServer;
use weir_proto::v1::sql_service_server::SqlServiceServer;
use weir_provisioner::Backend;
use weir_session::SqlApi;

use crate::api::Api;
use crate::api::forward::Forwarding;
use crate::api::program_service::Programs;
use crate::api::raft_service::RaftService;
use crate::api::results::Results;
use crate::api::row_values::RowValues;
use crate::cluster::Connections;
use crate::cluster::reachability::Reach;
use crate::cluster::task_managers::TaskManagers;
use crate::environment::Environment;
use crate::error::JobManagerError;
use crate::leadership::departure::Departure;
use crate::leadership::leader::Leader;
use crate::raft::network::Links;
use crate::raft::{RaftHandle, RaftNode, Who, entry};
pub use host::SimulatedHost;
use host::{Host, Incoming};
use tokio::time::timeout;

/// Calls under way get this long at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

/// A single job manager elects itself within milliseconds: callers need not learn that it might not have.
const ALONE_GRACE: Duration = Duration::from_secs(5);
/// A leader that ends waits this long for its successor.
const YIELD_TIMEOUT: Duration = Duration::from_secs(1);
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Entry point of the role.
pub struct JobManager;

/// A running job manager. To be ended by [`shutdown`](Self::shutdown).
pub struct JobManagerHandle {
    address: SocketAddr,
    node: RaftNode,
    raft: RaftHandle,
    leader: Leader,
    departure: Departure,
    shutdown_timeout: Duration,
    api: LocalApi,
    tasks: TaskTracker,
    stop: CancellationToken,
    server: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl JobManager {
    /// Opens the data folder, listens and takes part in Raft. Returns once it serves; whether anyone leads is another question
    /// (see [`JobManagerHandle::wait_for_leader`]).
    pub async fn start(
        config: Config,
        connectors: ConnectorRegistry,
    ) -> Result<JobManagerHandle, JobManagerError> {
        Self::start_with(config, connectors, None).await
    }

    /// Like [`Self::start`]. While it leads, it provisions task managers through `backend`.
    pub async fn start_with(
        config: Config,
        connectors: ConnectorRegistry,
        backend: Option<Arc<dyn Backend>>,
    ) -> Result<JobManagerHandle, JobManagerError> {
        let host = Host::open(&config).await?;
        Self::launch(host, config, connectors, backend, false).await
    }

    /// Like [`Self::start`], for a cluster inside its only client's process. It keeps the
    /// `HostedJob.location` of a submitted graph, so that no artifact has to be copied.
    pub async fn start_embedded(
        config: Config,
        connectors: ConnectorRegistry,
    ) -> Result<JobManagerHandle, JobManagerError> {
        Self::launch(Host::open(&config).await?, config, connectors, None, true).await
    }

    /// Like [`Self::start`], without any socket, file or thread of its own. The simulation also replaces outgoing connections
    /// ([`weir_proto::transport::simulate`]) and S3 ([`weir_snapshot::Store::simulate`]).
    pub async fn start_simulated(
        config: Config,
        connectors: ConnectorRegistry,
        host: SimulatedHost,
    ) -> Result<JobManagerHandle, JobManagerError> {
        let host = Host::simulated(&config, host)?;
        Self::launch(host, config, connectors, None, false).await
    }

    async fn launch(
        host: Host,
        config: Config,
        connectors: ConnectorRegistry,
        backend: Option<Arc<dyn Backend>>,
        is_embedded: bool,
    ) -> Result<JobManagerHandle, JobManagerError> {
        let settings = &config.jobmanager;
        let (address, access, log, threads) = (host.address, host.access, host.log, host.threads);
        let peers = members(settings, address)?;
        let advertised = peers
            .get(&settings.id)
            .cloned()
            .unwrap_or_else(|| advertised(settings, address));
        let who = Who {
            cluster_id: config.cluster_id.clone(),
            id: settings.id,
            address: advertised.clone(),
            configured: peers,
        };
        let alone = who.configured.len() == 1 && settings.id == 1;
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let links = Links {
            cluster_id: config.cluster_id.clone(),
            credentials: access.credentials.clone(),
            tasks: tasks.clone(),
            stop: stop.clone(),
            runtime: tokio::runtime::Handle::current(),
            threads,
        };
        let has_state = log.has_state();
        let (node, raft) = RaftNode::start(log, who, links.clone())?;
        let env = Arc::new(Environment {
            cluster_id: config.cluster_id.clone(),
            config: config.clone(),
            s3: config.s3.clone(),
            connectors,
            clock: Clock::System,
            threads,
            is_embedded,
        });
        let cooldown = Duration::from_millis(settings.step_down_cooldown_ms);
        let connections = Connections {
            links: links.clone(),
            task_managers: Arc::new(TaskManagers::new(
                access.credentials.clone(),
                access.profile_tokens.clone(),
            )),
            reach: Arc::new(Reach::new(cooldown)),
            backend,
        };
        if !has_state {
            let now_ms = u64::try_from(Clock::System.now_ms()).unwrap_or(1).max(1);
            let unknown = crate::storage::backup::lease::until_unknown(config.clone());
            let coming_in = entry::come_in(raft.clone(), links.clone(), now_ms, unknown);
            tasks.spawn(stop.clone().run_until_cancelled_owned(coming_in));
        }
        let leader = Leader::new(raft.clone());
        let leading = leader.clone();
        tasks.spawn(leading.run(Arc::clone(&env), connections.clone(), stop.clone()));
        let departure = Departure::new(leader.clone(), raft.clone(), links.clone());
        let results = Arc::new(Results::new(&advertised, stop.clone()));
        let api = LocalApi::default();
        let sql =
            crate::api::sql_sessions::service(leader.clone(), api.clone(), &config, connectors);
        let services = Api {
            env,
            raft: raft.clone(),
            connections,
            leader: leader.clone(),
            departure: departure.clone(),
            results,
        };
        let routes = routes(&Arc::new(services), sql)?;
        let server = serve(routes, host.incoming, &access, &api, &stop);
        tracing::info!(%address, cluster = %config.cluster_id, id = settings.id, "job manager started");
        if alone {
            tokio::select! {
                () = leader.known() => {}
                // `JobManagerHandle::wait` reports the reason.
                _ = raft.stopped() => {}
                () = tokio::time::sleep(ALONE_GRACE) => {
                    tracing::warn!("the only job manager has not become leader yet");
                }
            }
        }
        Ok(JobManagerHandle {
            address,
            node,
            raft,
            leader,
            departure,
            shutdown_timeout: Duration::from_millis(settings.shutdown_timeout_ms),
            api,
            tasks,
            stop,
            server,
        })
    }
}

fn advertised(settings: &JobManagerConfig, address: SocketAddr) -> String {
    settings
        .advertise
        .clone()
        .unwrap_or_else(|| address.to_string())
}

/// The first members of the cluster by id. This one may come later: then it has a higher id and they are whom it asks.
fn members(
    settings: &JobManagerConfig,
    address: SocketAddr,
) -> Result<BTreeMap<u64, String>, JobManagerError> {
    let peers = if settings.peers.is_empty() {
        vec![advertised(settings, address)]
    } else {
        settings.peers.clone()
    };
    if settings.id == 0 {
        return Err(JobManagerError::Config(
            "jobmanager.id is 0, but IDs start at 1".to_owned(),
        ));
    }
    let first = settings.id <= peers.len() as u64;
    if !first && settings.peers.is_empty() {
        return Err(JobManagerError::Config(format!(
            "jobmanager.id is {}, but jobmanager.peers is empty; list the job managers of the \
             cluster to join",
            settings.id
        )));
    }
    if first && ![1, 3, 5].contains(&peers.len()) {
        return Err(JobManagerError::Config(format!(
            "jobmanager.peers has {} entries, but a new cluster must have 1, 3 or 5 job managers",
            peers.len()
        )));
    }
    Ok((1..).zip(peers).collect())
}

/// Decoding the descriptors takes most of a start, and a simulation starts many job managers.
static REFLECTION: LazyLock<Result<Routes, tonic_reflection::server::Error>> =
    LazyLock::new(|| {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(weir_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .build_v1()
            .map(Routes::new)
    });

fn routes(api: &Arc<Api>, sql: SqlApi) -> Result<Routes, JobManagerError> {
    let reflection = REFLECTION
        .as_ref()
        .map_err(|error| JobManagerError::Server(error.to_string()))?;
    let (_, health) = tonic_health::server::health_reporter();
    let bytes = limits::CONTROL_MESSAGE_BYTES;
    let transport = RaftService {
        cluster_id: api.env.cluster_id.clone(),
        raft: api.raft.clone(),
    };
    let transport = RaftTransportServer::new(transport)
        .max_decoding_message_size(bytes)
        .max_encoding_message_size(bytes);
    let control = JobManagerControlServer::from_arc(Arc::clone(api))
        .max_decoding_message_size(bytes)
        .max_encoding_message_size(bytes);
    let catalogs = CatalogServiceServer::from_arc(Arc::clone(api)).max_decoding_message_size(bytes);
    let applications = ApplicationServiceServer::from_arc(Arc::clone(api))
        .max_decoding_message_size(bytes)
        .max_encoding_message_size(bytes);
    let programs = ProgramServiceServer::new(Programs::new(api.leader.clone()))
        .max_decoding_message_size(Programs::REQUEST_BYTES_MAX)
        .max_encoding_message_size(bytes);
    let monitor = MonitorServiceServer::from_arc(Arc::clone(api))
        .max_decoding_message_size(bytes)
        .max_encoding_message_size(bytes);
    let inspect = InspectServiceServer::from_arc(Arc::clone(api));
    let sql = SqlServiceServer::new(sql)
        .max_decoding_message_size(bytes)
        .max_encoding_message_size(limits::EXCHANGE_MESSAGE_BYTES);
    let jobs = JobServiceServer::from_arc(Arc::clone(api))
        .max_decoding_message_size(bytes)
        // Rows of a query are among its answers.
        .max_encoding_message_size(limits::EXCHANGE_MESSAGE_BYTES);
    let results = ResultServiceServer::from_arc(Arc::clone(&api.results))
        .max_decoding_message_size(limits::EXCHANGE_MESSAGE_BYTES);
    let routes = reflection
        .clone()
        .add_service(health)
        .add_service(PresenceServer::from_arc(Arc::clone(api)))
        .add_service(transport)
        .add_service(control)
        .add_service(Forwarding::new(RowValues(jobs), api))
        .add_service(Forwarding::new(RowValues(applications), api))
        .add_service(Forwarding::new(catalogs, api))
        .add_service(Forwarding::new(programs, api))
        .add_service(Forwarding::new(RowValues(monitor), api))
        .add_service(Forwarding::new(RowValues(inspect), api))
        .add_service(Forwarding::new(sql, api))
        .add_service(results);
    Ok(routes.prepare())
}

/// Serves the same services, behind the same access layer, to the network and to this process.
fn serve(
    routes: Routes,
    incoming: Incoming,
    access: &ServerAccess,
    api: &LocalApi,
    stop: &CancellationToken,
) -> JoinHandle<Result<(), tonic::transport::Error>> {
    api.open(access.layer.layer(routes.clone()));
    let router = Server::builder()
        .layer(access.layer.clone())
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .add_routes(routes);
    let stopped = stop.clone().cancelled_owned();
    tokio::spawn(router.serve_with_incoming_shutdown(incoming, stopped))
}

impl JobManagerHandle {
    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// HOST:PORT under which others reach it.
    pub fn advertised(&self) -> &str {
        &self.raft.own().address
    }

    /// The API for callers in this process, such as the HTTP gateway.
    pub fn api(&self) -> LocalApi {
        self.api.clone()
    }

    /// Whether this member leads.
    pub fn is_leader(&self) -> bool {
        self.leader.get().is_ok()
    }

    /// A check that succeeds while this member leads or is in step with the leader, and otherwise returns the reason.
    pub fn readiness(&self) -> impl Fn() -> Result<(), &'static str> + Send + Sync + use<> {
        let leader = self.leader.clone();
        move || leader.check_ready()
    }

    /// Waits until this member knows a leader; false if that takes longer than `timeout`.
    pub async fn wait_for_leader(&self, timeout: Duration) -> bool {
        tokio::time::timeout(timeout, self.leader.known())
            .await
            .is_ok()
    }

    /// Waits until it ends by itself, which it does only when something is broken: the error says what.
    pub async fn wait(&mut self) -> Result<(), JobManagerError> {
        tokio::select! {
            result = &mut self.server => match result {
                Ok(Ok(())) => Ok(()),
                Ok(Err(error)) => Err(JobManagerError::Server(error.to_string())),
                Err(error) => Err(JobManagerError::Server(error.to_string())),
            },
            reason = self.raft.stopped() => Err(JobManagerError::Stopped(reason)),
        }
    }

    /// Suspends the jobs if no quorum remains without this job manager, and waits for those that are moving. To be followed by
    /// [`shutdown`](Self::shutdown).
    pub async fn leave(&self) {
        let limit = self.shutdown_timeout;
        if !limit.is_zero() && timeout(limit, self.departure.leave()).await.is_err() {
            tracing::warn!(
                "shutting down before all jobs have taken their last checkpoints, so they may repeat \
                 output: timed out after {} s (jobmanager.shutdown_timeout_ms)",
                limit.as_secs_f64()
            );
        }
    }

    /// Ends everything it started. Jobs go on: their task managers look for another leader.
    pub async fn shutdown(mut self) {
        // An orderly change of leader takes less than an election.
        if self.departure.needs_successor() {
            self.raft.yield_to(None, YIELD_TIMEOUT).await;
        }
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        if !self.server.is_finished() && timeout(SHUTDOWN_GRACE, &mut self.server).await.is_err() {
            self.server.abort();
        }
        self.api.close();
        let node = self.node;
        match tokio::task::spawn_blocking(move || node.stop()).await {
            // The Raft thread has logged its own failure.
            Ok(_) => {}
            Err(error) => tracing::error!("failed to stop Raft: {error}"),
        }
    }
}
