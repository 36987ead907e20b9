//! Decides whether a time bound written with TIMESTAMPADD makes an interval join.
//!
//! Such a query must keep its operators, their UIDs and its late rows. A statement is therefore planned with regular joins first, and
//! with interval joins only if that fails, for example because a window or an append-only sink follows.

use std::cell::Cell;
use std::rc::Rc;

use crate::error::Result;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Bounds {
    /// No join has had such bounds so far.
    #[default]
    NotSeen,
    Ignored,
    Used,
}

/// The choice for all joins of a statement.
#[derive(Clone, Default)]
pub(crate) struct TimestampaddBounds(Rc<Cell<Bounds>>);

impl TimestampaddBounds {
    /// Plans a statement, a second time if it needs the bounds.
    pub fn with_fallback<T>(&self, plan: impl Fn() -> Result<T>) -> Result<T> {
        let before = self.0.replace(Bounds::NotSeen);
        let mut planned = plan();
        if planned.is_err() && self.are_ignored() {
            self.0.set(Bounds::Used);
            planned = plan();
        }
        self.0.set(before);
        planned
    }

    /// Called for a join whose interval depends on TIMESTAMPADD. Returns whether it becomes an interval join.
    pub fn use_bounds(&self) -> bool {
        if self.0.get() == Bounds::NotSeen {
            self.0.set(Bounds::Ignored);
        }
        self.0.get() == Bounds::Used
    }

    /// Whether a join keeps more state than it needs.
    pub fn are_ignored(&self) -> bool {
        self.0.get() == Bounds::Ignored
    }
}
