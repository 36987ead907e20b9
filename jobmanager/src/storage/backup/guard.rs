//! Brings the backup of a directory up to date, which succeeds only for its owner.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weir_application::reconcile::{RecordExt as _, layout};
use weir_common::retry::Retry;
use weir_proto::v1;

use super::borrowers::Neighbors;
use super::content::{self, BackupExt as _};
use super::journal::{Entry, Journal, Position};
use super::{BackupError, tombstone};
use crate::raft::meta::MetaState;
use crate::storage::Storage;

const TRIES: u32 = 10;
/// Slow storage must fail a checkpoint by its own timeout, and not keep it from beginning.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// A check that is younger than this also serves the checkpoint that begins.
const FRESH: Duration = Duration::from_millis(500);

/// What one leader knows about the storage.
#[derive(Default)]
pub struct Backups {
    pub(super) neighbors: Neighbors,
    directories: Mutex<HashMap<String, Arc<Directory>>>,
}

#[derive(Default)]
struct Directory {
    /// What this leader has written last. Locked during a write.
    written: tokio::sync::Mutex<Option<Position>>,
    ownership: Mutex<Ownership>,
    /// When the last successful [`Check::Always`] began.
    confirmed_at: Mutex<Option<Instant>>,
}

impl Directory {
    fn unconfirmed_for(&self) -> Duration {
        let confirmed_at = *self.confirmed_at.lock();
        confirmed_at.map_or(Duration::MAX, |instant| instant.elapsed())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum Ownership {
    #[default]
    Unknown,
    Held,
    TakenBy(String),
}

/// When the storage is asked for the owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    Always,
    /// Enough for an action that a later owner would repeat, such as a commit.
    IfChanged,
    /// Also if the last check is at least this old.
    IfOlderThan(Duration),
}

impl Backups {
    fn ownership(&self, directory: &str) -> Ownership {
        let known = self.directories.lock().get(directory).cloned();
        known.map_or_default(|known| known.ownership.lock().clone())
    }

    pub(super) fn holds(&self, directory: &str) -> bool {
        self.ownership(directory) == Ownership::Held
    }

    /// The time since the storage last confirmed that this cluster owns the directory.
    pub fn unconfirmed_for(&self, directory: &str) -> Duration {
        let known = self.directories.lock().get(directory).cloned();
        known.map_or(Duration::MAX, |known| known.unconfirmed_for())
    }

    /// Describes the cluster that has taken a directory from this one.
    pub fn taken_by(&self, directory: &str) -> Option<String> {
        match self.ownership(directory) {
            Ownership::TakenBy(owner) => Some(owner),
            _ => None,
        }
    }

    /// Forgets the directories that are neither wanted nor in use.
    pub(super) fn retain(&self, is_wanted: impl Fn(&str) -> bool) {
        self.directories
            .lock()
            .retain(|directory, known| is_wanted(directory) || Arc::strong_count(known) > 1);
    }

