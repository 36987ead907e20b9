//! Tells readers of partitions that have new files, by an empty file in them: with the files, or when the partition is complete.
//!
//! A partition is complete when event time has passed its own in all subtasks, or its delay is over, and what they had written until then is visible.
//! They publish each for itself, perhaps on several machines, so they leave each other notes: empty hidden files below `.partition-commit/SINK` in
//! the table's folder. `waiting/PARTITION/CHECKPOINT-MILLISECONDS` says since when there are files which nobody was told of,
//! `published/CHECKPOINT/SUBTASK/WATERMARK` that a subtask has published its part of a checkpoint. Who finds the notes of all subtasks decides. No note
//! is removed before what it leads to is done.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use weir_common::clock::Clock;
use weir_dataflow::Result;
use weir_snapshot::Store;

use super::external;
use super::part::Committable;
use super::partition_time::PartitionTime;
use super::pending::PARALLEL_CALLS;

const NOTES: &str = ".partition-commit";

/// The policy 'success-file'.
#[derive(Debug, Clone)]
pub(super) struct SuccessFile {
    pub name: String,
    /// `None`: with every checkpoint that adds files.
    pub time: Option<PartitionTime>,
}

/// How far event time was in a subtask when a checkpoint was cut.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reached {
    /// As in the names of part files.
    pub sink: u64,
    pub checkpoint: u64,
    pub subtask: u32,
    pub parallelism: u32,
    /// `None`: the subtask was idle, and others' event time goes on without it.
    pub watermark_ms: Option<i64>,
}

/// Of one subtask.
pub(super) struct PartitionCommit {
    pub store: Store,
    pub runtime: Handle,
    pub clock: Clock,
    pub sink: u64,
    pub success_file: SuccessFile,
}

impl PartitionCommit {
    /// `files` are visible now. `reached` came with them: of this subtask, or after a restore of all.
    pub(super) fn published(&self, files: &[Committable], reached: &[Reached]) -> Result<()> {
        let own = files.iter().filter(|file| file.folder == self.store.url());
        let folders: BTreeSet<&str> = own
            .filter_map(|file| Some(file.visible.rsplit_once('/')?.0))
            .collect();
        let told = self.runtime.block_on(async {
            let Some(time) = &self.success_file.time else {
                let name = &self.success_file.name;
                let markers = folders.iter().map(|folder| format!("{folder}/{name}"));
                return put_empty(&self.store, markers).await;
            };
            let newest = reached.iter().max_by_key(|reached| reached.checkpoint);
            // Checkpoints of the job whose savepoint this one began with are counted apart.
            let own = newest.filter(|newest| newest.sink == self.sink);
            let checkpoint = own.map_or(0, |newest| newest.checkpoint);
            let now_ms = self.clock.now_ms();
            let notes = folders.iter();
            let notes = notes.map(|folder| waiting(self.sink, folder, checkpoint, now_ms));
            put_empty(&self.store, notes).await?;
            match newest {
                Some(newest) => self.tell_complete(time, newest, reached).await,
                None => Ok(()),
            }
        });
        told.map_err(external)
    }

    async fn put(&self, path: &str) -> weir_snapshot::Result<()> {
        self.store.put(path, Bytes::new()).await.map(|_| ())
    }

    async fn tell_complete(
        &self,
        time: &PartitionTime,
        newest: &Reached,
        reached: &[Reached],
    ) -> weir_snapshot::Result<()> {
        let is_same = |reached: &&Reached| reached.checkpoint == newest.checkpoint;
        let same = reached.iter().filter(is_same);
        let mut watermarks = Vec::from_iter(same.map(|reached| reached.watermark_ms));
        let all = newest.parallelism as usize;
        if watermarks.len() < all {
            self.put(&newest.note()).await?;
            let listed = self.store.list(&newest.notes()).await?;
            let notes = listed
                .iter()
                .filter_map(|it| Note::parse(newest.sink, &it.path));
            let published = notes.filter_map(|note| match note.about {
                About::Published(watermark_ms) => Some(watermark_ms),
                About::Waiting(..) => None,
            });
            watermarks = published.collect();
        }
        if watermarks.len() < all {
            return Ok(());
        }
        let watermark_ms = watermarks.into_iter().flatten().min();
        let watermark_ms = watermark_ms.unwrap_or(i64::MIN);
        let now_ms = self.clock.now_ms();
        let is_complete =
            |folder: &str, since_ms: i64| time.is_complete(folder, watermark_ms, now_ms - since_ms);
        self.settle(newest, is_complete).await
    }

