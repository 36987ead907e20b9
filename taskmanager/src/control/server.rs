//! Start and end of a task manager.

use std::fs::{File, TryLockError};
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tonic::transport::Server;
use weir_access::{AccessError, ServerAccess};
use weir_common::config::Config;
use weir_common::ids::JobId;
use weir_common::limits::{CONTROL_MESSAGE_BYTES, EXCHANGE_MESSAGE_BYTES};
use weir_connectors_api::ConnectorRegistry;
use weir_proto::transport;
use weir_proto::v1::exchange_server::ExchangeServer;
use weir_proto::v1::task_manager_control_server::TaskManagerControlServer;

use super::drain::{self, Leaving};
use super::node::Node;
use super::{eviction, presence, register};
use crate::memory::{budget, governor, guard};
use crate::runtime::meter::kept::KeptMeters;
use crate::runtime::resources::options::{Hosting, Inference, TaskManagerOptions};
use crate::runtime::resources::{Identity, REMOVED};
use crate::runtime::worker;

/// Receive windows of streams that carry batches.
const WINDOW_BYTES: u32 = 8 << 20;
/// A smaller memory limit is probably a size without its unit.
const MIN_LIMIT_BYTES: u64 = 256 << 20;
/// A file in the data folder, locked by the process that uses the folder.
const LOCK: &str = "lock";
/// How long a process that was ended may take to be gone.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long calls under way have to end when the server stops.
const GRACE: Duration = Duration::from_secs(5);

/// Why a task manager can't start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is wrong.
    #[error("{0}")]
    Config(String),
    /// The address can't be listened on.
    #[error("cannot listen on {0}: {1}")]
    Bind(SocketAddr, std::io::Error),
    /// Certificates or tokens can't be used.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The folder can't be used.
    #[error("cannot use taskmanager.data_dir {}: {error}", folder.display())]
    Folder {
        folder: PathBuf,
        error: std::io::Error,
    },
    /// No memory or threads.
    #[error("cannot start: {0}")]
    Resources(String),
}

impl From<weir_dataflow::Error> for StartError {
    fn from(error: weir_dataflow::Error) -> Self {
        Self::Resources(error.to_string())
    }
}

/// A process that runs subtasks.
pub struct TaskManager;

/// A running task manager. Dropping it without [`shutdown`](Self::shutdown) leaves it running.
pub struct TaskManagerHandle {
    node: Arc<Node>,
    server: JoinHandle<Result<(), tonic::transport::Error>>,
    _lock: File,
}

impl TaskManager {
    /// See [`Self::start_with`]. Flink programs run in
    /// child processes of the current executable, which must be `weir`.
    ///
    /// # Errors
    /// If the configuration can't be carried out here.
    pub async fn start(
        config: Config,
        connectors: ConnectorRegistry,
        inference: Inference,
    ) -> Result<TaskManagerHandle, StartError> {
        worker::check(&config.worker).map_err(StartError::Config)?;
        let mut options = TaskManagerOptions::from_config(&config, connectors);
        options.inference = Some(inference);
        options.hosting = Hosting::Workers(Arc::new(config));
        Self::start_with(options).await
    }

