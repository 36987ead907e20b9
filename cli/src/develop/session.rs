//! `weir session`: holds the SQL session of the Python client, which starts it as a child process.
//!
//! It serves `SqlService` in the Connect protocol, and passes calls of other services to the cluster. Standard input is the
//! listening Unix socket, in a private directory.

use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::extract::{DefaultBodyLimit, Request};
use clap::Args;
use nix::unistd::getppid;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use weir_access::Principal;
use weir_client::Client;
use weir_common::config::Config;
use weir_proto::v1::sql_service_server::SqlServiceServer;
use weir_session::{JavaProvider, Remains, SqlApi};
use weir_sql::java::JavaResolver;

use crate::args::{RowFormat, SqlCommand, parallelism};
use crate::client::embedded::EmbeddedCluster;
use crate::code::java;
use crate::develop::sql::{self, Job, SqlShell};
use crate::process::Interrupts;

const PARENT_POLL: Duration = Duration::from_millis(100);
/// A pickled function can be large.
const REQUEST_BYTES_MAX: usize = 1 << 30;

#[derive(Debug, Clone, Args)]
pub struct SessionArgs {
    /// Exit when this process is no longer the parent.
    #[arg(long, value_name = "PID")]
    parent: i32,
    /// Comma-separated job managers. Default: an embedded cluster.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    jobmanager: Vec<String>,
    /// Default parallelism of jobs.
    #[arg(long, value_name = "N", value_parser = parallelism())]
    parallelism: Option<u32>,
    /// Apply a setting as SET does. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
}

/// Runs until SIGTERM or the end of the parent. After SIGUSR1, it first lets the embedded cluster's INSERT jobs commit their output.
pub async fn run(mut config: Config, args: SessionArgs) -> anyhow::Result<()> {
    let mut interrupts = Interrupts::catch()?;
    let listener =
        inherited_listener().context("standard input must be a listening Unix socket")?;
    let address = listener.local_addr()?;
    let command = SqlCommand {
        format: RowFormat::Json,
        parallelism: args.parallelism,
        settings: args.settings,
        jobmanager: args.jobmanager,
        quiet: true,
        ..SqlCommand::default()
    };
    let embedded = sql::start_embedded(&mut config, &command).await?;
    let ended = async {
        tokio::select! {
            () = interrupts.next() => {}
            () = orphaned(args.parent) => {}
        }
    };
    let served = serve(config, &command, embedded.as_ref(), listener, ended).await;
    if let Some(embedded) = embedded {
        embedded.shutdown().await;
    }
    remove_directory(address.as_pathname());
    served
}

fn inherited_listener() -> std::io::Result<UnixListener> {
    let listener =
        std::os::unix::net::UnixListener::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    listener.local_addr()?;
    // Child processes must not inherit it.
    rustix::stdio::dup2_stdin(std::fs::File::open("/dev/null")?)?;
    listener.set_nonblocking(true)?;
    UnixListener::from_std(listener)
}

/// A pipe would stay open in the parent's forks, and PR_SET_PDEATHSIG fires when the starting thread ends.
async fn orphaned(parent: i32) {
    while getppid().as_raw() == parent {
        tokio::time::sleep(PARENT_POLL).await;
    }
}

/// A parent that was killed cannot delete the socket's directory, which also holds its registered tables.
fn remove_directory(socket: Option<&Path>) {
    let is_own = |directory: &&Path| {
        let name = directory.file_name().unwrap_or_default();
        name.to_string_lossy().starts_with("weir-session-")
    };
    if let Some(directory) = socket.and_then(Path::parent).filter(is_own) {
        std::fs::remove_dir_all(directory).ok();
    }
}

async fn serve(
    config: Config,
    command: &SqlCommand,
    embedded: Option<&EmbeddedCluster>,
    listener: UnixListener,
    ended: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let mut ended = std::pin::pin!(ended);
    let mut finishing = signal(SignalKind::user_defined1())?;
    let java = sql::java_resolver(&config, command)?;
    let opened = sql::open_shell(config, command, true, embedded, java, Interrupts::catch()?);
    let shell = tokio::select! {
        biased;
        () = &mut ended => return Ok(()),
        shell = opened => shell?,
    };
    let cluster = shell.runner.client.clone();
    let java = Arc::new(Java(shell.java.clone()));
    let api = Arc::new(SqlApi::local(cluster.clone(), shell.session.clone(), java));
    tokio::spawn(axum::serve(listener, routes(api.clone(), cluster.client)).into_future());
    let finishes = tokio::select! {
        biased;
        _ = finishing.recv() => true,
        () = &mut ended => false,
    };
    let remains = api.shut_down().await;
    let Some(embedded) = embedded.filter(|_| finishes) else {
        return Ok(());
    };
    tokio::select! {
        biased;
        () = ended => anyhow::bail!("the session was interrupted while it closed, so its output may be incomplete"),
        finished = finish_jobs(shell, remains, embedded) => finished,
    }
}

fn routes(api: Arc<SqlApi>, cluster: Client) -> axum::Router {
    let sessions = SqlServiceServer::from_arc(api).max_decoding_message_size(REQUEST_BYTES_MAX);
    let sessions = Client::local(sessions);
    let direct = move |mut request: Request| {
        let is_sql = request.uri().path().starts_with("/api/weir.v1.SqlService/");
        let client = if is_sql { &sessions } else { &cluster };
        request.extensions_mut().insert(client.clone());
        std::future::ready(request)
    };
    weir_gateway::connect_routes()
        .layer(axum::middleware::map_request(direct))
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
}

async fn finish_jobs(
    mut shell: SqlShell,
    remains: Remains,
    embedded: &EmbeddedCluster,
) -> anyhow::Result<()> {
    if let Some(options) = remains.options {
        shell.session.restore_options(options);
    }
    for job in remains.jobs {
        shell.detached.add(Job::new(job, &shell.runner.client));
    }
    shell.detached.forget_completed(&mut shell.runner).await;
    sql::close_shell(&mut shell, Some(&embedded.savepoint_directory())).await
}

/// Reads the jars of this machine.
struct Java(Arc<java::Resolver>);

impl JavaProvider for Java {
    fn resolver(
        &self,
        _: &Principal,
        profile: &str,
    ) -> Result<Arc<dyn JavaResolver>, tonic::Status> {
        self.0.set_profile(profile);
        self.0.refresh();
        Ok(self.0.clone())
    }
}
