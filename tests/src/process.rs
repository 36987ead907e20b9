//! The binary under test, as a child process with its log in a file.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::sockets;

mod isolation;

pub use isolation::isolate;

/// The binary: `WEIR_BIN`, or the one that cargo built beside this test.
pub fn weir_binary() -> PathBuf {
    if let Some(path) = std::env::var_os("WEIR_BIN") {
        return path.into();
    }
    let test = std::env::current_exe().expect("a test has a path");
    let mut candidates = test.ancestors().map(|directory| directory.join("weir"));
    let binary = candidates.find(|path| path.is_file());
    binary.expect("the binary is not built: run `make debug` first")
}

/// A command of the binary, without the environment's WEIR_ settings and without a way to AWS.
///
/// `WEIR_TEST_MEMORY_BYTES` replaces the default memory budget of every task manager. With 1, every batch evicts all state.
pub fn weir() -> Command {
    weir_at(&weir_binary())
}

/// Like [`weir`], for a program that starts it.
pub fn weir_at(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    for (key, _) in std::env::vars_os() {
        if key.to_string_lossy().starts_with("WEIR_") {
            command.env_remove(key);
        }
    }
    if let Some(bytes) = std::env::var_os("WEIR_TEST_MEMORY_BYTES") {
        command.env("WEIR_TASKMANAGER__MEMORY_BYTES", bytes);
    }
    isolate(&mut command);
    command
}

/// Only root can run a process as another user. A user namespace changes just the name of the same one.
pub fn can_switch_users() -> bool {
    let is_root = Path::new("/proc/self").metadata().unwrap().uid() == 0;
    if !is_root {
        eprintln!("skipped: this test needs root");
    }
    is_root
}

/// Runs a command to its end, killed after `timeout`.
pub fn run(command: &mut Command, timeout: Duration) -> anyhow::Result<Output> {
    run_with_input(command, "", timeout)
}

/// The same with a text on the standard input.
pub fn run_with_input(
    command: &mut Command,
    input: &str,
    timeout: Duration,
) -> anyhow::Result<Output> {
    let dir = tempfile::tempdir()?;
    let (out, err) = (dir.path().join("out"), dir.path().join("err"));
    let script = dir.path().join("in");
    std::fs::write(&script, input)?;
    let mut child = command
        .stdin(File::open(&script)?)
        .stdout(File::create(&out)?)
        .stderr(File::create(&err)?)
        .spawn()
        .context("cannot start")?;
    let timeout = crate::tier::scale_timeout(timeout);
    let deadline = Instant::now() + timeout;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if Instant::now() > deadline {
            child.kill()?;
            child.wait()?;
            let text = std::fs::read_to_string(&err)?;
            anyhow::bail!("{command:?} did not end within {timeout:?}; it said: {text}");
        }
        std::thread::sleep(Duration::from_millis(5));
    };
    Ok(Output {
        status,
        stdout: std::fs::read(&out)?,
        stderr: std::fs::read(&err)?,
    })
}

/// A running process that is killed when it is dropped.
pub struct Process {
    child: Child,
    pub log: PathBuf,
}

impl Process {
    /// Starts it with both outputs appended to `log`.
    pub fn start(command: &mut Command, log: &Path) -> anyhow::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let child = command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file)
            .spawn()
            .with_context(|| format!("cannot start {command:?}"))?;
        Ok(Self {
            child,
            log: log.to_owned(),
        })
    }

    /// The process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }

    /// kill -9, and waits until it is gone.
    pub fn kill_9(&mut self) {
        kill(self.pid(), Signal::SIGKILL).ok();
        self.child.wait().ok();
    }

    pub fn signal(&self, signal: Signal) {
        kill(self.pid(), signal).ok();
    }

    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// The exit code, once the process has exited by itself.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.child.try_wait().ok()??.code()
    }

    /// Whether it waits for TCP connections.
    pub fn listens(&self) -> bool {
        sockets::of(self.id()).iter().any(|socket| socket.listens)
    }

    /// The most memory that it has had.
    pub fn peak_bytes(&self) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).ok()?;
        let kib = status.split_once("VmHWM:")?.1.split_whitespace().next()?;
        Some(kib.parse::<u64>().ok()? << 10)
    }

    pub fn log_text(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        kill(self.pid(), Signal::SIGCONT).ok();
        self.kill_9();
        // The log is removed with the test's directory.
        print_problems_after_failure(&self.log);
    }
}

/// Prints the last warnings and errors of a log, if the test is failing.
pub fn print_problems_after_failure(path: &Path) {
    if std::thread::panicking() {
        let log = std::fs::read_to_string(path).unwrap_or_default();
        let is_problem = |line: &&str| line.contains(" WARN ") || line.contains(" ERROR ");
        let problems: Vec<_> = log.lines().filter(is_problem).collect();
        for line in &problems[problems.len().saturating_sub(10)..] {
            eprintln!("{}: {line}", path.display());
        }
    }
}