    fn directory(&self, directory: &str) -> Arc<Directory> {
        let mut directories = self.directories.lock();
        Arc::clone(directories.entry(directory.to_owned()).or_default())
    }
}

/// A backup without content, which names this cluster as the owner.
pub(super) fn signed(storage: &Storage, state: &MetaState) -> Result<v1::Backup, BackupError> {
    let token = storage.term.tenure();
    let position = state.cluster.tenures.last();
    let position = position.filter(|tenure| Some(tenure.token) == token);
    Ok(v1::Backup {
        format_version: state.cluster_version(),
        written_ms: storage.env.clock.now_ms(),
        owner: Some(v1::BackupOwner {
            owner_id: state.cluster.owner_id.clone(),
            identity: state.cluster.identity.clone(),
            name: storage.env.cluster_id.clone(),
            address: storage.term.raft.own().address.clone(),
            position: Some(*position.ok_or(BackupError::Contended)?),
        }),
        ..Default::default()
    })
}

/// Waits until this leader has entered the log's history.
pub async fn wait_for_tenure(storage: &Storage) -> Result<(), BackupError> {
    (storage.term.wait_for_tenure().await).ok_or(BackupError::Contended)
}

/// On success, the backup has at least the state that the log had before the call. A directory without a backup is adopted,
/// unless it was deleted.
pub async fn secure(storage: &Storage, directory: &str, check: Check) -> Result<(), BackupError> {
    wait_for_tenure(storage).await?;
    let known = storage.backups.directory(directory);
    let mut written = known.written.lock().await;
    let backup = {
        let view = storage.term.view();
        v1::Backup {
            content: content::of(&view, directory),
            ..signed(storage, &view)?
        }
    };
    let recorded = backup
        .record()
        .map(|record| record.state().taken_by.clone());
    let recorded = recorded.filter(|owner| !owner.is_empty());
    if let Some(owner) = recorded.or_else(|| storage.backups.taken_by(directory)) {
        return Err(BackupError::Taken(owner));
    }
    // Decided under the lock, so that two callers do not both check.
    let check = match check {
        Check::IfOlderThan(age) if known.unconfirmed_for() < age => Check::IfChanged,
        Check::IfOlderThan(_) => Check::Always,
        check => check,
    };
    let began_at = Instant::now();
    let result = write(storage, directory, &mut written, backup, check).await;
    match &result {
        Ok(()) => {
            *known.ownership.lock() = Ownership::Held;
            if check == Check::Always {
                *known.confirmed_at.lock() = Some(began_at);
            }
        }
        Err(BackupError::Taken(owner)) => {
            tracing::error!(
                "{directory} belongs to {owner}, so this cluster no longer writes there"
            );
            *known.ownership.lock() = Ownership::TakenBy(owner.clone());
        }
        Err(_) => {}
    }
    result
}

async fn write(
    storage: &Storage,
    directory: &str,
    written: &mut Option<Position>,
    backup: v1::Backup,
    check: Check,
) -> Result<(), BackupError> {
    // A deletion also deletes the backups, and no write may follow it.
    let is_current = written.as_ref().is_some_and(|Position { entry, .. }| {
        entry.backup.content == backup.content
            || (entry.backup.is_removing() && backup.is_removing())
    });
    if is_current && (check == Check::IfChanged || backup.is_removing()) {
        return Ok(());
    }
    let journal = Journal::open(directory, &storage.env.s3)?;
    let mut entry = Entry {
        sequence: 0,
        backup,
    };
    let is_routine = |backup: &v1::Backup| backup.content.is_some() && !backup.is_removing();
    if let Some(position) = written.as_ref()
        && is_routine(&position.entry.backup)
        && is_routine(&entry.backup)
    {
        entry.sequence = position.next();
        if is_current && journal.ends_at(position).await? {
            return Ok(());
        }
        if !is_current && journal.append_at(position, &entry).await? {
            let listed = position.listed;
            return advance(storage, directory, written, entry, listed).await;
        }
    }
    for _ in 0..TRIES {
        let (own, listed) = (written.as_ref().map(|own| &own.entry), Instant::now());
        let newest = journal.newest(own).await?;
        let is_own = newest.is_some() && newest.as_ref() == own;
        if let Some(position) = written.as_mut().filter(|_| is_own) {
            position.listed = listed;
        } else {
            check_not_deleted(storage, directory, &entry.backup).await?;
        }
        let last_writer = newest.as_ref().map(|newest| &newest.backup);
        if let Some(other) = last_writer.filter(|backup| !storage.term.view().continues(backup)) {
            return Err(BackupError::Taken(
                other.describe_owner(&entry.backup.owner().owner_id),
            ));
        }
        // A deposed leader's view may include what its successor has written.
        let signature = signed(storage, &storage.term.view())?;
        // An empty backup records a deletion that a storage outage has hidden.
        let looks_alive = newest.as_ref().is_some_and(|newest| {
            newest.backup.content.is_some()
                && !newest.backup.is_removing()
                && !newest.backup.is_recovering
        });
        if (entry.backup.content.is_none() && !looks_alive)
            || (is_current && is_own)
            || (newest.is_none() && entry.backup.is_removing())
        {
            return Ok(());
        }
        entry.sequence = newest.map_or(1, |newest| newest.sequence.saturating_add(1));
        if journal.append(&entry).await? {
            // Only the appended backup decides the deletion: until then, a recovery can take the directory.
            if entry.backup.is_removing() {
                tombstone::write(directory, &signature, &storage.env.s3).await?;
            }
            return advance(storage, directory, written, entry, listed).await;
        }
    }
    Err(BackupError::Contended)
}

/// Completes the write of an entry that is the newest.
async fn advance(
    storage: &Storage,
    directory: &str,
    written: &mut Option<Position>,
    entry: Entry,
    listed: Instant,
) -> Result<(), BackupError> {
    // A late write also succeeds in a directory that was deleted meanwhile.
    check_not_deleted(storage, directory, &entry.backup).await?;
    let position = Position::new(entry, written.as_ref(), listed);
    let journal = Journal::open(directory, &storage.env.s3)?;
    journal.trim(written.insert(position)).await;
    Ok(())
}

async fn check_not_deleted(
    storage: &Storage,
    directory: &str,
    backup: &v1::Backup,
) -> Result<(), BackupError> {
    match tombstone::overriding(backup, directory, &storage.env.s3).await? {
        Some(deleter) => Err(BackupError::Taken(
            deleter.describe_owner(&backup.owner().owner_id),
        )),
        None => Ok(()),
    }
}

/// Takes a directory from its owner, whose last backup `convert` gets. Returns the new backup.
pub async fn seize(
    storage: &Storage,
    directory: &str,
    convert: impl Fn(v1::Backup) -> Option<v1::backup::Content>,
) -> Result<v1::Backup, BackupError> {
    let known = storage.backups.directory(directory);
    let journal = Journal::open(directory, &storage.env.s3)?;
    let mut written = known.written.lock().await;
    for _ in 0..TRIES {
        let newest = journal.newest(None).await?.ok_or(BackupError::Contended)?;
        let signature = signed(storage, &storage.term.view())?;
        let backup = v1::Backup {
            content: convert(newest.backup),
            is_recovering: true,
            ..signature
        };
        let entry = Entry {
            sequence: newest.sequence.saturating_add(1),
            backup,
        };
        if journal.append(&entry).await? {
            *written = None;
            *known.ownership.lock() = Ownership::Unknown;
            *known.confirmed_at.lock() = None;
            return Ok(entry.backup);
        }
    }
    Err(BackupError::Contended)
}

/// `None` for a plain job.
pub fn directory_of(storage: &Storage, job_id: &str) -> Option<String> {
    let view = storage.term.view();
    let job = view.job(job_id).filter(|job| !job.application.is_empty())?;
    if job.checkpoint_directory.is_empty() {
        let application = view.application(&job.application)?;
        return Some(application.state().directory.clone());
    }
    Some(layout::owner_of(&job.checkpoint_directory, &job.profile))
}

/// [`secure`] for the directory of a job's application.
pub async fn secure_job(storage: &Storage, job_id: &str, check: Check) -> Result<(), BackupError> {
    match directory_of(storage, job_id) {
        Some(directory) => secure(storage, &directory, check).await,
        None => Ok(()),
    }
}

/// Retries, because a failure restarts the job.
pub async fn before_commit(
    storage: &Storage,
    job_id: &str,
    check: Check,
) -> Result<(), BackupError> {
    let is_transient =
        |error: &BackupError| matches!(error, BackupError::Store(_) | BackupError::Contended);
    let secure = || secure_job(storage, job_id, check);
    let retry = Retry::CALLS.max_retries(TRIES);
    retry.run(secure, is_transient).await
}

pub async fn before_checkpoint(
    storage: &Storage,
    job_id: &str,
    graph: &v1::JobGraph,
) -> Result<(), BackupError> {
    // Flink's sinks name transactions by checkpoint ID, so even a checkpoint that fails could abort those of a new owner.
    if graph.has_hosted_vertices() {
        return before_commit(storage, job_id, Check::Always).await;
    }
    let Some(directory) = directory_of(storage, job_id) else {
        return Ok(());
    };
    if storage.backups.holds(&directory) {
        let confirmed = secure(storage, &directory, Check::IfOlderThan(FRESH));
        let _ = tokio::time::timeout(CONFIRM_TIMEOUT, confirmed).await;
    }
    if storage.backups.holds(&directory) {
        Ok(())
    } else {
        before_commit(storage, job_id, Check::IfChanged).await
    }
}

/// Whether a checkpoint or savepoint is in the directory of an application of any cluster.
pub async fn is_application_state(storage: &Storage, location: &str) -> Result<bool, BackupError> {
    let ends = location.match_indices("/snapshots/");
    for (end, _) in Vec::from_iter(ends.chain(location.match_indices("/checkpoints/"))) {
        // A user's own directory may have such a name too, and need not be listable.
        let directory = &location[..end];
        if layout::is_application_directory(directory)
            && let Some(entry) = Journal::open(directory, &storage.env.s3)?
                .newest(None)
                .await?
        {
            return Ok(entry
                .backup
                .record()
                .is_some_and(|record| !record.is_removing()));
        }
    }
    Ok(false)
}
