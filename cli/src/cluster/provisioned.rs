//! A task manager that is a child process of a job manager.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use weir_common::config::Config;
use weir_connectors::CONNECTORS;
use weir_provisioner::process::Provisioned;
use weir_taskmanager::TaskManager;

use crate::cluster::roles;
use crate::process::Interrupts;
use crate::process::metrics_http::{self, Metrics};

/// An orphan has no parent to kill it, so it exits even if a subtask is stuck.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

pub async fn run(config: Config, process: Provisioned) -> anyhow::Result<()> {
    let result = run_supervised(config, &process).await;
    if let Err(error) = &result {
        process.report_failure(&error.to_string());
    }
    result
}

async fn run_supervised(config: Config, process: &Provisioned) -> anyhow::Result<()> {
    let mut interrupts = Interrupts::catch()?;
    let mut hangup = signal(SignalKind::hangup())?;
    let metrics = Metrics::install()?;
    match process.listen_for_scrapes() {
        Ok(listener) => metrics.serve_to_parent(listener),
        Err(error) => tracing::warn!(%error, "this task manager's metrics are not available"),
    }
    let orphan_timeout = Duration::from_millis(config.provisioner.process.orphan_timeout_ms);
    let handle = TaskManager::start(config, CONNECTORS, crate::develop::infer::on_request).await?;
    metrics_http::include_workers(handle.worker_metrics());
    tokio::select! {
        () = roles::until_drained(&handle, &mut interrupts) => {}
        _ = hangup.recv() => {}
        () = process.orphaned(orphan_timeout) => {
            tracing::warn!("shutting down because the job manager that started this task manager is gone");
        }
    }
    let shutdown = tokio::time::timeout(SHUTDOWN_TIMEOUT, handle.shutdown());
    if shutdown.await.is_err() {
        tracing::warn!("timed out waiting for subtasks to stop");
        // Dropping the slots would wait for their threads.
        std::process::exit(1);
    }
    Ok(())
}
