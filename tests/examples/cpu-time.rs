//! Runs a test for cargo-nextest, and appends its CPU time to `$WEIR_TIMINGS/cpu.tsv`.
//!
//! The time includes the processes and servers that the test starts and ends, but no shared server.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context;
use nix::sys::prctl::set_child_subreaper;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

fn main() -> anyhow::Result<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments
        .next()
        .context("usage: cpu-time PROGRAM [ARGUMENT...]")?;
    // The time of a process counts for the one that reaps it, and servers outlive their start scripts.
    set_child_subreaper(true)?;
    let test = Command::new(program).args(arguments).spawn()?.id();
    let test = Pid::from_raw(test.try_into()?);
    let code = loop {
        match waitpid(None, None)? {
            WaitStatus::Exited(pid, code) if pid == test => break code,
            WaitStatus::Signaled(pid, signal, _) if pid == test => {
                eprintln!("the test was ended by {signal}");
                break 128 + signal as i32;
            }
            _ => {}
        }
    };
    let reap = || waitpid(None, Some(WaitPidFlag::WNOHANG));
    while reap().is_ok_and(|status| status != WaitStatus::StillAlive) {}
    // The name is not set while tests are listed.
    if let Ok(name) = std::env::var("NEXTEST_TEST_NAME") {
        record(&name)?;
    }
    Ok(u8::try_from(code)?.into())
}

fn record(name: &str) -> anyhow::Result<()> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let millis = (usage.user_time() + usage.system_time()).num_milliseconds();
    let binary = std::env::var("NEXTEST_BINARY_ID")?;
    let path = Path::new(&std::env::var("WEIR_TIMINGS")?).join("cpu.tsv");
    let mut file = File::options().create(true).append(true).open(path)?;
    // One write, because other tests append at the same time.
    Ok(file.write_all(format!("{binary}\t{name}\t{millis}\n").as_bytes())?)
}
