//! The processes of a cluster: run until SIGTERM or Ctrl-C. Jobs move or take a last checkpoint first; a second signal skips that.

use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_gateway::Listener;
use weir_jobmanager::{JobManager, JobManagerHandle};
use weir_provisioner::process::Provisioned;
use weir_taskmanager::{TaskManager, TaskManagerHandle};

use crate::cluster::backend::ConfiguredBackend;
use crate::cluster::gateway;
use crate::cluster::provisioned;
use crate::cluster::shared_host;
use crate::output::terminal::Stream;
use crate::process::Interrupts;
use crate::process::metrics_http::{self, Metrics, Readiness};

/// `weir serve` has bound its `listener` already, and has a `banner` to print once the job manager is up.
pub async fn job_manager(
    mut config: Config,
    mut listener: Option<Listener>,
    banner: &str,
    mut interrupts: Interrupts,
) -> anyhow::Result<()> {
    let metrics = Metrics::install()?;
    let backend = ConfiguredBackend::open(&mut config).await?;
    let ended = async {
        let readiness = Readiness::default();
        let probes = metrics.routes(readiness.clone(), backend.children.clone());
        if let Some(address) = config.metrics_address {
            metrics_http::serve_routes(address, probes.clone()).await?;
        }
        if listener.is_none() {
            listener = gateway::listen(&config).await?;
        }
        let mut handle =
            JobManager::start_with(config, CONNECTORS, backend.backend.clone()).await?;
        readiness.follow(handle.readiness());
        tracing::info!(address = %handle.address(), "job manager is up");
        // A closed standard output is no reason to stop the service.
        Stream::Stdout.write(banner).ok();
        let server = listener.map(|listener| {
            tracing::info!(url = listener.url(), "serving the HTTP gateway");
            listener.serve(handle.api(), probes, weir_dashboard::file)
        });
        let ended = until_ended(&mut handle, &mut interrupts).await;
        if let Some(server) = server {
            server.shutdown().await;
        }
        handle.shutdown().await;
        ended
    }
    .await;
    // After the job manager, which would otherwise record the loss of every job.
    backend.shutdown().await;
    ended
}

/// Waits until a job manager has failed, or is interrupted and no job needs it.
async fn until_ended(
    handle: &mut JobManagerHandle,
    interrupts: &mut Interrupts,
) -> anyhow::Result<()> {
    // A member that cannot write its log has to go: whoever started the process starts it again.
    tokio::select! {
        () = interrupts.next() => {}
        ended = handle.wait() => return Ok(ended?),
    }
    tracing::info!(
        "shutting down once no job needs this job manager; a second signal stops it at once"
    );
    tokio::select! {
        () = handle.leave() => {}
        () = interrupts.next() => tracing::warn!("received a second signal; shutting down without last checkpoints"),
    }
    Ok(())
}

pub async fn task_manager(mut config: Config) -> anyhow::Result<()> {
    if let Some(process) = Provisioned::current() {
        return provisioned::run(config, process).await;
    }
    let mut interrupts = Interrupts::catch()?;
    let _claim = match config.taskmanager.shared_host {
        true => Some(shared_host::claim(&mut config)?),
        false => None,
    };
    let readiness = serve_metrics(&config).await?;
    let handle = TaskManager::start(config, CONNECTORS, crate::develop::infer::on_request).await?;
    readiness.follow(handle.readiness());
    metrics_http::include_workers(handle.worker_metrics());
    tracing::info!(address = %handle.address(), "task manager is up");
    until_drained(&handle, &mut interrupts).await;
    handle.shutdown().await;
    Ok(())
}

/// Waits until a task manager has been told to leave and its jobs have moved.
pub async fn until_drained(handle: &TaskManagerHandle, interrupts: &mut Interrupts) {
    tokio::select! {
        () = interrupts.next() => {}
        () = handle.dismissed() => {
            tracing::warn!("shutting down because the leader's provisioner does not know this task manager (taskmanager.instance)");
            return;
        }
    }
    tokio::select! {
        () = handle.drain() => {}
        () = interrupts.next() => tracing::warn!("received a second signal; shutting down without draining"),
    }
}

pub async fn serve_metrics(config: &Config) -> anyhow::Result<Readiness> {
    let readiness = Readiness::default();
    if let Some(address) = config.metrics_address {
        metrics_http::serve(address, readiness.clone()).await?;
    }
    Ok(readiness)
}
