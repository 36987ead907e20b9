//! Takes over the applications and the catalog that the storage has. Each step is safe to repeat.

mod later;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use weir_application::reconcile::{self, RecordExt as _};
use weir_common::problem::{ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::backup::Content;
use weir_proto::v1::meta_command::Command;
use weir_proto::v1::recovered_application::Action;

use crate::application::Applications;
use crate::application::{RequestError, follow_ended_job};
use crate::storage::backup::content::{self, BackupExt as _};
use crate::storage::backup::guard::{self, Check};
use crate::storage::backup::journal::Journal;
use crate::storage::backup::scan::{Found, Unreadable, scan};
use crate::storage::backup::selection::{Selection, Wanted, select};
use crate::storage::backup::{BackupError, lease};
use crate::storage::files;
use later::{LaterCheckpoints, active_job};

/// A previous owner that still runs needs this long to notice, and to stop writing to sinks without transactions.
const HANDOVER: Duration = lease::RENEWAL.saturating_add(Duration::from_secs(2));
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
const SETTLE_INTERVAL: Duration = Duration::from_millis(100);
const DAMAGE_REMEDY: &str = "follow \"A damaged backup\" in docs/operations/disaster-recovery.md";

/// Who recovers, and how.
#[derive(Clone, Copy)]
struct Intent<'a> {
    caller: &'a str,
    may_start: bool,
}

pub async fn on_request(
    applications: &Arc<Applications>,
    request: &v1::RecoverApplicationsRequest,
    caller: &str,
) -> Result<v1::RecoverApplicationsResponse, RequestError> {
    guard::wait_for_tenure(&applications.storage).await?;
    let _recovering = applications.recovery.write().await;
    let wanted = match request.from_cluster.as_str() {
        "" => Wanted::Obvious {
            name: &applications.env.cluster_id,
        },
        id => Wanted::Cluster { id },
    };
    let (selection, mut response) = survey(applications, wanted, request.dry_run).await?;
    let intent = Intent {
        caller,
        may_start: !request.no_start,
    };
    if request.dry_run {
        for found in &selection.applications {
            let later = LaterCheckpoints::find(&applications.env.s3, found).await?;
            let backup = v1::Backup {
                content: convert(applications, found, found.backup.clone(), &later, intent),
                ..Default::default()
            };
            let summary = v1::RecoveredApplication {
                operation: None,
                ..summary(found, &backup)
            };
            report(&mut response, found, summary, later.advice(found, &backup));
        }
    } else {
        check_lost(applications, &selection, &response.storage, |owner| {
            request.from_cluster.is_empty() && owner.name != applications.env.cluster_id
        })
        .await?;
        take_over(applications, &selection, intent, &mut response).await?;
    }
    response
        .applications
        .sort_by(|left, right| left.name.cmp(&right.name));
    Ok(response)
}

/// For `applications.recover`. Retries while the storage is unreachable.
pub(super) async fn automatically(applications: &Arc<Applications>) {
    while let Err(error) = recover_lost(applications).await {
        tracing::error!("failed to recover the applications: {error}");
        if !error.may_pass() {
            return;
        }
        tokio::time::sleep(lease::RENEWAL).await;
    }
}

async fn recover_lost(applications: &Arc<Applications>) -> Result<(), RequestError> {
    let name = &applications.env.cluster_id;
    let (selection, mut response) = survey(applications, Wanted::Named { name }, false).await?;
    check_lost(applications, &selection, &response.storage, |_| true).await?;
    let intent = Intent {
        caller: "recovery",
        may_start: true,
    };
    take_over(applications, &selection, intent, &mut response).await?;
    if response.errors.is_empty() {
        return Ok(());
    }
    let incomplete = Problem::new(ErrorCode::Internal, response.errors.join("\n"));
    Err(RequestError::Failed(incomplete))
}

/// Fails if the selected cluster is alive and may be a mere neighbor in the bucket.
async fn check_lost(
    applications: &Applications,
    selection: &Selection,
    root: &str,
    may_be_neighbor: impl Fn(&v1::BackupOwner) -> bool,
) -> Result<(), RequestError> {
    let own_id = applications.term.view().cluster.owner_id.clone();
    for Found { backup, .. } in selection.applications.iter().chain(&selection.catalogs) {
        let id = &backup.owner().owner_id;
        if *id == own_id {
            continue;
        }
        if may_be_neighbor(backup.owner())
            && lease::is_renewed(&applications.storage, root, id)
                .await
                .map_err(BackupError::from)?
        {
            let message = format!(
                "{} is still running; to take over anyway, run `weir cluster recover --from-cluster {id}`",
                backup.describe_owner(&own_id)
            );
            return Err(RequestError::failed(ErrorCode::OtherCluster, message));
        }
        break;
    }
    Ok(())
}

