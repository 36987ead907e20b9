//! What must hold once the faults have ended.

use anyhow::{Context as _, Result, bail, ensure};
use weir_proto::v1;

use super::User;
use super::requests::{Deployment, FAULTY};
use crate::snapshots;
use crate::world::{Receipt, eventually, world};

impl User {
    pub async fn check_progress(&self) -> Result<()> {
        let (application, name) = (&self.application, self.application.name.as_str());
        let settled = eventually("all operations have ended", async || {
            let found = application.get().await?;
            let operation = found.as_ref().and_then(|found| found.operation.as_ref());
            ensure!(
                operation
                    .is_none_or(|operation| operation.status()
                        != v1::application_operation::Status::InProgress),
                "'{name}' is at {operation:?}"
            );
            Ok(found)
        })
        .await?;
        let is_durable = |receipt: Receipt| receipt.is_durable(name);
        let Some(found) = settled else {
            let must_exist =
                self.creation.is_some_and(is_durable) || world().ledger.heads().contains_key(name);
            ensure!(!must_exist, "application '{name}' is lost");
            return Ok(());
        };
        let summary = found.application.unwrap_or_default();
        // A start that a storage outage has outlasted is reported as failed, and must be repeated.
        let was_refused = summary.health.as_ref().is_some_and(|health| {
            health.cause.contains("failed to start: timed out")
                && health.cause.ends_with("simulated fault")
        });
        // A rollback that was queued behind a deployment may find state that it cannot restore.
        let needs_permission = application.was_rolled_back.get()
            && summary
                .health
                .as_ref()
                .is_some_and(|health| health.cause.contains("--allow-non-restored-state"));
        if self.start.is_some_and(is_durable)
            || (summary.desired_state() == v1::DesiredState::Running
                && summary.description != FAULTY
                && !was_refused
                && !needs_permission)
        {
            self.until_output().await.with_context(|| {
                format!("'{name}' should be running, and was {:?}", summary.health)
            })?;
        } else {
            eventually("a correct version starts", async || {
                application
                    .succeeds(application.deploy(Deployment::default()).await?)
                    .await
            })
            .await?;
            self.until_output().await?;
        }
        if let Some((old, deletion)) = &self.predecessor
            && deletion.is_durable(&old.name)
        {
            eventually("the deletion ends", async || {
                let Some(found) = old.get().await? else {
                    return Ok(());
                };
                // A deletion fails if a storage outage keeps it from saving the final state.
                let operation = found.operation.unwrap_or_default();
                if operation
                    .error
                    .contains("the final snapshot was not written")
                {
                    old.delete(true).await?;
                }
                bail!("'{}' is at {operation:?}", old.name)
            })
            .await?;
        }
        eventually("the snapshots are intact", async || {
            let mut listed = application.snapshots().await?;
            listed.retain(|snapshot| snapshot.status() == v1::application_snapshot::Status::Ready);
            let intact = snapshots::intact(&world().bucket);
            for snapshot in &listed {
                ensure!(
                    intact.contains_key(&snapshot.path),
                    "state is lost: {} is listed, but lacks files",
                    snapshot.path
                );
            }
            for (wanted, _) in self
                .snapshots
                .iter()
                .filter(|(_, receipt)| is_durable(**receipt))
            {
                ensure!(
                    listed.iter().any(|snapshot| snapshot.name == *wanted),
                    "state is lost: snapshot '{wanted}' of '{name}'"
                );
            }
            Ok(())
        })
        .await
    }

    pub async fn until_output(&self) -> Result<()> {
        let (name, first) = (self.application.name.as_str(), world().ledger.next_id());
        eventually("new output is committed", async || {
            ensure!(
                world().ledger.heads().get(name) >= Some(&first),
                "'{name}' has none"
            );
            Ok(())
        })
        .await
    }
}