    /// All subtasks have published the checkpoint of `newest`, so all notes of its files are there to be listed.
    async fn settle(
        &self,
        newest: &Reached,
        is_complete: impl Fn(&str, i64) -> bool,
    ) -> weir_snapshot::Result<()> {
        let listed = self.store.list(&notes_of(newest.sink)).await?;
        let notes = listed
            .iter()
            .filter_map(|it| Note::parse(newest.sink, &it.path));
        // Later checkpoints are left alone: files of theirs may become visible after what is told here.
        let mut notes = Vec::from_iter(notes.filter(|it| it.checkpoint <= newest.checkpoint));
        notes.sort_by_key(|note| note.checkpoint);
        let mut done = Vec::new();
        let mut open: BTreeMap<&str, Vec<(i64, &str)>> = BTreeMap::new();
        for note in notes {
            match note.about {
                About::Published(_) => done.push(note.path),
                About::Waiting(folder, since_ms) => {
                    open.entry(folder).or_default().push((since_ms, note.path));
                }
            }
        }
        for (folder, waits) in open {
            let since_ms = waits.iter().map(|(since_ms, _)| *since_ms).min();
            let since_ms = since_ms.unwrap_or_default();
            let settled = if is_complete(folder, since_ms) {
                let name = &self.success_file.name;
                self.put(&format!("{folder}/{name}")).await?;
                &waits[..]
            } else if newest.sink == self.sink {
                // The first one says since when, the newest one stands for those between.
                waits.get(1..waits.len() - 1).unwrap_or_default()
            } else {
                // Of the job whose savepoint this one began with.
                self.put(&waiting(self.sink, folder, 0, since_ms)).await?;
                &waits[..]
            };
            done.extend(settled.iter().map(|(_, path)| *path));
        }
        let done: Vec<String> = done.into_iter().map(str::to_owned).collect();
        self.store.delete(&done).await
    }
}

impl Reached {
    /// The folder of the notes that subtasks have published this checkpoint.
    fn notes(&self) -> String {
        format!("{}/published/{}", notes_of(self.sink), self.checkpoint)
    }

    fn note(&self) -> String {
        let watermark = match self.watermark_ms {
            Some(watermark_ms) => watermark_ms.to_string(),
            None => "idle".to_owned(),
        };
        format!("{}/{}/{watermark}", self.notes(), self.subtask)
    }
}

/// Writes empty files, several at a time.
pub(super) async fn put_empty(
    store: &Store,
    paths: impl Iterator<Item = String>,
) -> weir_snapshot::Result<()> {
    let puts = stream::iter(paths);
    let puts = puts.map(|path| async move { store.put(&path, Bytes::new()).await.map(drop) });
    puts.buffer_unordered(PARALLEL_CALLS).try_collect().await
}

fn notes_of(sink: u64) -> String {
    format!("{NOTES}/{sink:016x}")
}

fn waiting(sink: u64, folder: &str, checkpoint: u64, since_ms: i64) -> String {
    let notes = notes_of(sink);
    format!("{notes}/waiting/{folder}/{checkpoint}-{since_ms}")
}

struct Note<'a> {
    path: &'a str,
    checkpoint: u64,
    about: About<'a>,
}

enum About<'a> {
    /// A partition's folder, and since when it has new files.
    Waiting(&'a str, i64),
    /// The watermark of a subtask.
    Published(Option<i64>),
}

impl<'a> Note<'a> {
    fn parse(sink: u64, path: &'a str) -> Option<Self> {
        let rest = path.strip_prefix(&notes_of(sink))?;
        let (checkpoint, about) = match rest.strip_prefix("/waiting/") {
            Some(waiting) => {
                let (folder, note) = waiting.rsplit_once('/')?;
                // Notes of older versions have no time, or no number either.
                let (checkpoint, since_ms) = note.split_once('-').unwrap_or((note, "0"));
                let checkpoint = match checkpoint {
                    "files" => 0,
                    number => number.parse().ok()?,
                };
                (checkpoint, About::Waiting(folder, since_ms.parse().ok()?))
            }
            None => {
                let mut parts = rest.strip_prefix("/published/")?.split('/');
                let checkpoint = parts.next()?.parse().ok()?;
                (checkpoint, About::Published(parts.nth(1)?.parse().ok()))
            }
        };
        Some(Self {
            path,
            checkpoint,
            about,
        })
    }
}
