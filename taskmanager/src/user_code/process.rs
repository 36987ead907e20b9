//! A worker process, together with the processes that it starts.

use std::io;
use std::os::fd::OwnedFd;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStderr, ChildStdout};
use tokio::task::JoinSet;
use tokio::time::timeout;

const REAP_TIMEOUT: Duration = Duration::from_secs(20);
/// A process that has left the worker's process group can keep the pipes open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// Dropping it kills the process group.
pub struct Process {
    child: Child,
    id: Pid,
    /// After that, the group's ID may be reused.
    is_killed: bool,
    copying: JoinSet<()>,
}

impl Process {
    /// Starts the command in a new process group, and runs `copy` on its output.
    ///
    /// The returned socket is the worker's standard input, so nothing that it prints can reach it.
    pub fn start<Copy: Future<Output = ()> + Send + 'static>(
        command: Command,
        copy: impl FnOnce(ChildStdout, ChildStderr) -> Copy,
    ) -> io::Result<(Self, UnixStream)> {
        let (own, other) = std::os::unix::net::UnixStream::pair()?;
        own.set_nonblocking(true)?;
        let socket = UnixStream::from_std(own)?;
        let mut child = tokio::process::Command::from(command)
            .stdin(OwnedFd::from(other))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let id = child.id().and_then(|id| i32::try_from(id).ok());
        let id = id.ok_or_else(|| io::Error::other("a new process has no ID"))?;
        let mut copying = JoinSet::new();
        if let Some((stdout, stderr)) = child.stdout.take().zip(child.stderr.take()) {
            copying.spawn(copy(stdout, stderr));
        }
        let process = Self {
            child,
            id: Pid::from_raw(id),
            is_killed: false,
            copying,
        };
        Ok((process, socket))
    }

    pub fn id(&self) -> Pid {
        self.id
    }

    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Does nothing if the process has exited.
    pub fn signal(&self, signal: Signal) {
        if self.child.id().is_some() {
            let _ = kill(self.id, signal);
        }
    }

    /// Waits until the worker itself has exited. Cancel-safe.
    pub async fn exited(&mut self) -> Option<ExitStatus> {
        self.child.wait().await.ok()
    }

    /// Kills whatever is left, and copies the remaining output. The status is absent if even
    /// SIGKILL did not end the worker in time.
    pub async fn finish(mut self) -> Option<ExitStatus> {
        self.kill();
        let status = timeout(REAP_TIMEOUT, self.exited()).await;
        let _ = timeout(OUTPUT_TIMEOUT, self.copying.join_next()).await;
        status.ok().flatten()
    }

    fn kill(&mut self) {
        if !std::mem::replace(&mut self.is_killed, true) {
            // This fails only if the whole group has already exited.
            let _ = killpg(self.id, Signal::SIGKILL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
