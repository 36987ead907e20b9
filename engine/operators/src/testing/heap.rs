//! Counts what the current thread allocates.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

thread_local! {
    static USAGE: Cell<Usage> = const { Cell::new(Usage { bytes: 0, peak_bytes: 0, allocations: 0 }) };
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    bytes: isize,
    /// The most that was allocated and not yet freed.
    pub peak_bytes: isize,
    pub allocations: usize,
}

/// What `work` has allocated.
pub fn measure(work: impl FnOnce()) -> Usage {
    USAGE.set(Usage::default());
    work();
    USAGE.get()
}

/// Leaves `work` out of the measurement.
pub fn unmeasured<T>(work: impl FnOnce() -> T) -> T {
    let before = USAGE.get();
    let result = work();
    USAGE.set(before);
    result
}

struct Counting;

fn count(bytes: isize) {
    let mut usage = USAGE.get();
    usage.bytes += bytes;
    usage.peak_bytes = usage.peak_bytes.max(usage.bytes);
    usage.allocations += usize::from(bytes > 0);
    USAGE.set(usage);
}

// SAFETY: all calls go to the system's allocator unchanged, and `count` does not allocate.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller upholds the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as isize - layout.size() as isize);
        // SAFETY: the caller upholds the same contract.
        unsafe { System.realloc(pointer, layout, size) }
    }
}