    /// Listens, starts the slots and begins to look for the job manager. Needs a multi-threaded tokio runtime around it.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_with(
        mut options: TaskManagerOptions,
    ) -> Result<TaskManagerHandle, StartError> {
        let bind = options.config.bind;
        let access = ServerAccess::task_manager(&options.auth, options.tls.as_ref(), bind)?;
        if options.config.slots == 0 || options.config.slots > 4096 {
            let slots = options.config.slots;
            let text = format!("taskmanager.slots is {slots}, but must be between 1 and 4096");
            return Err(StartError::Config(text));
        }
        if (1..MIN_LIMIT_BYTES).contains(&options.config.memory_limit_bytes) {
            let text = "taskmanager.memory_limit_bytes must be 0 or at least '256 mb'";
            return Err(StartError::Config(text.to_owned()));
        }
        if options.config.jobmanagers.is_empty() {
            let text =
                "taskmanager.jobmanagers is empty; list at least one job manager as HOST:PORT";
            return Err(StartError::Config(text.to_owned()));
        }
        let unbound = |error| StartError::Bind(bind, error);
        let listener = transport::listen(bind).await.map_err(unbound)?;
        let bound = listener.local_addr().map_err(unbound)?;
        let address = advertised(options.config.advertise.as_deref(), bound)?;
        let folder = options.config.data_dir.clone();
        let unusable = |error| StartError::Folder {
            folder: folder.clone(),
            error,
        };
        let lock = lock(&folder, LOCK_TIMEOUT).await.map_err(unusable)?;
        let left = left_behind(&folder).map_err(unusable)?;
        let workers = options.hosting.worker_config().map(Arc::as_ref);
        options.config.memory_bytes = budget::effective(options.config.memory_bytes, workers);
        let identity = Identity {
            id: uuid::Uuid::new_v4().simple().to_string(),
            address,
            credentials: access.credentials.clone(),
        };
        let node = Node::new(options, identity)?;
        if let Some(account) = &node.resources.pools.account {
            guard::start(account).map_err(|error| StartError::Resources(error.to_string()))?;
        }
        for path in left {
            node.resources.remove_later(&path);
        }
        let server = serve(&node, listener, access);
        node.run_until_shutdown(presence::run(Arc::clone(&node)));
        node.run_until_shutdown(eviction::evict(Arc::clone(&node)));
        node.run_until_shutdown(governor::run(Arc::clone(&node.resources.pools)));
        node.run_until_shutdown(register::run(Arc::clone(&node)));
        tracing::info!(
            address = node.resources.address,
            task_manager = node.resources.id,
            slots = node.resources.slots.len(),
            memory_bytes = node.resources.options.config.memory_bytes,
            "task manager started"
        );
        Ok(TaskManagerHandle {
            node,
            server,
            _lock: lock,
        })
    }
}

pub(crate) fn services(node: &Arc<Node>) -> (TaskManagerControlServer<Node>, ExchangeServer<Node>) {
    let control = TaskManagerControlServer::from_arc(Arc::clone(node))
        .max_decoding_message_size(CONTROL_MESSAGE_BYTES)
        .max_encoding_message_size(CONTROL_MESSAGE_BYTES);
    let exchange = ExchangeServer::from_arc(Arc::clone(node))
        .max_decoding_message_size(EXCHANGE_MESSAGE_BYTES)
        .max_encoding_message_size(EXCHANGE_MESSAGE_BYTES);
    (control, exchange)
}

fn serve(
    node: &Arc<Node>,
    listener: TcpListener,
    access: ServerAccess,
) -> JoinHandle<Result<(), tonic::transport::Error>> {
    let mut builder = Server::builder()
        .layer(access.layer.clone())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(4 * WINDOW_BYTES)
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(10)));
    let (control, exchange) = services(node);
    let (reporter, health) = tonic_health::server::health_reporter();
    let stop = node.resources.shutdown.clone();
    let router = builder
        .add_service(health)
        .add_service(control)
        .add_service(exchange);
    tokio::spawn(async move {
        reporter
            .set_serving::<TaskManagerControlServer<Node>>()
            .await;
        let incoming = access.incoming(listener);
        router
            .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
            .await
    })
}

/// HOST:PORT for others: as configured, the port of the socket where none is given.
fn advertised(configured: Option<&str>, bound: SocketAddr) -> Result<String, StartError> {
    match configured {
        Some(host) if host.parse::<Ipv6Addr>().is_ok() => Ok(format!("[{host}]:{}", bound.port())),
        Some(host)
            if host
                .rsplit_once(':')
                .is_some_and(|(_, port)| port.parse::<u16>().is_ok()) =>
        {
            Ok(host.to_owned())
        }
        Some(host) => Ok(format!("{host}:{}", bound.port())),
        None if bound.ip().is_unspecified() => Err(StartError::Config(format!(
            "taskmanager.bind {bound} is a wildcard address; set taskmanager.advertise to the \
             host name or IP address that other processes connect to"
        ))),
        None => Ok(bound.to_string()),
    }
}

