//! The shared catalog: definitions of tables and views, kept in the Raft log.
//!
//! Clients work out the changes, and job managers store them without parsing any SQL. An update
//! names the revision that it is based on, so concurrent changes cannot overwrite each other.

use std::sync::Arc;

use tonic::{Request, Response, Status};
use weir_access::Role;
use weir_proto::v1;
use weir_proto::v1::catalog_service_server::CatalogService;
use weir_proto::v1::meta_command::Command;

use super::{Answer, Api};
use crate::job::planning::is_shown;
use crate::leadership::Layers;
use crate::raft::meta::catalog::{self, UpdateError};

#[tonic::async_trait]
impl CatalogService for Api {
    async fn get_catalog(
        &self,
        request: Request<v1::GetCatalogRequest>,
    ) -> Answer<v1::GetCatalogResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let record = Arc::clone(&leader.term.view().catalog);
        let redacted = !caller.has_role(Role::Operator) || caller.is_limited();
        let mut entries: Vec<v1::CatalogEntry> =
            match request.known_revision == Some(record.revision) {
                true => Vec::new(),
                false if redacted => record
                    .entries
                    .iter()
                    .map(|entry| weir_sql::catalog::redacted(entry, leader.env.connectors))
                    .collect(),
                false => record.entries.clone(),
            };
        entries.retain(|entry| is_shown(&leader.jobs, &caller.profiles, &entry.name));
        let read_only_reason = if redacted {
            format!("'{}' may not change the shared catalog", caller.name)
        } else {
            String::new()
        };
        Ok(Response::new(v1::GetCatalogResponse {
            revision: record.revision,
            entries,
            read_only_reason,
            redacted,
        }))
    }

    async fn update_catalog(
        &self,
        request: Request<v1::UpdateCatalogRequest>,
    ) -> Answer<v1::UpdateCatalogResponse> {
        let (leader, caller, request) = self.open(request).await?;
        let mut names = request.changes.iter().map(|change| &change.name);
        if let Some(name) = names.find(|name| !is_shown(&leader.jobs, &caller.profiles, name)) {
            return Err(Status::permission_denied(format!(
                "permission denied: {} is in a catalog that belongs to no profile of '{}'",
                name.join("."),
                caller.name
            )));
        }
        let command = v1::UpdateCatalogCommand {
            request_id: request.request_id,
            expected_revision: request.expected_revision,
            changes: request.changes,
        };
        if is_pending(&leader, &command)? {
            let proposed = leader
                .term
                .propose(Command::UpdateCatalog(command.clone()))
                .await;
            // The log reports a refusal as text. Another update may have entered it first.
            if let Err(error) = proposed
                && is_pending(&leader, &command)?
            {
                return Err(error.into());
            }
        }
        let revision = command.expected_revision + 1;
        Ok(Response::new(v1::UpdateCatalogResponse { revision }))
    }
}

/// Whether the update is acceptable and has not been applied yet.
fn is_pending(leader: &Layers, command: &v1::UpdateCatalogCommand) -> Result<bool, Status> {
    let record = Arc::clone(&leader.term.view().catalog);
    let entries = catalog::updated(&record, command).map_err(|error| match error {
        UpdateError::Conflict { .. } => Status::aborted(error.to_string()),
        UpdateError::TooLarge(_) | UpdateError::Full => {
            Status::resource_exhausted(error.to_string())
        }
        UpdateError::Invalid(_) => Status::invalid_argument(error.to_string()),
    })?;
    Ok(entries.is_some())
}
