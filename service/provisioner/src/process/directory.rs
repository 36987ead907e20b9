//! The files of one instance.
//!
//! The process inherits the locked `instance.lock` as its standard input. The lock is therefore
//! held from before the process starts until it exits, whatever happens to its parent.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use weir_common::platform::{short_path, start_ticks};
use weir_common::private_files;

const LOCK: &str = "instance.lock";
const RECORD: &str = "instance.json";
const EXIT_REASON: &str = "exit-reason";
const METRICS_SOCKET: &str = "metrics.sock";
const SOCKET_PATH_MAX: usize = 100;

/// The file on which every job manager that supervises `root` holds a shared lock.
pub(super) fn supervisor_lock(root: &Path) -> PathBuf {
    root.join("supervisor.lock")
}

/// What was last asked of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Intent {
    Run,
    /// Exit after moving its jobs away. Its data is then useless.
    Drain,
    /// Exit at once. Its data may speed up the recovery of its jobs.
    Release,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub name: String,
    pub pool: Option<String>,
    pub intent: Intent,
    pub pid: u32,
    /// Tells the process from a later one with the same ID.
    pub start_ticks: Option<u64>,
    /// Of the binary and the configuration.
    pub fingerprint: u64,
}

/// A path short enough for a Unix socket. Valid while this value lives.
pub(super) struct SocketPath {
    pub path: PathBuf,
    _directory: Option<File>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InstanceDirectory(pub PathBuf);

impl InstanceDirectory {
    pub fn numbered(root: &Path, number: u32) -> Self {
        Self(root.join(number.to_string()))
    }

    /// In the order of their numbers.
    pub fn all(root: &Path) -> io::Result<Vec<Self>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(root)? {
            numbers.extend(entry?.file_name().to_string_lossy().parse::<u32>());
        }
        numbers.sort_unstable();
        let numbered = |number| Self::numbered(root, number);
        Ok(numbers.into_iter().map(numbered).collect())
    }

    /// The task manager's `data_dir`.
    pub fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    /// Prepares the directory for a new process and returns its lock; `None` if it is in use.
    pub fn claim(&self) -> io::Result<Option<File>> {
        private_files::create_directory(&self.0)?;
        let mut options = File::options();
        options.read(true).append(true).create(true);
        let lock = options.open(self.0.join(LOCK))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        for name in [RECORD, EXIT_REASON, METRICS_SOCKET] {
            match fs::remove_file(self.0.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(Some(lock))
    }

    /// Whether a process uses the directory.
    pub fn is_locked(&self) -> bool {
        let lock = File::open(self.0.join(LOCK));
        lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// `None` if it is missing or damaged. The leader then dismisses the process as unknown.
    pub fn record(&self) -> Option<Record> {
        serde_json::from_slice(&fs::read(self.0.join(RECORD)).ok()?).ok()
    }

    pub fn write_record(&self, record: &Record) -> io::Result<()> {
        private_files::write(&self.0.join(RECORD), &serde_json::to_vec(record)?)
    }

    pub fn exit_reason(&self) -> Option<String> {
        let reason = fs::read_to_string(self.0.join(EXIT_REASON)).ok();
        reason.filter(|reason| !reason.is_empty())
    }

    /// Keeps an earlier reason, which the process wrote itself and which says more.
    pub fn write_exit_reason(&self, reason: &str) {
        if self.exit_reason().is_none()
            && let Err(error) = fs::write(self.0.join(EXIT_REASON), reason)
        {
            tracing::debug!(%error, "failed to record why a task manager exited");
        }
    }

    /// Signals the recorded process if it still is the one that uses the directory.
    pub fn signal(&self, record: &Record, signal: Signal) {
        let pid = i32::try_from(record.pid).ok().filter(|pid| *pid > 0);
        if let Some(pid) = pid
            && self.is_locked()
            && start_ticks(record.pid) == record.start_ticks
            && let Err(error) = kill(Pid::from_raw(pid), signal)
        {
            tracing::warn!(%error, "failed to signal task manager {}", record.name);
        }
    }

    pub fn metrics_socket(&self) -> io::Result<SocketPath> {
        let path = self.0.join(METRICS_SOCKET);
        if path.as_os_str().len() <= SOCKET_PATH_MAX {
            return Ok(SocketPath {
                path,
                _directory: None,
            });
        }
        let directory = File::open(&self.0)?;
        Ok(SocketPath {
            path: short_path(&directory).join(METRICS_SOCKET),
            _directory: Some(directory),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn only_the_process_that_uses_the_directory_is_signalled() {
        let root = tempfile::tempdir().unwrap();
        let directory = InstanceDirectory::numbered(root.path(), 1);
        let lock = directory.claim().unwrap().unwrap();
        let mut child = Command::new("sleep").arg("60").stdin(lock).spawn().unwrap();
        assert!(directory.is_locked() && directory.claim().unwrap().is_none());
        let record = Record {
            name: "a".to_owned(),
            pool: None,
            intent: Intent::Run,
            pid: child.id(),
            start_ticks: start_ticks(child.id()),
            fingerprint: 0,
        };
        let earlier_process = Record {
            start_ticks: Some(record.start_ticks.unwrap() - 1),
            ..record.clone()
        };
        directory.signal(&earlier_process, Signal::SIGKILL);
        InstanceDirectory::numbered(root.path(), 2).signal(&record, Signal::SIGKILL);
        directory.signal(&record, Signal::SIGTERM);
        assert_eq!(child.wait().unwrap().signal(), Some(Signal::SIGTERM as i32));
        assert!(!directory.is_locked());
    }

    #[test]
    fn a_socket_can_be_bound_in_a_directory_with_a_long_path() {
        let root = tempfile::tempdir().unwrap();
        let directory = InstanceDirectory(root.path().join("x".repeat(200)));
        private_files::create_directory(&directory.0).unwrap();
        let socket = directory.metrics_socket().unwrap();
        std::os::unix::net::UnixListener::bind(&socket.path).unwrap();
        assert!(directory.0.join(METRICS_SOCKET).exists());
    }
}
