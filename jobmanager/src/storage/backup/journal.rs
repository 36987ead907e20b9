//! The numbered backups of one directory. Creating the next number is a compare-and-set on any object store.
//!
//! A file is a `v1::Backup` followed by its SHA-256.

use bytes::Bytes;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use weir_application::reconcile::layout;
use weir_common::config::S3Config;
use weir_proto::v1;
use weir_snapshot::{Created, SnapshotError, Store};

use crate::raft::meta::version::{MAX_CLUSTER_VERSION, Unreadable};

/// Old files are deleted in batches. Some stay, because a listing is not atomic.
const FILES_MAX: usize = 8;
const FILES_KEPT: usize = 3;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Entry {
    pub sequence: u64,
    pub backup: v1::Backup,
}

pub struct Journal(Store);

impl Journal {
    pub fn open(directory: &str, s3: &S3Config) -> Result<Self, SnapshotError> {
        Store::open(&layout::backup(directory), s3).map(Self)
    }

    /// `known` saves a read if it is still the newest.
    pub async fn newest(&self, known: Option<&Entry>) -> Result<Option<Entry>, SnapshotError> {
        let Some(sequence) = self.sequences().await?.pop() else {
            return Ok(None);
        };
        if known.is_some_and(|entry| entry.sequence == sequence) {
            return Ok(known.cloned());
        }
        let backup = read(&self.0, &file_name(sequence)).await?;
        Ok(Some(Entry { sequence, backup }))
    }

    /// The newest backup that is intact, even if a later release wrote it. Only for reading what it refers to.
    pub async fn newest_intact(&self) -> Result<Option<v1::Backup>, SnapshotError> {
        for sequence in self.sequences().await?.into_iter().rev() {
            match read_any_version(&self.0, &file_name(sequence)).await {
                Err(error) if error.is_damage() => {}
                result => return result.map(Some),
            }
        }
        Ok(None)
    }

    /// Returns whether the entry is now the newest.
    pub async fn append(&self, entry: &Entry) -> Result<bool, SnapshotError> {
        if self
            .0
            .create_new(&file_name(entry.sequence), encode(&entry.backup))
            .await?
            != Created::Created
        {
            return Ok(false);
        }
        // The number may have been free because its file was deleted long ago.
        let sequences = self.sequences().await?;
        if sequences.last() != Some(&entry.sequence) {
            return Ok(false);
        }
        if sequences.len() > FILES_MAX {
            let old: Vec<String> = sequences
                .into_iter()
                .rev()
                .skip(FILES_KEPT)
                .map(file_name)
                .collect();
            if let Err(error) = self.0.delete(&old).await {
                tracing::debug!("failed to delete old backups: {error}");
            }
        }
        Ok(true)
    }

    /// Leaves a trace of the newest backup, which is damaged and which the user may delete.
    pub async fn note_damage(&self) -> Result<(), SnapshotError> {
        match self.sequences().await?.pop() {
            Some(sequence) => self
                .0
                .put(&damage_note(sequence), Bytes::new())
                .await
                .map(drop),
            None => Ok(()),
        }
    }

    /// Whether a damaged backup after the newest one was deleted.
    pub async fn has_lost_newest(&self) -> Result<bool, SnapshotError> {
        let newest = self.sequences().await?.pop().unwrap_or(0);
        self.0.exists(&damage_note(newest.saturating_add(1))).await
    }

    async fn sequences(&self) -> Result<Vec<u64>, SnapshotError> {
        let files = self.0.list("").await?;
        let numbered = files.iter().filter_map(|file| {
            file.path
                .parse()
                .ok()
                .filter(|number| file_name(*number) == file.path)
        });
        Ok(numbered.collect())
    }
}

fn file_name(sequence: u64) -> String {
    format!("{sequence:020}")
}

fn damage_note(sequence: u64) -> String {
    format!("damaged-{sequence}")
}

pub fn encode(backup: &v1::Backup) -> Bytes {
    let mut bytes = backup.encode_to_vec();
    bytes.extend(Sha256::digest(&bytes));
    bytes.into()
}

pub async fn read(store: &Store, path: &str) -> Result<v1::Backup, SnapshotError> {
    let backup = read_any_version(store, path).await?;
    if backup.format_version > MAX_CLUSTER_VERSION {
        return Err(SnapshotError::Damaged {
            url: store.url_of(path),
            reason: Unreadable::NewerVersion(backup.format_version).to_string(),
        });
    }
    Ok(backup)
}

async fn read_any_version(store: &Store, path: &str) -> Result<v1::Backup, SnapshotError> {
    let damaged = |reason: String| SnapshotError::Damaged {
        url: store.url_of(path),
        reason,
    };
    let bytes = store.get(path).await?;
    let checked = bytes
        .split_last_chunk::<32>()
        .filter(|(message, hash)| Sha256::digest(message)[..] == hash[..]);
    let (message, _) =
        checked.ok_or_else(|| damaged("its content does not match its SHA-256".to_owned()))?;
    v1::Backup::decode(message).map_err(|error| damaged(error.to_string()))
}

/// `None` if the file is missing or damaged.
pub async fn read_if_intact(
    store: &Store,
    path: &str,
) -> Result<Option<v1::Backup>, SnapshotError> {
    match read(store, path).await {
        Err(error) if error.is_damage() => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::backup::scan::scan;

    #[tokio::test]
    async fn only_the_successor_of_the_newest_entry_is_accepted() {
        let (dir, s3) = (tempfile::tempdir().unwrap(), S3Config::default());
        let root = dir.path().to_str().unwrap();
        let journal = Journal::open(&format!("{root}/app-1"), &s3).unwrap();
        let entry = |sequence| Entry {
            sequence,
            ..Default::default()
        };
        for sequence in 1..=20 {
            assert!(journal.append(&entry(sequence)).await.unwrap());
        }
        assert!(journal.sequences().await.unwrap().len() <= FILES_MAX);
        for outdated in [2, 20] {
            assert!(!journal.append(&entry(outdated)).await.unwrap());
        }
        assert_eq!(journal.newest(None).await.unwrap(), Some(entry(20)));

        journal.0.put(&file_name(20), "cut".into()).await.unwrap();
        let scan = scan(root, |_| true, &s3).await.unwrap();
        assert_eq!((scan.found.len(), scan.unreadable.len()), (0, 1));

        let mut newer = entry(19);
        newer.backup.format_version = MAX_CLUSTER_VERSION + 1;
        let file = file_name(newer.sequence);
        journal.0.put(&file, encode(&newer.backup)).await.unwrap();
        assert!(read(&journal.0, &file).await.is_err());
        assert_eq!(journal.newest_intact().await.unwrap(), Some(newer.backup));
    }
}
