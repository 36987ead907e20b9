//! A running `weir worker`, with the processes that it has started and its directory.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use weir_common::config::Config;

use super::DIRECTORY_PREFIX;
use super::cause::Cause;
use super::output::Output;
use super::protocol::{Assignment, WorkerSpec};
use super::sizing::{self, Memory, TEMPORARY};
use crate::node::Node;

/// How long a process may take to exit after it has announced that, such as for shutdown hooks.
const EXIT_GRACE: Duration = Duration::from_secs(5);
/// A process that has left the worker's process group can keep the pipes open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// A worker's own directory. It is removed when this is dropped.
pub struct Directory {
    node: Arc<Node>,
    path: PathBuf,
}

impl Directory {
    pub fn create(node: &Arc<Node>) -> io::Result<Self> {
        let name = format!("{DIRECTORY_PREFIX}-{}", uuid::Uuid::new_v4().simple());
        let path = std::path::absolute(node.folder.join(name))?;
        std::fs::create_dir_all(path.join(TEMPORARY))?;
        let node = Arc::clone(node);
        Ok(Self { node, path })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.node.remove_later(&self.path);
    }
}

/// How to start a worker.
pub struct Launch<'a> {
    pub parent: &'a Config,
    pub directory: &'a Path,
    /// The job under which its output is logged.
    pub job: &'a str,
    pub slots: usize,
    pub memory: Memory,
}

/// Dropping it kills the process group.
pub struct Process {
    child: Child,
    /// Absent once the group has been killed, because its ID may then be reused.
    group: Option<Pid>,
    copying: JoinSet<()>,
    last_words: watch::Receiver<Option<Cause>>,
}

impl Process {
    /// Returns the process and the socket on which it reports. It exits if the socket is closed.
    pub async fn start(
        launch: &Launch<'_>,
        assignment: Assignment,
    ) -> io::Result<(Self, UnixStream)> {
        let (mut socket, other) = UnixStream::pair()?;
        let other = other.into_std()?;
        other.set_nonblocking(false)?;
        let child = command(launch)?.stdin(OwnedFd::from(other)).spawn()?;
        let process = Self::watch(child, launch);
        let mut line = serde_json::to_vec(&spec(launch, assignment))?;
        line.push(b'\n');
        timeout(START_TIMEOUT, socket.write_all(&line)).await??;
        Ok((process, socket))
    }

    fn watch(mut child: Child, launch: &Launch<'_>) -> Self {
        let (sender, last_words) = watch::channel(None);
        let output = Output {
            job: launch.job.into(),
            heap_bytes: launch.memory.heap_bytes,
            last_words: sender,
        };
        let mut copying = JoinSet::new();
        if let Some(pipe) = child.stdout.take() {
            copying.spawn(output.clone().copy_stdout(pipe));
        }
        if let Some(pipe) = child.stderr.take() {
            copying.spawn(output.log_stderr(pipe));
        }
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        Self {
            child,
            group: id.map(Pid::from_raw),
            copying,
            last_words,
        }
    }

    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until the process has exited, or should have. To be followed by [`Self::finish`].
    pub async fn exiting(&mut self) {
        let last_words = &mut self.last_words;
        let overdue = async {
            // The output also ends if the program closes it, which is no reason to kill it.
            if last_words.wait_for(Option::is_some).await.is_err() {
                std::future::pending::<()>().await;
            }
            sleep(EXIT_GRACE).await;
        };
        tokio::select! {
            _ = self.child.wait() => {}
            () = overdue => {}
        }
    }

    /// Kills whatever is left, and logs the remaining output.
    pub async fn finish(mut self) -> Ended {
        self.kill();
        let status = timeout(START_TIMEOUT, self.child.wait()).await;
        let drained = async { while self.copying.join_next().await.is_some() {} };
        let _ = timeout(DRAIN_TIMEOUT, drained).await;
        let last_words = self.last_words.borrow().clone();
        Ended {
            status: status.ok().and_then(Result::ok),
            last_words,
        }
    }

    fn kill(&mut self) {
        if let Some(group) = self.group.take() {
            // This fails only if the whole group has already exited.
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// How a process has ended.
pub struct Ended {
    /// Absent if even SIGKILL did not end it in time.
    pub status: Option<ExitStatus>,
    pub last_words: Option<Cause>,
}

impl Ended {
    pub fn cause(self) -> Cause {
        let cause = self.last_words.or(self.status.map(Cause::of_status));
        cause.unwrap_or_else(Cause::unresponsive)
    }
}

fn spec(launch: &Launch<'_>, assignment: Assignment) -> WorkerSpec {
    let Launch {
        parent,
        directory,
        slots,
        memory,
        ..
    } = *launch;
    WorkerSpec {
        config: sizing::worker_config(parent, directory, slots, memory),
        jvm_options: sizing::jvm_options(memory, directory, &parent.taskmanager.data_dir),
        assignment,
    }
}

fn command(launch: &Launch<'_>) -> io::Result<Command> {
    let mut command = Command::new(weir_common::platform::own_executable());
    for (name, _) in std::env::vars_os() {
        if !sizing::is_inherited(&name.to_string_lossy(), launch.parent) {
            command.env_remove(name);
        }
    }
    command
        .arg0("weir")
        .args(["worker", launch.job])
        .env("TMPDIR", launch.directory.join(TEMPORARY))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0);
    Ok(command)
}
