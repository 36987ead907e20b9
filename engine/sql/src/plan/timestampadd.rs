//! Decides whether a time bound written with TIMESTAMPADD makes an interval join.
//!
//! Release 0.1.0 ran such a join as a regular join, and its savepoints must restore. A statement is therefore planned with regular joins first, and
//! with interval joins only if that fails, for example because a window or an append-only sink follows. Like the time zone (`zone`), the choice is kept
//! per planning thread.

use std::cell::Cell;

use crate::error::Result;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Bounds {
    /// No join has had such bounds so far.
    NotSeen,
    Ignored,
    Used,
}

thread_local! {
    static BOUNDS: Cell<Bounds> = const { Cell::new(Bounds::NotSeen) };
}

/// Plans a statement, a second time if it needs the bounds.
pub(super) fn with_fallback<T>(plan: impl Fn() -> Result<T>) -> Result<T> {
    let before = BOUNDS.replace(Bounds::NotSeen);
    let mut planned = plan();
    if planned.is_err() && BOUNDS.get() == Bounds::Ignored {
        BOUNDS.set(Bounds::Used);
        planned = plan();
    }
    BOUNDS.set(before);
    planned
}

/// Called for a join whose interval depends on TIMESTAMPADD. Returns whether it becomes an interval join.
pub(super) fn use_bounds() -> bool {
    if BOUNDS.get() == Bounds::NotSeen {
        BOUNDS.set(Bounds::Ignored);
    }
    BOUNDS.get() == Bounds::Used
}

/// A warning if a join of the current statement keeps more state than it needs.
pub(super) fn advice() -> Option<String> {
    (BOUNDS.get() == Bounds::Ignored).then(|| {
        "a join whose time bound uses TIMESTAMPADD runs as a regular join and keeps rows after the \
         bound has passed; to get an interval join, write the bound as ts + INTERVAL '1' HOUR"
            .to_owned()
    })
}
