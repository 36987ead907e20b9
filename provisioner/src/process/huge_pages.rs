//! Keeps transparent huge pages off in a task manager until it holds much data.
//!
//! They speed up access to large state, but they quadruple the memory of a task manager whose jobs
//! are small, because every partly used 2 MiB region of the allocator becomes resident.

use std::time::Duration;

use nix::sys::prctl::{get_thp_disable, set_thp_disable};

/// Set for a child whose parent has turned huge pages off. An administrator's choice is kept.
pub(super) const DEFERRED_VARIABLE: &str = "PROVISIONED_WEIR_DEFERRED_HUGE_PAGES";
const THRESHOLD_KIB: u64 = 96 << 10;
const POLL: Duration = Duration::from_millis(250);

/// Turns them off for this process and its future children. Returns whether they were on.
pub(super) fn defer() -> bool {
    get_thp_disable() == Ok(false) && set_thp_disable(true).is_ok()
}

/// Undoes the parent's [`defer`] when this process has grown.
pub(super) async fn enable_when_large() {
    if std::env::var_os(DEFERRED_VARIABLE).is_none() {
        return;
    }
    while anonymous_kib().is_some_and(|kib| kib < THRESHOLD_KIB) {
        tokio::time::sleep(POLL).await;
    }
    if let Err(error) = set_thp_disable(false) {
        tracing::debug!(%error, "failed to enable transparent huge pages");
    }
}

fn anonymous_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))?;
    line.split_whitespace().next()?.parse().ok()
}
