//! Counts of events, from `perf stat`. They vary far less between runs than CPU time does.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::process::{Process, Usage, run};

const PROBE_GROUP: &str = "weir_bench";
/// What Rust's allocator, librdkafka and RocksDB call.
const ALLOCATORS: [&str; 7] = [
    "mi_malloc_aligned",
    "mi_zalloc_aligned",
    "mi_realloc_aligned",
    "malloc",
    "calloc",
    "realloc",
    "_Znwm",
];
const PROBE_TIMEOUT: Duration = Duration::from_secs(120);
/// `perf` needs this time to attach to every thread.
const ATTACH_WAIT: Duration = Duration::from_millis(500);

/// A count is absent if it was not asked for, or if the machine lacks the counter or denies access to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Counts {
    pub instructions: Option<u64>,
    pub context_switches: Option<u64>,
    pub allocations: Option<u64>,
}

impl Counts {
    /// Reads lines of `COUNT,UNIT,EVENT,...`.
    fn parse(text: &str) -> Self {
        let total = |prefix: &str| {
            let counts = text.lines().filter_map(|line| {
                let (count, rest) = line.split_once(",,")?;
                count
                    .parse::<u64>()
                    .ok()
                    .filter(|_| rest.starts_with(prefix))
            });
            counts.reduce(|sum, count| sum + count)
        };
        Self {
            instructions: total("instructions"),
            context_switches: total("context-switches"),
            allocations: total(PROBE_GROUP),
        }
    }
}

/// Counts the events of all threads of some processes.
pub struct Counters {
    perf: Process,
    directory: TempDir,
}

impl Counters {
    /// Allocations need [`AllocationProbes`].
    pub fn start(processes: &[Usage], with_allocations: bool) -> anyhow::Result<Self> {
        let pids = Vec::from_iter(processes.iter().map(|usage| usage.pid.to_string()));
        let mut command = Command::new("perf");
        command.args(["stat", "-x,", "-e", "instructions,context-switches"]);
        if with_allocations {
            command.args(["-e", &format!("{PROBE_GROUP}:*")]);
        }
        let directory = tempfile::tempdir()?;
        command.args(["--pid", &pids.join(",")]);
        let perf = Process::start(&mut command, &directory.path().join("counts"))?;
        std::thread::sleep(ATTACH_WAIT);
        Ok(Self { perf, directory })
    }

    pub fn finish(mut self) -> anyhow::Result<Counts> {
        self.perf.interrupt()?;
        let text = std::fs::read_to_string(self.directory.path().join("counts"))?;
        Ok(Counts::parse(&text))
    }
}

/// The kernel's probes on the allocation functions of a binary. Dropping this removes them.
pub struct AllocationProbes;

impl AllocationProbes {
    pub fn add(binary: &Path) -> anyhow::Result<Self> {
        // Those of an interrupted run.
        drop(Self);
        let mut command = Command::new("perf");
        command
            .args(["probe", "--no-demangle", "--exec"])
            .arg(binary);
        for (number, function) in ALLOCATORS.iter().enumerate() {
            command.args(["--add", &format!("{PROBE_GROUP}:call{number}={function}")]);
        }
        run(&mut command, None, PROBE_TIMEOUT)?;
        Ok(Self)
    }
}

impl Drop for AllocationProbes {
    fn drop(&mut self) {
        let mut command = Command::new("perf");
        command.args(["probe", "--del", &format!("{PROBE_GROUP}:*")]);
        // This fails if there are none.
        run(&mut command, None, PROBE_TIMEOUT).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_are_added_up_and_a_missing_counter_is_absent() {
        let text = "<not supported>,,instructions,0,100.00,,\n12,,context-switches,5,100.00,,\n\
                    3,,weir_bench:call0,5,100.00,,\n4,,weir_bench:call1,5,100.00,,\n";
        let expected = Counts {
            instructions: None,
            context_switches: Some(12),
            allocations: Some(7),
        };
        assert_eq!(Counts::parse(text), expected);
    }
}