/// Makes sure that no other process uses the folder: it would lose its state under its hands.
async fn lock(folder: &Path, timeout: Duration) -> std::io::Result<File> {
    weir_common::local_paths::create_data_directory(folder)?;
    let file = File::create(folder.join(LOCK))?;
    let deadline = tokio::time::Instant::now() + timeout;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if tokio::time::Instant::now() >= deadline => {
                let why = "another task manager uses it; give each task manager its own directory, or \
                     set taskmanager.shared_host";
                return Err(std::io::Error::other(why));
            }
            Err(TryLockError::WouldBlock) => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Err(TryLockError::Error(error)) => {
                // Some network file systems have no locks.
                tracing::warn!("{} cannot be locked: {error}", folder.display());
                return Ok(file);
            }
        }
    }
}

/// What an earlier process has left in the folder is of no use but for copies of checkpoints' files: state comes from snapshots. Whatever else
/// lies there is not ours to remove: a job manager's log, say, or the checkpoints themselves.
fn left_behind(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut left = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if is_of_an_attempt(&entry.file_name().to_string_lossy()) {
            left.push(entry.path());
        }
    }
    Ok(left)
}

/// `JOB-ATTEMPT-REGION`, a worker's directory, or such a folder on its way out. A job's id alone is the name of its checkpoints' folder.
fn is_of_an_attempt(name: &str) -> bool {
    let id = match name.split_once('-') {
        Some((REMOVED | worker::DIRECTORY_PREFIX, id)) => id,
        Some((job, _)) => job,
        None => return false,
    };
    id.parse::<JobId>().is_ok()
}

impl TaskManagerHandle {
    /// Keeps the meters of the jobs that start from now on. They are never freed, so this is not for a service.
    pub fn keep_meters(&self) -> KeptMeters {
        self.node
            .resources
            .kept_meters
            .get_or_init(Default::default)
            .clone()
    }

    /// HOST:PORT under which others reach it.
    pub fn address(&self) -> &str {
        &self.node.resources.address
    }

    /// The id with which it registers.
    pub fn id(&self) -> &str {
        &self.node.resources.id
    }

