//! `weir session`: holds the SQL session of the Python client, which starts it as a child process.
//!
//! Standard input is a listening Unix socket in a private directory. A connection carries one request and its replies (`wire`), and
//! closing it cancels the request. Both sides ship in one wheel, so the protocol is not versioned.
//!
//! | Request | Replies |
//! | --- | --- |
//! | `hello` | The cluster's address |
//! | `execute` | One per statement, then `end`. A query is only planned. |
//! | `fetch` | The job ID of a planned query, its rows as Arrow IPC, then `end` |
//! | `inline` | The script with its parameters as literals |
//! | `register_function` | `end` |
//! | `wait` | A job's summary once it has ended |
//! | `finish` | `end`, once the embedded cluster's INSERT jobs have committed their output |

mod execute;
mod fetch;
mod final_rows;
mod output;
mod parameters;
mod state;
mod wire;

use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use nix::unistd::getppid;
use serde_json::json;
use tokio::net::{UnixListener, UnixStream};
use tokio::runtime::Handle;
use tokio::sync::watch;
use weir_common::config::Config;

use crate::args::{ResultMode, RowFormat, SqlCommand, parallelism};
use crate::client::embedded::EmbeddedCluster;
use crate::develop::sql;
use crate::process::Interrupts;
use state::State;
use wire::{Peer, Request};

const PARENT_POLL: Duration = Duration::from_millis(100);
/// How long requests may take to cancel their jobs on exit.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(10);
/// Syntax trees are cloned and dropped recursively, as on the main thread of `weir sql`.
const STACK_BYTES: usize = 8 << 20;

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

/// Runs until SIGTERM or the end of the parent.
pub async fn run(mut config: Config, args: SessionArgs) -> anyhow::Result<()> {
    let mut interrupts = Interrupts::catch()?;
    let listener =
        inherited_listener().context("standard input must be a listening Unix socket")?;
    let command = SqlCommand {
        file: None,
        execute: None,
        flink: None,
        init: Vec::new(),
        result: ResultMode::Table,
        format: RowFormat::Json,
        parallelism: args.parallelism,
        settings: args.settings,
        property: Vec::new(),
        jobmanager: args.jobmanager,
        quiet: true,
    };
    let embedded = sql::start_embedded(&mut config, &command).await?;
    let (exiting, _) = watch::channel(false);
    let served = tokio::select! {
        served = serve(config, &command, embedded.as_ref(), &listener, &exiting) => served,
        () = interrupts.next() => Ok(()),
        () = orphaned(args.parent) => Ok(()),
    };
    exiting.send_replace(true);
    tokio::time::timeout(CANCEL_TIMEOUT, exiting.closed())
        .await
        .ok();
    if let Some(embedded) = embedded {
        embedded.shutdown().await;
    }
    remove_directory(&listener);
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
fn remove_directory(listener: &UnixListener) {
    let Ok(address) = listener.local_addr() else {
        return;
    };
    let is_own = |directory: &&Path| {
        let name = directory.file_name().unwrap_or_default();
        name.to_string_lossy().starts_with("weir-session-")
    };
    if let Some(directory) = address.as_pathname().and_then(Path::parent).filter(is_own) {
        std::fs::remove_dir_all(directory).ok();
    }
}

async fn serve(
    config: Config,
    command: &SqlCommand,
    embedded: Option<&EmbeddedCluster>,
    listener: &UnixListener,
    exiting: &watch::Sender<bool>,
) -> anyhow::Result<()> {
    let java = sql::java_resolver(&config, command)?;
    let shell =
        sql::open_shell(config, command, true, embedded, java, Interrupts::catch()?).await?;
    let state = Arc::new(State::new(shell, embedded));
    loop {
        let connection = match listener.accept().await {
            Ok((connection, _)) => connection,
            Err(error) => {
                tracing::error!("cannot accept a request: {error}");
                tokio::time::sleep(PARENT_POLL).await;
                continue;
            }
        };
        let (state, exiting, runtime) = (state.clone(), exiting.subscribe(), Handle::current());
        // A thread per request, because planning blocks.
        let thread = std::thread::Builder::new()
            .name("weir-request".to_owned())
            .stack_size(STACK_BYTES);
        if let Err(error) =
            thread.spawn(move || runtime.block_on(answer(&state, connection, exiting)))
        {
            tracing::error!("cannot start a thread for a request: {error}");
        }
    }
}

async fn answer(state: &State, connection: UnixStream, exiting: watch::Receiver<bool>) {
    let Ok((request, mut peer)) = wire::accept(connection, exiting).await else {
        return;
    };
    let last = match dispatch(state, &request, &mut peer).await {
        Ok(reply) => reply,
        // A reply may have been cut off in the middle, so nothing can follow it.
        Err(error) if error.is::<wire::Cancelled>() => return,
        Err(error) => crate::output::errors::to_json(&error),
    };
    peer.send(&last, &[]).await.ok();
}

/// Returns the last reply.
async fn dispatch(
    state: &State,
    request: &Request,
    peer: &mut Peer,
) -> anyhow::Result<serde_json::Value> {
    match request.text("type")? {
        "hello" => return Ok(json!({ "address": state.embedded_address() })),
        "wait" => {
            let ended = execute::wait_for_end(&state.cluster, request.text("job_id")?);
            return Ok(weir_status::job::summary(
                &peer.departure.guard(ended).await?,
            ));
        }
        "inline" => return Ok(json!({ "sql": execute::inline(request)? })),
        "execute" => execute::run(state, request, peer).await?,
        "fetch" => fetch::run(state, request, peer).await?,
        "register_function" => {
            peer.departure
                .guard(execute::register_function(state, request))
                .await?
        }
        "finish" => peer.departure.guard(state.finish_jobs()).await?,
        other => anyhow::bail!(
            "unknown request '{other}'; the Python package and the weir binary are of different releases"
        ),
    }
    Ok(json!({ "type": "end" }))
}