/// The response lacks the selected applications.
async fn survey(
    applications: &Applications,
    wanted: Wanted<'_>,
    is_dry_run: bool,
) -> Result<(Selection, v1::RecoverApplicationsResponse), RequestError> {
    let settled = tokio::time::timeout(SETTLE_TIMEOUT, settle(applications)).await;
    settled.map_err(|_| {
        RequestError::failed(
            ErrorCode::Unavailable,
            "timed out while checking which applications this cluster owns",
        )
    })??;
    let mut response = v1::RecoverApplicationsResponse {
        storage: files::root(&applications.storage)?,
        ..Default::default()
    };
    let mut found = Vec::new();
    let clusters = content::clusters(&response.storage);
    for parent in [&response.storage, &clusters] {
        // The storage can have other directories, such as lost+found.
        let is_wanted = |directory: &str| {
            *parent == clusters || reconcile::layout::is_application_directory(directory)
        };
        let scan = scan(parent, is_wanted, &applications.env.s3)
            .await
            .map_err(BackupError::from)?;
        found.extend(scan.found);
        for Unreadable { directory, error } in scan.unreadable {
            if !error.is_damage() {
                response.errors.push(error.to_string());
                continue;
            }
            let note = async {
                Journal::open(&directory, &applications.env.s3)?
                    .note_damage()
                    .await
            };
            let caution = if is_dry_run {
                "; delete nothing before a recovery without --dry-run has recorded the damage"
                    .to_owned()
            } else if let Err(failure) = note.await {
                format!("; delete nothing yet, because the damage could not be recorded: {failure}")
            } else {
                String::new()
            };
            response
                .errors
                .push(format!("{error}; {DAMAGE_REMEDY}{caution}"));
        }
    }
    let selection = select(&applications.term.view(), found, wanted);
    let selection =
        selection.map_err(|error| RequestError::failed(ErrorCode::Invalid, error.to_string()))?;
    response.catalog_entries = selection
        .catalogs
        .iter()
        .map(|found| entries(found).len() as u32)
        .sum();
    for (found, reason) in &selection.skipped {
        response.applications.push(v1::RecoveredApplication {
            action: Action::Skip.into(),
            reason: reason.clone(),
            operation: None,
            ..summary(found, &found.backup)
        });
    }
    Ok((selection, response))
}

/// Waits until the log says which applications this cluster has lost, and their jobs have ended.
async fn settle(applications: &Applications) -> Result<(), BackupError> {
    let records = Vec::from_iter(applications.term.view().application_records().cloned());
    for record in records {
        let is_pending = || {
            let current = applications.term.view().application(&record.name);
            current.is_some_and(|current| {
                current.state().taken_by.is_empty()
                    || current.state().job_active
                    || current.state().replay.is_some()
            })
        };
        let directory = &record.state().directory;
        match guard::secure(&applications.storage, directory, Check::Always).await {
            Err(BackupError::Taken(_)) => {
                while is_pending() {
                    tokio::time::sleep(SETTLE_INTERVAL).await;
                }
            }
            result => result?,
        }
    }
    Ok(())
}

async fn take_over(
    applications: &Arc<Applications>,
    selection: &Selection,
    intent: Intent<'_>,
    response: &mut v1::RecoverApplicationsResponse,
) -> Result<(), RequestError> {
    let mut later_checkpoints = Vec::new();
    for found in &selection.applications {
        later_checkpoints.push(LaterCheckpoints::find(&applications.env.s3, found).await?);
    }
    for found in &selection.catalogs {
        merge_catalog(applications, found).await?;
    }
    let all = selection.applications.iter().chain(&selection.catalogs);
    let predecessors: BTreeSet<String> = all
        .map(|found| found.backup.owner().identity.clone())
        .collect();
    for predecessor in predecessors {
        let recover = v1::RecoverCommand {
            predecessor,
            application: None,
        };
        applications.term.propose(Command::Recover(recover)).await?;
    }
    let (mut backups, mut summaries) = (Vec::new(), Vec::new());
    for (found, later) in selection.applications.iter().zip(later_checkpoints) {
        let backup = guard::seize(&applications.storage, &found.directory, |newest| {
            convert(applications, found, newest, &later, intent)
        })
        .await?;
        let summary = summary(found, &backup);
        let advice = later.advice(found, &backup);
        report(response, found, summary.clone(), advice);
        summaries.push(summary);
        backups.extend(backup.application().cloned());
    }
    if summaries
        .iter()
        .any(|summary| summary.action() == Action::Resume || !intent.may_start)
    {
        tokio::time::sleep(HANDOVER).await;
    }
    // Those that start from another application's state come first, so that it is never unreferenced.
    backups.sort_by_key(|backup| {
        backup.record.as_ref().is_none_or(|record| {
            record.start_locations().all(|location| {
                reconcile::layout::homes(record.state())
                    .iter()
                    .any(|home| reconcile::layout::contains(home, location))
            })
        })
    });
    for backup in &backups {
        let recover = v1::RecoverCommand {
            application: Some(backup.clone()),
            ..Default::default()
        };
        applications.term.propose(Command::Recover(recover)).await?;
    }
    for job in backups
        .iter()
        .flat_map(|backup| &backup.jobs)
        .filter(|job| job.cleaning)
    {
        applications.jobs.clean(&job.job_id);
    }
    for summary in &summaries {
        // A delay is no failure: the application is in the log, and requests wait for it too.
        let _ = follow_ended_job(applications, &summary.name).await;
        tracing::info!(application = %summary.name, "recovered from cluster {}", summary.cluster);
    }
    Ok(())
}

