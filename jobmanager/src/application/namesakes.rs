//! Keeps a new application from starting empty beside the state of its predecessor.

use std::time::Duration;

use weir_application::reconcile::{RecordExt as _, layout};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_planning::state::is_latest;
use weir_proto::v1;

use super::RequestError;
use crate::application::Applications;
use crate::storage::backup::content::BackupExt as _;
use crate::storage::backup::scan::{Found, Scan, Unreadable, scan};
use crate::storage::backup::{BackupError, guard, lease};
use crate::storage::files::{self, StorageError};

const TIMEOUT: Duration = Duration::from_secs(15);

/// Checks the creation of an application, and returns a warning if there is one.
pub async fn check(
    applications: &Applications,
    name: &str,
    request: &v1::DeployApplicationRequest,
) -> Result<Option<String>, RequestError> {
    guard::wait_for_tenure(&applications.storage).await?;
    let is_recovering = tokio::time::timeout(TIMEOUT, applications.recovery.read())
        .await
        .is_err();
    if is_recovering || applications.term.view().application(name).is_some() {
        return Err(RequestError::failed(
            ErrorCode::Unavailable,
            "applications are being recovered or created; try again",
        ));
    }
    let chosen = request
        .restore
        .as_ref()
        .filter(|restore| !is_latest(restore));
    if chosen.is_some() && request.owner.is_empty() {
        return Ok(None);
    }
    let root = files::root(&applications.storage)?;
    let scan =
        tokio::time::timeout(TIMEOUT, scan(&root, is_named(name), &applications.env.s3)).await;
    let timed_out = weir_snapshot::SnapshotError::Timeout {
        action: "list",
        url: root.clone(),
        seconds: TIMEOUT.as_secs(),
    };
    let Scan {
        mut found,
        unreadable,
    } = scan
        .unwrap_or(Err(timed_out))
        .map_err(StorageError::NotWritable)?;
    if let Some(Unreadable { error, .. }) = unreadable.first().filter(|_| chosen.is_none()) {
        let message = format!("the storage may have state of application '{name}': {error}");
        return Err(refusal(&message).into());
    }
    found.sort_by_key(|found| std::cmp::Reverse(found.backup.written_ms));
    if let Some(restore) = chosen {
        return Ok(outdated_choice(&found, &request.owner, restore));
    }
    let mut warning = None;
    for Found { directory, backup } in &found {
        let Some(record) = backup
            .record()
            .filter(|record| record.application_name() == name)
        else {
            continue;
        };
        if record.is_removing() || record.is_remainder() {
            if let Some(path) = kept_state(record)
                .filter(|_| !request.owner.is_empty() && record.state().owner == request.owner)
            {
                let remedy = Action::UseSavepoint.worded("pass its path with --from-savepoint");
                let message = format!(
                    "the deleted application '{name}' has left its state in {path}; to continue from that snapshot, {remedy}"
                );
                return Err(RequestError::Failed(refusal(&message).marking(remedy)));
            }
        } else if backup.latest_state().is_some()
            && (backup.is_recovering || !applications.term.view().continues(backup))
        {
            let own_id = applications.term.view().cluster.owner_id.clone();
            let owner_id = &backup.owner().owner_id;
            let message = format!(
                "{directory} has the state of application '{name}' of {}",
                backup.describe_owner(&own_id)
            );
            if *owner_id == own_id
                || !lease::is_renewed(&applications.storage, &root, owner_id)
                    .await
                    .map_err(BackupError::from)?
            {
                let message = format!("{message}; to continue from it, run `weir cluster recover`");
                return Err(refusal(&message).into());
            }
            warning = Some(format!(
                "{message}; this application is a separate one, and starts empty"
            ));
        }
    }
    Ok(warning)
}

/// A controller's choice of state stays in its resource, so it may be left over from an earlier start. `found` is ordered newest first.
fn outdated_choice(found: &[Found], controller: &str, restore: &v1::Restore) -> Option<String> {
    let path = found.iter().find_map(|Found { backup, .. }| {
        let record = backup
            .record()
            .filter(|record| record.state().owner == controller)?;
        if record.is_removing() {
            kept_state(record)
        } else {
            Some(backup.latest_state()?.path)
        }
    })?;
    (!layout::contains(&path, &restore.source)).then(|| format!("an earlier application of this resource has its latest state in {path}; starting from other state repeats output"))
}

/// Once a controller has created the application again, the state that its predecessor has kept is no longer the latest.
pub async fn retire(
    applications: &Applications,
    name: &str,
    controller: &str,
) -> Result<(), RequestError> {
    let root = files::root(&applications.storage)?;
    let scan = scan(&root, is_named(name), &applications.env.s3).await;
    for Found { directory, backup } in scan.map_err(BackupError::from)?.found {
        if backup
            .record()
            .is_some_and(|record| record.is_removing() && record.state().owner == controller)
        {
            guard::seize(&applications.storage, &directory, |_| None).await?;
        }
    }
    Ok(())
}

fn is_named(name: &str) -> impl Fn(&str) -> bool {
    let suffix = format!("/{name}");
    move |directory| {
        directory
            .rsplit_once('-')
            .is_some_and(|(stem, _)| stem.ends_with(&suffix))
    }
}

fn kept_state(record: &v1::ApplicationRecord) -> Option<String> {
    let state = record.state();
    let last = state
        .queue
        .first()
        .and_then(|deletion| record.snapshot(&deletion.snapshot));
    let unlisted = || {
        format!(
            "the newest directory under {}",
            layout::snapshots(&layout::home(&state.directory, &state.profile))
        )
    };
    last.map(|snapshot| snapshot.path.clone())
        .or_else(|| state.keeps_files.then(unlisted))
}

fn refusal(message: &str) -> Problem {
    let remedy = Action::SkipState.worded("run `weir app deploy --no-state`");
    Problem::new(
        ErrorCode::StateExists,
        format!("{message}; to start empty and repeat its output, {remedy}"),
    )
    .marking(remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_that_ignores_the_latest_state_is_named() {
        let resume = Some(v1::RestorePoint {
            path: "/latest".to_owned(),
            ..Default::default()
        });
        let state = Some(v1::ApplicationState {
            owner: "resource".to_owned(),
            resume,
            ..Default::default()
        });
        let record = Some(v1::ApplicationRecord {
            state,
            ..Default::default()
        });
        let content = Some(v1::backup::Content::Application(v1::ApplicationBackup {
            record,
            jobs: Vec::new(),
        }));
        let found = [Found {
            directory: String::new(),
            backup: v1::Backup {
                content,
                ..Default::default()
            },
        }];
        let warns = |controller, source: &str| {
            outdated_choice(
                &found,
                controller,
                &v1::Restore {
                    source: source.to_owned(),
                    ..Default::default()
                },
            )
            .is_some()
        };
        assert!(warns("resource", "/old") && warns("resource", ""));
        assert!(!warns("resource", "file:///latest/") && !warns("other", "/old"));
    }
}
