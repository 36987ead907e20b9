//! Free space on the disk that holds the state.

use std::path::Path;

/// Restores and compactions can write this much between two checks.
const RESERVE_BYTES: u64 = 1 << 30;
/// One part in this many of the file system is to stay free.
const RESERVE_ONE_IN: u64 = 10;

/// Whether less than 10 % or less than 1 GiB is free on the file system of `folder`. False if the
/// system does not tell.
pub fn is_short_of_space(folder: &Path) -> bool {
    rustix::fs::statvfs(folder).is_ok_and(|disk| {
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        bytes(disk.f_bavail) < RESERVE_BYTES.max(bytes(disk.f_blocks) / RESERVE_ONE_IN)
    })
}
