//! What a job manager takes from its machine: a listening socket and a disk.

use std::io;
use std::net::SocketAddr;

use futures::stream::BoxStream;
use weir_access::ServerAccess;
use weir_common::config::Config;
use weir_proto::transport::{self, Connection};

use crate::error::JobManagerError;
use crate::raft::disk::Disk;
use crate::raft::log_store::LogStore;
use crate::raft::node::NodeError;
use crate::threads::Threads;

pub(super) type Incoming = BoxStream<'static, io::Result<Box<dyn Connection>>>;

/// See [`super::JobManager::start_simulated`].
pub struct SimulatedHost {
    /// The connections to `jobmanager.bind`.
    pub incoming: Incoming,
    /// Replaces `jobmanager.data_dir`.
    pub disk: Box<dyn Disk>,
}

pub(super) struct Host {
    pub address: SocketAddr,
    pub access: ServerAccess,
    pub incoming: Incoming,
    pub log: LogStore,
    pub threads: Threads,
}

impl Host {
    pub async fn open(config: &Config) -> Result<Self, JobManagerError> {
        let settings = &config.jobmanager;
        let unbound = |source| JobManagerError::Bind {
            address: settings.bind,
            source,
        };
        let listener = transport::listen(settings.bind).await.map_err(unbound)?;
        let address = listener.local_addr().map_err(unbound)?;
        // A wrong configuration must not create a data directory.
        super::members(settings, address)?;
        let access = ServerAccess::job_manager(config, config.tls.as_ref(), address)?;
        let (data_dir, id) = (settings.data_dir.clone(), settings.id);
        let cluster_id = config.cluster_id.clone();
        let threads = Threads::Dedicated;
        let log = threads
            .run(move || LogStore::open(&data_dir, &cluster_id, id))
            .await
            .map_err(|error| JobManagerError::Stopped(error.to_string()))?
            .map_err(NodeError::from)?;
        Ok(Self {
            address,
            incoming: access.incoming(listener),
            access,
            log,
            threads,
        })
    }

    pub fn simulated(config: &Config, host: SimulatedHost) -> Result<Self, JobManagerError> {
        let settings = &config.jobmanager;
        Ok(Self {
            address: settings.bind,
            access: ServerAccess::job_manager(config, None, settings.bind)?,
            incoming: host.incoming,
            log: LogStore::open_on(
                host.disk,
                &settings.data_dir,
                &config.cluster_id,
                settings.id,
            )
            .map_err(NodeError::from)?,
            threads: Threads::Simulated,
        })
    }
}