fn entries(found: &Found) -> &[v1::CatalogEntry] {
    match &found.backup.content {
        Some(Content::Catalog(catalog)) => &catalog.entries,
        _ => &[],
    }
}

async fn merge_catalog(applications: &Applications, found: &Found) -> Result<(), RequestError> {
    let change = |entry: &v1::CatalogEntry| v1::CatalogChange {
        name: entry.name.clone(),
        entry: Some(entry.clone()),
    };
    let update = v1::UpdateCatalogCommand {
        request_id: uuid::Uuid::new_v4().to_string(),
        expected_revision: applications.term.view().catalog.revision,
        changes: entries(found).iter().map(change).collect(),
    };
    if !update.changes.is_empty() {
        let update = Command::UpdateCatalog(update);
        applications.term.propose(update).await?;
    }
    if found.backup.owner().owner_id == applications.term.view().cluster.owner_id {
        guard::seize(&applications.storage, &found.directory, |newest| {
            newest.content
        })
        .await?;
    }
    Ok(())
}

fn convert(
    applications: &Applications,
    found: &Found,
    newest: v1::Backup,
    later: &LaterCheckpoints,
    intent: Intent<'_>,
) -> Option<Content> {
    let mut application = newest.application()?.clone();
    if found.is_copy() {
        reconcile::relocate(&mut application, &found.directory);
    } else if newest.is_recovering && intent.may_start {
        return newest.content;
    }
    // An owner that is alive has backed up its later checkpoints by now.
    let is_unchanged = newest == found.backup;
    if is_unchanged && let Some(job) = active_job(&mut application) {
        job.checkpoints.extend(later.completed.clone());
    }
    let is_uncertain = is_unchanged && later.uncertain.is_some();
    let job = active_job(&mut application).cloned();
    application.record = Some(reconcile::recovered(
        application.record.as_ref()?,
        job.as_ref(),
        intent.may_start && !found.is_copy() && !is_uncertain && !later.was_batch,
        intent.caller,
        applications.env.clock.now_ms(),
    ));
    let record = application.record.as_mut()?;
    if found.is_copy() {
        // The original may have aborted that checkpoint since.
        later.spare_uncertain(record);
    } else if is_uncertain {
        later.require_choice(record, applications.env.clock.now_ms());
    }
    Some(Content::Application(application))
}

/// An application that should have resumed, and needs a decision instead, is an error.
fn report(
    response: &mut v1::RecoverApplicationsResponse,
    found: &Found,
    mut summary: v1::RecoveredApplication,
    advice: Option<String>,
) {
    if let Some(advice) = advice {
        if found.is_copy() {
            summary.reason = format!("{}; {advice}", summary.reason);
        } else {
            let name = &summary.name;
            response
                .errors
                .push(format!("{name} stays stopped: {advice}"));
            summary.reason = advice;
        }
    }
    response.applications.push(summary);
}

fn summary(found: &Found, recovered: &v1::Backup) -> v1::RecoveredApplication {
    let record = recovered.record().cloned().unwrap_or_default();
    let point = recovered.latest_state().unwrap_or_default();
    let state = record.state();
    let start = state
        .queue
        .last()
        .filter(|_| state.desired_state() == v1::DesiredState::Running);
    v1::RecoveredApplication {
        name: record.name.clone(),
        action: start.map_or(Action::StayStopped, |_| Action::Resume).into(),
        reason: if record.is_remainder() {
            "the standalone snapshots of a deleted application".to_owned()
        } else if state.replay.is_some() && !found.is_copy() {
            "a backfill was interrupted; repeat it if the history shows it as failed".to_owned()
        } else if found.is_copy() {
            "the storage is a copy, so the original may still be running".to_owned()
        } else {
            state.error.clone()
        },
        cluster: found.backup.owner().owner_id.clone(),
        version: state.version,
        snapshots: record.snapshots.len() as u32,
        state_path: point.path,
        state_created_ms: point.created_ms,
        operation: start
            .and_then(|progress| record.operation(progress.operation_id))
            .cloned(),
    }
}
