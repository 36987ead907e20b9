//! The state of a session that a user's own process holds. It can use that user's files and code, and has none of the
//! limits that protect a job manager.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use weir_sql::{SessionOptions, Spanned};

use crate::SubmittedJob;

pub struct Local {
    /// A new session is a copy of this one.
    pub template: Mutex<weir_sql::Session>,
    pub ended: CancellationToken,
    pub remains: Mutex<Remains>,
}

/// What a local session leaves to its process.
#[derive(Default)]
pub struct Remains {
    /// The INSERT jobs on an embedded cluster that it has not waited for.
    pub jobs: Vec<SubmittedJob>,
    /// Its settings, if it has executed a statement.
    pub options: Option<SessionOptions>,
}

/// The statements of a script that are still to be executed.
#[derive(Default)]
pub struct Statements(pub VecDeque<Spanned>);

impl Drop for Statements {
    fn drop(&mut self) {
        if !self.0.is_empty() {
            weir_sql::with_large_stack(|| self.0.clear()).ok();
        }
    }
}
