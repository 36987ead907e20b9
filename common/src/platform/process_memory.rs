//! The resident memory of this process and of its children, as Linux reports it.

use std::fs;
use std::path::Path;

use weir_proto::v1;

use super::container;

/// Version 1 of control groups reports "no limit" as a number near `i64::MAX`.
const UNLIMITED_BYTES: u64 = 1 << 60;

/// The resident memory of this process and its limit.
pub fn own() -> v1::ProcessMemory {
    let limit_bytes = container::memory_limit_bytes().filter(|it| *it < UNLIMITED_BYTES);
    v1::ProcessMemory {
        resident_bytes: resident_bytes("self").unwrap_or(0),
        limit_bytes: limit_bytes.unwrap_or(0),
        ..Default::default()
    }
}

/// The resident memory of the direct children of this process.
pub fn children_resident_bytes() -> u64 {
    // The kernel lists a child under the thread that started it.
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten();
    let of_thread = |thread: &Path| {
        let children = fs::read_to_string(thread.join("children")).unwrap_or_default();
        let sizes = children.split_whitespace().filter_map(resident_bytes);
        sizes.sum::<u64>()
    };
    threads.flatten().map(|it| of_thread(&it.path())).sum()
}

fn resident_bytes(pid: &str) -> Option<u64> {
    status_bytes(pid, "VmRSS:")
}

/// Resident memory without mapped files, which the kernel can reclaim.
pub fn private_bytes(pid: &str) -> Option<u64> {
    Some(status_bytes(pid, "RssAnon:")? + status_bytes(pid, "RssShmem:").unwrap_or(0))
}

/// Like [`private_bytes`], but a page that forked processes share counts once. It is slower.
pub fn proportional_bytes(pid: &str) -> Option<u64> {
    let field = |name| field_bytes(&format!("/proc/{pid}/smaps_rollup"), name);
    let shared = status_bytes(pid, "RssShmem:").unwrap_or(0);
    field("Pss_Anon:")
        .map(|bytes| bytes + shared)
        .or_else(|| private_bytes(pid))
}

/// A size in `/proc/PID/status`, such as that of the field `RssAnon:`.
pub fn status_bytes(pid: &str, field: &str) -> Option<u64> {
    field_bytes(&format!("/proc/{pid}/status"), field)
}

/// The memory of the host.
pub fn physical_bytes() -> Option<u64> {
    field_bytes("/proc/meminfo", "MemTotal:")
}

fn field_bytes(path: &str, field: &str) -> Option<u64> {
    let status = fs::read_to_string(path).ok()?;
    let value = status.lines().find_map(|it| it.strip_prefix(field))?;
    let kib: u64 = value.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1024)
}
