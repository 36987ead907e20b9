//! `weir serve`: the whole service on one machine.

pub mod addresses;
mod data_directory;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::{Args, ValueHint};
use weir_common::config::{Config, JobManagerConfig, ProvisionerBackend};

use crate::cluster::backend::local;
use crate::cluster::roles;
use crate::process::Interrupts;
use addresses::Addresses;
use data_directory::DataDirectory;

#[derive(Debug, Clone, Args)]
pub struct ServeArgs {
    /// Directory for applications, checkpoints and snapshots [default: weir-data].
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub data_dir: Option<PathBuf>,
    /// Address for the dashboard, the HTTP APIs and /metrics [default: 127.0.0.1:8081].
    #[arg(long, value_name = "HOST:PORT", value_parser = addresses::parse)]
    pub http: Option<SocketAddr>,
    /// Address for clients and task managers [default: 127.0.0.1:6123].
    #[arg(long, value_name = "HOST:PORT", value_parser = addresses::parse)]
    pub grpc: Option<SocketAddr>,
}

/// The configuration of `weir serve` before the file, the environment and flags apply.
pub fn defaults() -> Config {
    let mut config = Config::default();
    config.provisioner.backend = ProvisionerBackend::Process;
    config.provisioner.spare_slots = 1;
    config.provisioner.start_timeout_ms = 30_000;
    config.taskmanager.slots = 8;
    config
}

/// Runs until SIGTERM or Ctrl-C.
pub async fn run(mut config: Config, args: ServeArgs) -> anyhow::Result<()> {
    let interrupts = Interrupts::catch()?;
    ensure!(
        config.jobmanager.peers.len() <= 1,
        "`weir serve` runs a single job manager, but jobmanager.peers lists several; remove the \
         key, or use `weir cluster jobmanager`"
    );
    let addresses = Addresses::choose(&config, &args)?;
    let port = config.taskmanager.bind.port();
    if ![0, defaults().taskmanager.bind.port()].contains(&port) {
        tracing::warn!(
            "the port {port} of taskmanager.bind is ignored, because each task manager of `weir serve` takes a free one"
        );
    }
    let directory = DataDirectory::open(args.data_dir.as_deref()).await?;
    directory.configure(&mut config)?;
    weir_access::ensure_cluster_token(&mut config, directory.path())?;
    config
        .metrics_address
        .take_if(|address| *address == addresses.http);
    let (socket, addresses) = addresses.listen().await?;
    let listener = weir_gateway::Listener::new(&config, socket)?;
    let banner = banner(&config, directory.path(), addresses.grpc, &listener.url());
    config.jobmanager.bind = addresses.grpc;
    config.jobmanager.peers.clear();

    roles::job_manager(config, Some(listener), &banner, interrupts).await
}

fn banner(config: &Config, directory: &Path, grpc: SocketAddr, url: &str) -> String {
    let flag = match local(grpc) {
        address if address == JobManagerConfig::default().bind => String::new(),
        address => format!(" --jobmanager {address}"),
    };
    let served = match config.serves_gateway() {
        true => "dashboard, MSF API, Flink REST API, SQL Gateway, /metrics",
        false => "/healthz, /metrics",
    };
    format!(
        "Weir is running. Press Ctrl-C to stop it.\n  \
         Data directory: {}\n  \
         gRPC:           {grpc}\n  \
         HTTP:           {url} ({served})\n\
         Deploy an application with: weir app deploy job.sql --name my-app{flag}\n",
        directory.display(),
    )
}
