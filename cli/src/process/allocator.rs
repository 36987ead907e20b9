//! The process's allocator, and how much freed memory it keeps.

use std::ffi::{c_int, c_long};
use std::time::Duration;

use weir_common::platform;
use weir_taskmanager::{Allocator, limit_resident_memory};

// Also serves RocksDB, whose blocks are allocated and freed by many threads and fragment glibc's arenas.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` in `mimalloc.h`.
const PURGE_DELAY: c_int = 15;

// SAFETY: these are the declarations in `mimalloc.h`. The first stores an integer and ignores unknown options. The second touches only
// free memory, and may be called on any thread.
#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn mi_option_set(option: c_int, value: c_long);
    safe fn mi_collect(force: bool);
}

/// Call this before any thread is started. mimalloc's own environment variables take precedence.
pub fn configure() {
    // mimalloc gives each thread its own pages for each size class. With transparent huge pages, all of them are resident: about
    // 20 MB per slot.
    if std::env::var_os("MIMALLOC_ALLOW_THP").is_none() {
        // A sandbox may refuse the call, which only costs memory.
        let _ = platform::disable_huge_pages();
    }
    limit_resident_memory(Allocator {
        set_purge_delay: match std::env::var_os("MIMALLOC_PURGE_DELAY") {
            None => set_purge_delay,
            Some(_) => |_| {},
        },
        collect: || mi_collect(false),
    });
}

fn set_purge_delay(delay: Duration) {
    let millis = c_long::try_from(delay.as_millis()).unwrap_or(c_long::MAX);
    mi_option_set(PURGE_DELAY, millis);
}

#[cfg(test)]
mod tests {
    use super::*;

    // SAFETY: as above.
    #[allow(unsafe_code)]
    unsafe extern "C" {
        safe fn mi_option_get(option: c_int) -> c_long;
    }

    /// mimalloc identifies options by position, and no other option has this default.
    #[test]
    fn the_option_is_the_purge_delay() {
        assert_eq!(mi_option_get(PURGE_DELAY), 1000);
    }
}
