//! Ends a worker whose Java code ignores a cancellation.

use std::io::{self, Write};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::getpid;
use weir_jvm::{Endpoint, Jvm};

use crate::runtime::resources::hosted_options::Stuck;

const BLOCKED_THREADS: &str = "weir.host.observe.BlockedThreads";
/// The JVM may be too stuck to answer.
const STACKS_TIMEOUT: Duration = Duration::from_secs(2);

/// Uses SIGKILL, because `exit` would run destructors under the JVM's threads.
pub fn end_process(stuck: Stuck) {
    let message = format!("{} (worker.cancel_timeout_ms)", stuck.message);
    let line = serde_json::json!({"cause": "stuck", "message": message});
    // The process ends even if the parent no longer reads.
    let _ = io::stderr().write_all(format!("\n{line}\n").as_bytes());
    log_stacks();
    let _ = kill(getpid(), Signal::SIGKILL);
}

/// Best effort, so errors are ignored.
fn log_stacks() {
    let Some(jvm) = Jvm::current() else {
        return;
    };
    let (done, logged) = mpsc::channel();
    let log = move || done.send(jvm.run(BLOCKED_THREADS, Arc::new(Closed)).is_ok());
    let _ = std::thread::Builder::new().spawn(log);
    let _ = logged.recv_timeout(STACKS_TIMEOUT);
}

struct Closed;

impl Endpoint for Closed {}