    /// A check that succeeds while a leader answers this task manager's heartbeats, and otherwise returns the reason.
    pub fn readiness(&self) -> impl Fn() -> Result<(), &'static str> + Send + Sync + use<> {
        let leader = Arc::clone(&self.node.resources.leader);
        move || {
            if !leader.is_known() || leader.is_overdue() {
                Err("not registered with a job manager leader")
            } else if !leader.has_reached_this() {
                Err("the job manager leader cannot connect to taskmanager.advertise yet")
            } else {
                Ok(())
            }
        }
    }

    /// A function that returns the latest Prometheus page of each worker process.
    pub fn worker_metrics(&self) -> impl Fn() -> Vec<Arc<str>> + Send + Sync + use<> {
        let node = Arc::downgrade(&self.node);
        move || {
            node.upgrade()
                .map_or_default(|node| node.jobs.worker_metrics())
        }
    }

    /// Asks the job manager to move what runs here to other task managers, and waits until nothing is left, as long as that can be hoped for
    /// (`taskmanager.drain_timeout_ms`). To be followed by [`shutdown`](Self::shutdown).
    pub async fn drain(&self) {
        tracing::info!("draining: moving jobs to other task managers");
        let timeout = Duration::from_millis(self.node.resources.options.config.drain_timeout_ms);
        let leaves_behind = match drain::drain(&self.node, timeout).await {
            Leaving::Drained => {
                tracing::info!("drain complete");
                return;
            }
            Leaving::CannotDrain(why) => why,
            Leaving::TimedOut => format!(
                "the drain timed out after {} s (taskmanager.drain_timeout_ms)",
                timeout.as_secs_f64()
            ),
            Leaving::Leaderless => "no job manager leader is available to move them".to_owned(),
        };
        tracing::warn!(
            "shutting down with running subtasks, so their jobs will restart: {leaves_behind}"
        );
    }

    /// Ends it: no calls are taken any more, subtasks are closed, all threads are gone when this returns. The job manager restarts its
    /// jobs elsewhere when it misses it.
    pub async fn shutdown(self) {
        self.stop();
        if let Err(error) = self.join().await {
            tracing::warn!(%error, "the task manager did not shut down cleanly");
        }
    }

    /// Waits until the leader reports that it has no further use for this task manager.
    pub async fn dismissed(&self) {
        self.node.drain.dismissed().await;
    }

    /// Begins to end.
    pub fn stop(&self) {
        self.node.resources.shutdown.cancel();
    }

    /// Waits until it has ended by [`stop`](Self::stop) or by an error of its server; all threads are gone then.
    ///
    /// # Errors
    /// The server's.
    pub async fn join(self) -> Result<(), StartError> {
        let Self {
            node,
            mut server,
            _lock,
        } = self;
        let early = tokio::select! {
            () = node.resources.shutdown.cancelled() => None,
            ended = &mut server => Some(ended),
        };
        node.resources.shutdown.cancel();
        node.jobs.cancel_all().await;
        let ended = match early {
            Some(ended) => Some(ended),
            None => tokio::time::timeout(GRACE, &mut server).await.ok(),
        };
        server.abort();
        node.resources.tracker.close();
        let background = tokio::time::timeout(GRACE, node.resources.tracker.wait());
        if background.await.is_err() {
            tracing::warn!("timed out waiting for background work to stop");
        }
        let resources = Arc::clone(&node.resources);
        let stopping = tokio::task::spawn_blocking(move || {
            for slot in &resources.slots {
                slot.stop();
            }
        });
        stopping
            .await
            .map_err(|error| StartError::Resources(error.to_string()))?;
        match ended {
            Some(Ok(Err(error))) => Err(StartError::Resources(format!("server: {error}"))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::state::copies::COPIES;

    #[test]
    fn the_advertised_address_has_a_port() {
        let bound: SocketAddr = "127.0.0.1:99".parse().unwrap();
        assert_eq!(advertised(None, bound).unwrap(), "127.0.0.1:99");
        assert_eq!(advertised(Some("tm-1"), bound).unwrap(), "tm-1:99");
        assert_eq!(advertised(Some("tm-1:5"), bound).unwrap(), "tm-1:5");
        let every: SocketAddr = "0.0.0.0:99".parse().unwrap();
        assert!(advertised(None, every).is_err());
    }

    #[tokio::test]
    async fn a_folder_is_used_by_one_process_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let take = || lock(dir.path(), Duration::ZERO);
        let first = take().await.unwrap();
        let refused = take().await.unwrap_err().to_string();
        assert!(refused.contains("another task manager"), "{refused}");
        drop(first);
        take().await.unwrap();
    }

    #[test]
    fn only_folders_of_earlier_attempts_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let job = "01a2961ec3127701afebd9852b619321";
        let of_attempts = [
            format!("{job}-12-0"),
            format!("{REMOVED}-{job}"),
            format!("worker-{job}"),
        ];
        let others = [COPIES, LOCK, job, "jobmanager", "removed-by-me", "my-notes"];
        for name in of_attempts.iter().map(String::as_str).chain(others) {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        let mut left = left_behind(dir.path()).unwrap();
        left.sort();
        assert_eq!(left, of_attempts.map(|name| dir.path().join(name)));
    }
}
