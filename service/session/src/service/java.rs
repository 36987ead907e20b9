//! Answers the planner's questions about Java code. Only a statement that runs may start a JVM, because an editor asks for a
//! check after each key.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tonic::Status;
use weir_access::Principal;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_sql::java::JavaResolver;
use weir_sql::{Result, SqlError};

use super::caller::Caller;

/// How the process that holds the sessions reaches jars and JVMs.
pub trait JavaProvider: Send + Sync {
    /// For one statement. `profile` is empty unless the session has chosen one. The resolver leaves each jar among the
    /// caller's uploads. Both may block.
    fn resolver(
        &self,
        caller: &Principal,
        profile: &str,
    ) -> std::result::Result<Arc<dyn JavaResolver>, Status>;
}

/// Asks the job manager, for one statement.
pub struct Online {
    provider: Arc<dyn JavaProvider>,
    caller: Caller,
    profile: String,
    resolver: OnceLock<Result<Arc<dyn JavaResolver>>>,
}

impl Online {
    pub fn new(provider: Arc<dyn JavaProvider>, caller: Caller, profile: &str) -> Self {
        Self {
            provider,
            caller,
            profile: profile.to_owned(),
            resolver: OnceLock::new(),
        }
    }

    fn resolver(&self) -> Result<Arc<dyn JavaResolver>> {
        let open = || {
            self.caller.check_operator("Java code")?;
            self.provider
                .resolver(&self.caller.principal, &self.profile)
        };
        let refused = |status: Status| {
            let problem = Problem::from(status);
            SqlError::new(problem.to_string()).with_code(problem.code)
        };
        self.resolver
            .get_or_init(|| open().map_err(refused))
            .clone()
    }
}

impl fmt::Debug for Online {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Online").finish_non_exhaustive()
    }
}

impl JavaResolver for Online {
    fn jar(&self, path: &str) -> Result<v1::Artifact> {
        check_url(path)?;
        self.resolver()?.jar(path)
    }

    fn ask(&self, question: &v1::JavaQuestion) -> Result<v1::JavaAnswer> {
        self.resolver()?.ask(question)
    }
}

/// Reads no jar and starts no JVM.
#[derive(Debug, Default)]
pub struct Offline {
    has_missed: AtomicBool,
}

impl Offline {
    fn miss(&self) -> SqlError {
        self.has_missed.store(true, Ordering::Relaxed);
        SqlError::new("Java code is checked when the statement runs")
    }

    /// Whether a question has gone unanswered since the last call.
    pub fn take_missed(&self) -> bool {
        self.has_missed.swap(false, Ordering::Relaxed)
    }
}

impl JavaResolver for Offline {
    /// Even a local path may be right, if the script belongs to an application that has the jar.
    fn jar(&self, _: &str) -> Result<v1::Artifact> {
        Err(self.miss())
    }

    fn ask(&self, _: &v1::JavaQuestion) -> Result<v1::JavaAnswer> {
        Err(self.miss())
    }
}

fn check_url(path: &str) -> Result<()> {
    if path.starts_with("s3://") {
        return Ok(());
    }
    let message = format!("a remote SQL session cannot load the jar '{path}'");
    Err(SqlError::refusing(message)
        .hint("name an s3:// URL, or use `weir sql --jobmanager` for a local file"))
}
