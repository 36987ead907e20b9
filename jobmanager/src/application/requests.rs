//! The entry point for changes to applications: a request becomes an operation in the log.

use std::sync::Arc;

use weir_application::reconcile::{self, Accepted, Command, RecordExt as _, Refusal, Request};
use weir_application::spec::check_name;
use weir_common::problem::Problem;
use weir_planning::files::Artifacts;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command as MetaCommand;

use super::RequestError;
use crate::application::Applications;
use crate::raft::ProposeError;
use crate::storage::Candidate;
use crate::storage::backup::guard::{self, Check};
use crate::storage::backup::{BackupError, borrowers};
use crate::storage::files;

/// How often a request is retried when the record changes under it.
const CONFLICTS_MAX: u32 = 50;

/// Returns once the operation is in the log. A deployment with a new version needs its artifacts.
pub async fn submit(
    applications: &Arc<Applications>,
    name: &str,
    request: Request,
    artifacts: Option<Artifacts>,
    authorize: impl Fn(&v1::ApplicationRecord) -> Result<(), Problem>,
) -> Result<Accepted, RequestError> {
    let Applications {
        env, term, storage, ..
    } = &**applications;
    // A request that changes nothing is answered from the local state, which must be current.
    term.raft.read_barrier().await?;
    let mut stored = None;
    for _ in 0..CONFLICTS_MAX {
        let record = term.view().application(name);
        // Another team may have created the application while the request was planned.
        if let Some(record) = &record {
            authorize(record)?;
        }
        let is_import = matches!(request.command, Command::ImportSnapshot { .. });
        let record = match record {
            Some(record) => record,
            None if is_import || artifacts.is_some() => {
                Arc::new(blank(applications, name, &request.command)?)
            }
            None => return Err(Refusal::NoApplication(name.to_owned()).into()),
        };
        let mut accepted = reconcile::accept(&record, &request, env.clock.now_ms())?;
        let Some(change) = accepted.change.take() else {
            return Ok(accepted);
        };
        let conflict = term.view().snapshot_conflict(&change);
        if let Some(snapshot) = conflict {
            return Err(Refusal::SnapshotExists(snapshot.to_owned()).into());
        }
        let directory = &record.state().directory;
        if let Some((version, artifacts)) = change.versions.last().zip(artifacts.as_ref()) {
            let url = record.directory_of(version);
            if stored.as_ref() != Some(&url) {
                check_owner(applications, &record).await?;
                files::store_artifacts(&env.s3, artifacts, &url).await?;
                stored = Some(url);
            }
        }
        // The state may have been released since the request has read it.
        if let Some(location) = request.command.savepoint() {
            term.view().check_retained(location)?;
        }
        let command = MetaCommand::ChangeApplication(v1::ChangeApplicationCommand {
            change: Some(change),
            ..Default::default()
        });
        match term.propose(command).await {
            Ok(_) => {
                super::ensure_driver(applications, name);
                applications.wake(name);
                applications.announce_change();
                if request.command.savepoint().is_some() {
                    // Other clusters find the reference in the backup. After a failure, the driver writes it.
                    let secured = guard::secure(storage, directory, Check::IfChanged);
                    let _ = tokio::time::timeout(borrowers::TIMEOUT, secured).await;
                }
                return Ok(accepted);
            }
            Err(error @ ProposeError::Unknown(_)) => return Err(error.into()),
            Err(error) => {
                if record.revision == 0 {
                    // No record will ever refer to this directory.
                    let path = directory.clone();
                    let unused = Candidate::UnusedDirectory { path };
                    storage.collect(&unused).await.ok();
                }
                if !matches!(error, ProposeError::Refused(_)) {
                    return Err(error.into());
                }
            }
        }
    }
    Err(Refusal::Busy(name.to_owned()).into())
}

/// Unreachable storage is left to the write that follows, which reports it.
async fn check_owner(
    applications: &Applications,
    record: &v1::ApplicationRecord,
) -> Result<(), Refusal> {
    let directory = &record.state().directory;
    let secured = guard::secure(&applications.storage, directory, Check::Always);
    if record.revision > 0
        && let Ok(Err(BackupError::Taken(owner))) =
            tokio::time::timeout(files::WRITE_TIMEOUT, secured).await
    {
        return Err(Refusal::OtherCluster {
            name: record.name.clone(),
            owner,
        });
    }
    Ok(())
}

pub fn new_directory_id() -> String {
    let digits = weir_common::storage_layout::ID_DIGITS;
    format!("{:0digits$x}", rand::random::<u64>() >> (64 - 4 * digits))
}

/// The record of an application that does not exist yet, or of an import.
fn blank(
    applications: &Applications,
    name: &str,
    command: &Command,
) -> Result<v1::ApplicationRecord, RequestError> {
    let directory = if matches!(command, Command::ImportSnapshot { .. }) {
        name.replace('/', "-")
    } else {
        check_name(name).map_err(|error| Refusal::Invalid(format!("name: {error}")))?;
        format!("{name}-{}", new_directory_id())
    };
    let profiles = &applications.env.config.profiles;
    Ok(v1::ApplicationRecord {
        name: name.to_owned(),
        state: Some(v1::ApplicationState {
            directory: format!("{}/{directory}", files::root(&applications.storage)?),
            profile: profiles.effective(command.profile()).to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    })
}
