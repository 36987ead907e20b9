//! Keeps a session in step with the shared catalog of a cluster.

use std::time::Duration;

use tonic::Code;
use weir_common::backoff::Backoff;
use weir_proto::v1;
use weir_sql::{Session, SharedCatalog, Spanned, SqlError, StatementResult};

/// Each conflict means that another client's update has succeeded.
const CONFLICTS_MAX: u32 = 100;
const AFTER_CONFLICT: Backoff = Backoff {
    initial: Duration::from_millis(5),
    max: Duration::from_millis(500),
    multiplier: 2.0,
    jitter: 0.9,
};

/// A client of `CatalogService`.
pub trait CatalogApi {
    type Error: From<SqlError> + From<Contention>;

    /// `None` if the cluster's release has no shared catalog.
    fn get(
        &mut self,
        request: v1::GetCatalogRequest,
    ) -> impl Future<Output = Result<Option<v1::GetCatalogResponse>, Self::Error>>;

    fn update(
        &mut self,
        request: v1::UpdateCatalogRequest,
    ) -> impl Future<Output = Result<Update, Self::Error>>;
}

/// The outcome of an update.
#[derive(Debug)]
pub enum Update {
    Stored,
    /// Another client has changed the catalog.
    Conflict,
    /// The catalog would exceed this limit.
    TooLarge(String),
}

impl Update {
    /// `None` if the failed call is an error of the statement.
    pub fn refused(code: Code, message: String) -> Option<Self> {
        match code {
            Code::Aborted => Some(Self::Conflict),
            Code::ResourceExhausted => Some(Self::TooLarge(message)),
            _ => None,
        }
    }
}

/// A statement has lost every race for the catalog.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {}", Self::MESSAGE)]
pub struct Contention {
    line: u64,
}

impl Contention {
    pub(crate) const MESSAGE: &str =
        "cannot update the shared catalog, because other clients keep changing it; try again";
}

/// A client's copy of the shared catalog.
#[derive(Debug, Default)]
pub struct CatalogCopy {
    /// `None` before the first read.
    pub(crate) known: Option<SharedCatalog>,
    pub(crate) has_reported_read_only: bool,
    /// Keeps definitions in the session, even if the cluster would store them.
    pub(crate) read_only_reason: Option<&'static str>,
}

impl CatalogCopy {
    /// The current catalog. That of an older cluster is empty and read-only.
    pub async fn read<A: CatalogApi>(&mut self, api: &mut A) -> Result<SharedCatalog, A::Error> {
        let known_revision = self.known.as_ref().map(SharedCatalog::revision);
        let answer = api.get(v1::GetCatalogRequest { known_revision }).await?;
        let current = match (answer, &self.known) {
            (Some(answer), Some(known)) => known.refreshed(answer),
            (Some(answer), None) => SharedCatalog::new(answer),
            (None, known) => {
                let reason = "the cluster's release of Weir has no shared catalog";
                known.clone().unwrap_or_default().read_only(reason)
            }
        };
        let current = self.known.insert(current).clone();
        Ok(match self.read_only_reason {
            Some(reason) => current.read_only(reason),
            None => current,
        })
    }

    /// Executes a statement against the current catalog and stores its changes. After a conflict,
    /// it is executed again. The session is unchanged if this fails or is cancelled.
    pub async fn execute<A: CatalogApi>(
        &mut self,
        api: &mut A,
        session: &mut Session,
        statement: &Spanned,
    ) -> Result<StatementResult, A::Error> {
        for conflicts in 1..=CONFLICTS_MAX {
            let shared = self.read(api).await?;
            session.use_shared_catalog(shared.clone());
            let mut changed = session.clone();
            let result = changed.execute(statement)?;
            if self.store(api, &mut changed, &shared).await? {
                *session = changed;
                return Ok(result);
            }
            tokio::time::sleep(AFTER_CONFLICT.delay_jittered(conflicts)).await;
        }
        let line = statement.start.line;
        Err(Contention { line }.into())
    }

    /// Returns false after a conflict. Changes that the cluster does not accept stay in the session.
    async fn store<A: CatalogApi>(
        &mut self,
        api: &mut A,
        session: &mut Session,
        base: &SharedCatalog,
    ) -> Result<bool, A::Error> {
        let changes = session.take_catalog_changes();
        if changes.is_empty() {
            return Ok(true);
        }
        if let Some(reason) = base.read_only_reason() {
            if !std::mem::replace(&mut self.has_reported_read_only, true) {
                session.warn(format!(
                    "definitions last only for this session, because {reason}"
                ));
            }
            return Ok(true);
        }
        let request = v1::UpdateCatalogRequest {
            request_id: uuid::Uuid::new_v4().to_string(),
            expected_revision: base.revision(),
            changes: changes.clone(),
        };
        match api.update(request).await? {
            Update::Stored => {
                let updated = self.known.insert(base.updated(&changes));
                session.use_shared_catalog(updated.clone());
            }
            Update::Conflict => return Ok(false),
            Update::TooLarge(reason) => {
                session.warn(format!(
                    "this definition lasts only for the session: {reason}"
                ));
            }
        }
        Ok(true)
    }
}
