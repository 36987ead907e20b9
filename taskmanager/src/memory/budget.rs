//! Checks `taskmanager.memory_bytes` against the memory that the process can have.

use weir_common::config::{Config, ProvisionerBackend};
use weir_common::platform::{container, process_memory};

/// A smaller budget works, but is probably a size without its unit.
const SMALL_BYTES: u64 = 1 << 20;

/// The memory that the task manager and its workers have to themselves.
pub(crate) fn own_limit(config: &Config) -> Option<u64> {
    let own = &config.taskmanager;
    let is_child =
        own.instance.is_some() && config.provisioner.backend == ProvisionerBackend::Process;
    // Their container's limit is for an unknown number of task managers.
    if own.memory_limit_bytes == 0 && (own.shared_host || is_child) {
        return None;
    }
    let limits = [own.memory_limit_bytes, process_memory::own().limit_bytes];
    limits.into_iter().filter(|bytes| *bytes > 0).min()
}

/// The budget to use. Logs a warning if the configured one is implausible.
pub(crate) fn effective(configured: u64, workers: Option<&Config>) -> u64 {
    let limit = workers
        .and_then(own_limit)
        .or_else(container::memory_limit_bytes);
    let (budget, problem) = check(configured, limit, process_memory::physical_bytes());
    if let Some(problem) = problem {
        tracing::warn!("taskmanager.memory_bytes ({configured}) {problem}");
    }
    budget
}

/// Only a container's limit caps the budget, because the kernel kills a process that exceeds it.
fn check(configured: u64, limit: Option<u64>, physical: Option<u64>) -> (u64, Option<String>) {
    let budget = limit.map_or(configured, |it| configured.min(container::data_bytes(it)));
    let problem = match (limit, physical) {
        (Some(limit), _) if budget < configured => Some(format!(
            "is too large for the container's memory limit of {limit} bytes; using {budget}"
        )),
        (_, Some(physical)) if budget > physical => Some(format!(
            "exceeds this host's memory of {physical} bytes, so large state can get the process \
             killed; lower it"
        )),
        _ if budget < SMALL_BYTES => Some(
            "is so small that almost no state stays in memory; the value is in bytes unless it \
             has a unit, as in '640 mb'"
                .to_owned(),
        ),
        _ => None,
    };
    (budget, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn an_implausible_budget_is_reported_and_only_a_limit_caps_it() {
        assert_eq!(check(GIB, Some(2 * GIB), Some(8 * GIB)), (GIB, None));
        for (configured, limit, budget, part) in [
            (GIB, Some(GIB), container::data_bytes(GIB), "container"),
            (9 * GIB, None, 9 * GIB, "this host's memory"),
            (640, None, 640, "'640 mb'"),
            (0, None, 0, "'640 mb'"),
        ] {
            let (found, problem) = check(configured, limit, Some(8 * GIB));
            assert_eq!(found, budget);
            assert!(problem.is_some_and(|it| it.contains(part)), "{configured}");
        }
    }
}
