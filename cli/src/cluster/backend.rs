//! The provisioner's backend that `provisioner.backend` selects.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::ensure;
use weir_common::config::{Config, JobManagerConfig, ProvisionerBackend};
use weir_jobmanager::JobManagerError;
use weir_kubernetes::PodBackend;
use weir_provisioner::Backend;
use weir_provisioner::process::ProcessBackend;

const SLOTS_MAX: u32 = 4096;

#[derive(Default)]
pub struct ConfiguredBackend {
    pub backend: Option<Arc<dyn Backend>>,
    /// The same backend, if its task managers are child processes.
    pub children: Option<ProcessBackend>,
}

impl ConfiguredBackend {
    /// Replaces port 0 in `jobmanager.bind` if child processes need to know the address.
    pub async fn open(config: &mut Config) -> anyhow::Result<Self> {
        let mut opened = Self::default();
        match config.provisioner.backend {
            ProvisionerBackend::None => {}
            ProvisionerBackend::Process => {
                check_limits(config)?;
                config.jobmanager.bind = free_address(config.jobmanager.bind).await?;
                let mut for_children = config.clone();
                for_children.taskmanager.jobmanagers = job_manager_addresses(&config.jobmanager);
                let children = ProcessBackend::open(&for_children).await?;
                opened.backend = Some(Arc::new(children.clone()));
                opened.children = Some(children);
            }
            ProvisionerBackend::Kubernetes => {
                check_limits(config)?;
                opened.backend = Some(Arc::new(PodBackend::connect(config).await?));
            }
        }
        Ok(opened)
    }

    /// Stops child processes that no other job manager supervises. Pods keep running.
    pub async fn shutdown(self) {
        if let Some(children) = self.children
            && let Err(error) = children.shutdown().await
        {
            tracing::warn!("failed to stop the task managers: {error}");
        }
    }
}

fn check_limits(config: &Config) -> anyhow::Result<()> {
    let limits = &config.provisioner;
    let (min, max) = (limits.min_task_managers, limits.max_task_managers);
    ensure!(
        max > 0,
        "provisioner.max_task_managers is 0; raise it, or set provisioner.backend to none"
    );
    ensure!(
        min <= max,
        "provisioner.min_task_managers ({min}) exceeds provisioner.max_task_managers ({max})"
    );
    ensure!(
        config.provisioner.start_timeout_ms > 0,
        "provisioner.start_timeout_ms is 0, but a task manager needs time to start"
    );
    let slots = config.taskmanager.slots;
    ensure!(
        (1..=SLOTS_MAX).contains(&slots),
        "taskmanager.slots is {slots}, but must be between 1 and {SLOTS_MAX}"
    );
    Ok(())
}

/// Checks that nothing listens on `address`, and chooses a port for port 0.
async fn free_address(address: SocketAddr) -> Result<SocketAddr, JobManagerError> {
    let listener = weir_proto::transport::listen(address).await;
    let bound = listener.and_then(|listener| listener.local_addr());
    let bound = bound.map_err(|source| JobManagerError::Bind { address, source })?;
    Ok(SocketAddr::new(address.ip(), bound.port()))
}

/// The address at which a process on this host reaches a listener.
pub fn local(address: SocketAddr) -> SocketAddr {
    match address.ip().is_unspecified() {
        true => (Ipv4Addr::LOCALHOST, address.port()).into(),
        false => address,
    }
}

fn job_manager_addresses(config: &JobManagerConfig) -> Vec<String> {
    if !config.peers.is_empty() {
        return config.peers.clone();
    }
    let own = config.advertise.clone();
    vec![own.unwrap_or_else(|| local(config.bind).to_string())]
}
