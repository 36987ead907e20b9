//! Keeps a session in step with the shared catalog of a cluster.

use std::time::Duration;

use anyhow::Context;
use tonic::Code;
use weir_common::backoff::Backoff;
use weir_common::limits::CONTROL_CALL_TIMEOUT;
use weir_proto::v1;
use weir_sql::{Session, SharedCatalog, Spanned, StatementResult};

use crate::client::{CatalogClient, code_of};

/// Each conflict means that another client's update has succeeded.
const CONFLICTS_MAX: u32 = 100;
const AFTER_CONFLICT: Backoff = Backoff {
    initial: Duration::from_millis(5),
    max: Duration::from_millis(500),
    multiplier: 2.0,
    jitter: 0.9,
};

/// A client's copy of the shared catalog.
pub struct RemoteCatalog {
    client: CatalogClient,
    /// `None` before the first read.
    known: Option<SharedCatalog>,
    has_reported_read_only: bool,
}

impl RemoteCatalog {
    /// Does not connect yet.
    pub fn new(client: CatalogClient) -> Self {
        Self {
            client,
            known: None,
            has_reported_read_only: false,
        }
    }

    /// The current catalog. That of an older cluster is empty and read-only.
    pub async fn read(&mut self) -> anyhow::Result<SharedCatalog> {
        let known_revision = self.known.as_ref().map(SharedCatalog::revision);
        let request = v1::GetCatalogRequest { known_revision };
        let call = self.client.call(CONTROL_CALL_TIMEOUT, async |mut client| {
            Ok(client.get_catalog(request).await?.into_inner())
        });
        let current = match (call.await, &self.known) {
            (Ok(answer), Some(known)) => known.refreshed(answer),
            (Ok(answer), None) => SharedCatalog::new(answer),
            (Err(error), known) if code_of(&error) == Some(Code::Unimplemented) => {
                let reason = "the cluster's release of Weir has no shared catalog";
                known.clone().unwrap_or_default().read_only(reason)
            }
            (Err(error), _) => return Err(error.context("cannot read the shared catalog")),
        };
        Ok(self.known.insert(current).clone())
    }

    /// Executes a statement against the current catalog and stores its changes. After a conflict,
    /// it is executed again. The session is unchanged if this fails or is cancelled.
    pub async fn execute(
        &mut self,
        session: &mut Session,
        statement: &Spanned,
    ) -> anyhow::Result<StatementResult> {
        for conflicts in 1..=CONFLICTS_MAX {
            let shared = self.read().await?;
            session.use_shared_catalog(shared.clone());
            let mut changed = session.clone();
            let result = changed.execute(statement)?;
            let stored = self.store(&mut changed, &shared).await;
            if stored.context("cannot update the shared catalog")? {
                *session = changed;
                return Ok(result);
            }
            tokio::time::sleep(AFTER_CONFLICT.delay_jittered(conflicts)).await;
        }
        anyhow::bail!(
            "line {}: cannot update the shared catalog, because other clients keep changing it; \
             try again",
            statement.start.line
        )
    }

    /// Returns false after a conflict. Changes that the cluster does not accept stay in the session.
    async fn store(&mut self, session: &mut Session, base: &SharedCatalog) -> anyhow::Result<bool> {
        let request = v1::UpdateCatalogRequest {
            request_id: uuid::Uuid::new_v4().to_string(),
            expected_revision: base.revision(),
            changes: session.take_catalog_changes(),
        };
        if request.changes.is_empty() {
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
        let call = self.client.call(CONTROL_CALL_TIMEOUT, async |mut client| {
            client.update_catalog(request.clone()).await.map(drop)
        });
        let Err(error) = call.await else {
            let updated = self.known.insert(base.updated(&request.changes));
            session.use_shared_catalog(updated.clone());
            return Ok(true);
        };
        match code_of(&error) {
            Some(Code::Aborted) => Ok(false),
            Some(Code::ResourceExhausted) => {
                session.warn(format!(
                    "this definition lasts only for the session: {error}"
                ));
                Ok(true)
            }
            _ => Err(error),
        }
    }
}
