//! What runs in the worker process: its link to the parent, and a task manager for one job.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{getpgrp, getpid};
use tokio::net::TcpListener;
use tonic::service::interceptor::InterceptedService;
use weir_common::config::Config;
use weir_common::ids::LeaderTerm;
use weir_connectors_api::ConnectorRegistry;
use weir_operators::lease::Lease;
use weir_proto::transport::{self, ClientCertificates, TransportError};
use weir_proto::v1;

use crate::control::node::Node;
use crate::control::server::{self, StartError};
use crate::memory;
use crate::network::leader::{Client, Connection};
use crate::network::loopback::{self, Gate};
use crate::runtime::resources::Identity;
use crate::runtime::resources::options::{Hosting, TaskManagerOptions};
use crate::runtime::worker::protocol::{JobAssignment, Report, WorkerSpec};
use crate::runtime::worker::{flink_metrics, stuck};

const REPORT_INTERVAL: Duration = Duration::from_millis(200);
const MIN_ALIGNMENT_INTERVAL: Duration = Duration::from_millis(10);
const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// A larger page is not exported, so that it cannot displace the reports.
const METRICS_BYTES: usize = 32 << 20;

/// Why a worker process cannot do its work.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// Standard input is not a task manager's socket.
    #[error("only a task manager can start 'weir worker': {0}")]
    NoParent(io::Error),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The task manager that started this process.
pub struct Parent {
    socket: Arc<UnixStream>,
    /// As of its answer to the last report.
    lease: Lease,
}

impl Parent {
    /// Reads the specification from standard input. From now on, this process and its children end
    /// when the task manager does. Blocks.
    pub fn attach() -> Result<(Self, WorkerSpec), WorkerError> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        socket.peer_addr().map_err(WorkerError::NoParent)?;
        let mut line = String::new();
        BufReader::new(&socket).read_line(&mut line)?;
        let spec: WorkerSpec =
            serde_json::from_str(&line).map_err(|error| WorkerError::NoParent(error.into()))?;
        weir_flink::set_process_options(spec.jvm_options.clone());
        weir_flink::set_s3_defaults(&spec.config.s3);
        let socket = Arc::new(socket);
        let (watched, directory) = (
            Arc::clone(&socket),
            spec.config.taskmanager.data_dir.clone(),
        );
        let lease = Lease::default();
        let renewed = lease.clone();
        std::thread::Builder::new()
            .name("parent-watch".to_owned())
            .spawn(move || end_with_parent(&watched, &renewed, directory))?;
        Ok((Self { socket, lease }, spec))
    }

    /// Reports that the result of planning is written, and waits to be ended.
    pub async fn finish_planning(self) -> Result<(), WorkerError> {
        self.send(&Report::default()).await?;
        std::future::pending().await
    }

    /// Runs the job's attempts until this process is ended. `metrics` renders its Prometheus page.
    pub async fn host(
        self,
        config: &Config,
        job: JobAssignment,
        connectors: ConnectorRegistry,
        metrics: impl Fn(&str) -> String,
    ) -> Result<(), WorkerError> {
        let job_id = job.job_id.clone();
        let (listener, address) = loopback::listen().await?;
        let node = start_node(config, job, connectors, listener)?;
        flink_metrics::start(job_id.clone(), config.worker.max_metric_series)?;
        let registry = node.jobs.registry();
        let mut metrics_due = Instant::now();
        loop {
            node.resources.leader.lease.set_end_ms(self.lease.end_ms());
            let mut report = Report {
                address: address.clone(),
                running: registry.running(),
                metrics: None,
            };
            if Instant::now() >= metrics_due {
                metrics_due = Instant::now() + METRICS_INTERVAL;
                memory::report::report(&node.resources.pools, registry.operator_bytes());
                report.metrics = Some(metrics(&job_id)).filter(|it| it.len() <= METRICS_BYTES);
            }
            self.send(&report).await?;
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    async fn send(&self, report: &Report) -> io::Result<()> {
        let (socket, frame) = (Arc::clone(&self.socket), report.to_frame());
        let written = tokio::task::spawn_blocking(move || (&*socket).write_all(&frame)).await?;
        if written.is_err() {
            // The parent is gone. Exiting now would cut the cleanup short.
            std::future::pending::<()>().await;
        }
        Ok(())
    }
}

fn end_with_parent(mut socket: &UnixStream, lease: &Lease, directory: PathBuf) {
    // The parent answers each report with the end of its lease, until it closes the socket.
    let mut end_ms = [0; 8];
    while socket.read_exact(&mut end_ms).is_ok() {
        lease.set_end_ms(i64::from_le_bytes(end_ms));
    }
    // If this fails, the next task manager in the data directory removes it.
    let _ = std::fs::remove_dir_all(directory);
    if getpgrp() == getpid() {
        let _ = killpg(getpid(), Signal::SIGKILL);
    }
    std::process::exit(1);
}

fn start_node(
    config: &Config,
    job: JobAssignment,
    connectors: ConnectorRegistry,
    listener: TcpListener,
) -> Result<Arc<Node>, WorkerError> {
    let mut options = TaskManagerOptions::from_config(config, connectors);
    if let Some(access) = job.access {
        options.job_access = access.into_job_access(config);
    }
    options.config.jobmanagers = vec![job.relay.clone()];
    options.hosting = Hosting::Worker {
        relay: job.relay.clone(),
    };
    options.hosted.working_set_bytes = Some(job.state_cache_bytes);
    options.hosted.on_stuck = Some(Arc::new(stuck::end_process));
    let credentials = loopback::credentials(&job.token)?;
    let relay = loopback::connect(&credentials, &job.relay)?;
    let identity = Identity {
        id: job.task_manager_id,
        address: job.task_manager_address,
        credentials,
    };
    let node = Node::new(options, identity).map_err(StartError::from)?;
    let client = crate::network::leader::client_of(relay);
    tokio::spawn(align_watermarks(Arc::clone(&node), client.clone()));
    // The relay follows the real leader, and fills in its term.
    node.resources.leader.set(Some(Connection {
        address: job.relay,
        term: LeaderTerm(0),
        client,
    }));
    let (control, exchange) = server::services(&node);
    let gate = Gate::new(&job.token);
    let router = loopback::server()
        .add_service(InterceptedService::new(control, gate.clone()))
        .add_service(InterceptedService::new(exchange, gate));
    let incoming = transport::incoming(listener, None, ClientCertificates::Optional);
    tokio::spawn(router.serve_with_incoming(incoming));
    Ok(node)
}

/// Exchanges the watermarks of aligned native sources with the relay.
async fn align_watermarks(node: Arc<Node>, mut relay: Client) {
    let registry = node.jobs.registry();
    loop {
        let wanted = registry.alignment().interval;
        let pause = wanted.unwrap_or(REPORT_INTERVAL);
        tokio::time::sleep(pause.clamp(MIN_ALIGNMENT_INTERVAL, REPORT_INTERVAL)).await;
        let request = v1::HeartbeatRequest {
            aligned: registry.alignment().groups,
            ..Default::default()
        };
        if !request.aligned.is_empty()
            && let Ok(response) = relay.heartbeat(request).await
        {
            registry.align(&response.get_ref().aligned);
        }
    }
}
