//! The entry point for changes to applications: a request becomes an operation in the log.

use std::sync::Arc;

use weir_access::Principal;
use weir_application::reconcile::{self, Accepted, Command, RecordExt as _, Refusal, Request};
use weir_application::spec::check_name;
use weir_planning::files::Artifacts;
use weir_proto::v1;
use weir_proto::v1::meta_command::Command as MetaCommand;

use super::RequestError;
use crate::job::visibility::check_application;
use crate::leadership::Leadership;
use crate::raft::ProposeError;
use crate::raft::meta::version::CLUSTER_VERSION_2;
use crate::storage::backup::guard::{self, Check};
use crate::storage::backup::{BackupError, borrowers};
use crate::storage::files;

/// How often a request is retried when the record changes under it.
const CONFLICTS_MAX: u32 = 50;

/// The operation that fulfills a request. `None` if there is nothing to do.
type Answer = Result<Option<v1::ApplicationOperation>, RequestError>;

/// Returns once the operation is in the log.
pub async fn request(leader: &Arc<Leadership>, name: &str, request: Request) -> Answer {
    Ok(submit(leader, name, request, None, None).await?.operation)
}

/// Like [`request`]. A deployment with a new version needs its artifacts.
pub async fn submit(
    leader: &Arc<Leadership>,
    name: &str,
    request: Request,
    artifacts: Option<Artifacts>,
    caller: Option<&Principal>,
) -> Result<Accepted, RequestError> {
    leader
        .raft
        .view()
        .read()
        .require_version(CLUSTER_VERSION_2)?;
    // A request that changes nothing is answered from the local state, which must be current.
    leader.raft.read_barrier().await?;
    let mut stored = None;
    for _ in 0..CONFLICTS_MAX {
        let record = leader.raft.view().read().application(name);
        // Another team may have created the application while the request was planned.
        if let Some((caller, record)) = caller.zip(record.as_ref()) {
            check_application(caller, record).map_err(RequestError::Denied)?;
        }
        let profile = leader.config.profiles.effective(request.command.profile());
        let record = match (record, &artifacts) {
            (Some(record), _) => record,
            (None, None) if matches!(request.command, Command::ImportSnapshot { .. }) => {
                Arc::new(blank_at(leader, name, &name.replace('/', "-"), profile)?)
            }
            (None, None) => return Err(Refusal::NoApplication(name.to_owned()).into()),
            (None, Some(_)) => Arc::new(blank(leader, name, profile)?),
        };
        let mut accepted = reconcile::accept(&record, &request, leader.clock.now_ms())?;
        let Some(change) = accepted.change.take() else {
            return Ok(accepted);
        };
        let conflict = leader.raft.view().read().snapshot_conflict(&change);
        if let Some(snapshot) = conflict {
            return Err(Refusal::SnapshotExists(snapshot.to_owned()).into());
        }
        let directory = &record.state().directory;
        if let Some((version, artifacts)) = change.versions.last().zip(artifacts.as_ref()) {
            let url = record.directory_of(version);
            if stored.as_ref() != Some(&url) {
                check_owner(leader, &record).await?;
                files::store_artifacts(&leader.s3, artifacts, &url).await?;
                stored = Some(url);
            }
        }
        // The state may have been released since the request has read it.
        if let Some(location) = request.command.savepoint() {
            leader.raft.view().read().check_retained(location)?;
        }
        let command = MetaCommand::ChangeApplication(v1::ChangeApplicationCommand {
            change: Some(change),
            ..Default::default()
        });
        match leader.propose(command).await {
            Ok(_) => {
                super::ensure_driver(leader, name);
                leader.applications.wake(name);
                leader.applications.announce_change();
                if request.command.savepoint().is_some() {
                    // Other clusters find the reference in the backup. After a failure, the driver writes it.
                    let secured = guard::secure(leader, directory, Check::IfChanged);
                    let _ = tokio::time::timeout(borrowers::TIMEOUT, secured).await;
                }
                return Ok(accepted);
            }
            Err(error @ ProposeError::Unknown(_)) => return Err(error.into()),
            Err(error) => {
                if record.revision == 0 {
                    // No record will ever refer to this directory.
                    let _ = files::remove(&leader.s3, directory).await;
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
async fn check_owner(leader: &Leadership, record: &v1::ApplicationRecord) -> Result<(), Refusal> {
    let secured = guard::secure(leader, &record.state().directory, Check::Always);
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

/// Gives an application task managers of its own from now on.
pub async fn isolate(leader: &Arc<Leadership>, name: &str, reason: String) -> Answer {
    let isolation = Request {
        request_id: String::new(),
        requested_by: "provisioner".to_owned(),
        reason,
        precondition: None,
        command: Command::Isolate,
    };
    request(leader, name, isolation).await
}

/// The record of an application that does not exist yet.
fn blank(
    leader: &Leadership,
    name: &str,
    profile: &str,
) -> Result<v1::ApplicationRecord, RequestError> {
    check_name(name).map_err(|error| Refusal::Invalid(format!("name: {error}")))?;
    blank_at(
        leader,
        name,
        &format!("{name}-{}", new_directory_id()),
        profile,
    )
}

pub fn new_directory_id() -> String {
    let digits = weir_common::storage_layout::ID_DIGITS;
    format!("{:0digits$x}", rand::random::<u64>() >> (64 - 4 * digits))
}

fn blank_at(
    leader: &Leadership,
    name: &str,
    directory: &str,
    profile: &str,
) -> Result<v1::ApplicationRecord, RequestError> {
    let root = files::root(leader)?;
    Ok(v1::ApplicationRecord {
        name: name.to_owned(),
        state: Some(v1::ApplicationState {
            directory: format!("{root}/{directory}"),
            profile: profile.to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    })
}
