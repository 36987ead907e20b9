//! Writes the manifests of a new snapshot, and merges small ones as Iceberg's Java library does.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use iceberg::spec::{
    DataContentType, DataFile, DataFileBuilder, FormatVersion, ManifestContentType, ManifestFile,
    ManifestWriter, ManifestWriterBuilder, SnapshotSummaryCollector,
};
use iceberg::table::Table;
use iceberg::{ErrorKind, Result};

use crate::PARALLEL_CALLS;
use crate::contents::{Entry, Id, id_of};
use crate::shape::{self, Shape};

const ENABLED: &str = "commit.manifest-merge.enabled";
const MIN_COUNT: (&str, i64) = ("commit.manifest.min-count-to-merge", 100);
const TARGET_BYTES: (&str, i64) = ("commit.manifest.target-size-bytes", 8 << 20);
/// Bounds the time of a commit to a table that has many. Later commits merge the rest.
const MERGED_MAX: usize = 500;

/// Those of the current snapshot that list live files.
pub(crate) async fn current(table: &Table) -> Result<Vec<ManifestFile>> {
    let Some(snapshot) = table.metadata().current_snapshot() else {
        return Ok(Vec::new());
    };
    let list = table.manifest_list_reader(snapshot).load().await?;
    let all = list.consume_entries().into_iter();
    let live = all.filter(|file| file.has_added_files() || file.has_existing_files());
    Ok(live.collect())
}

pub(crate) fn new_url(table: &Table, suffix: &str) -> Result<String> {
    let directory = table.metadata().metadata_location()?;
    let name = rand::random::<u128>();
    Ok(format!("{directory}/{name:032x}-{suffix}.avro"))
}

fn setting(table: &Table, (key, default): (&str, i64)) -> i64 {
    let text = table.metadata().properties().get(key);
    text.and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[derive(Default)]
pub(crate) struct Merger {
    /// The manifests that the `iceberg` crate cannot rewrite faithfully.
    unfit: HashSet<String>,
}

impl Merger {
    /// The newest small manifests that fit into one.
    fn due<'a>(
        &self,
        table: &Table,
        all: &'a [ManifestFile],
        content: ManifestContentType,
    ) -> Vec<&'a str> {
        let metadata = table.metadata();
        let enabled = metadata.properties().get(ENABLED);
        let is_off = enabled.is_some_and(|value| value.eq_ignore_ascii_case("false"));
        let mut room = setting(table, TARGET_BYTES);
        let mut small = Vec::from_iter(all.iter().filter(|file| {
            file.content == content
                && file.partition_spec_id == metadata.default_partition_spec_id()
                && file.manifest_length < room / 2
                && file.key_metadata.is_none()
                && !self.unfit.contains(&file.manifest_path)
        }));
        if is_off || (small.len() as i64) < setting(table, MIN_COUNT).max(2) {
            return Vec::new();
        }
        small.sort_by_key(|file| std::cmp::Reverse(file.sequence_number));
        let fitting = small.into_iter().take(MERGED_MAX).take_while(|file| {
            room -= file.manifest_length;
            room >= 0
        });
        fitting.map(|file| file.manifest_path.as_str()).collect()
    }
}

/// The manifests of one snapshot.
pub(crate) struct Manifests<'a> {
    table: &'a Table,
    snapshot_id: i64,
    open: Vec<Open>,
    done: Vec<ManifestFile>,
    pub summary: SnapshotSummaryCollector,
}

struct Open {
    /// New data files are apart from the others, so that only they take row IDs.
    kind: (ManifestContentType, bool),
    shape: Arc<Shape>,
    writer: ManifestWriter,
    /// The length and the first row ID of each manifest that it replaces.
    sources: Vec<(i64, Option<u64>)>,
}

impl<'a> Manifests<'a> {
    pub(crate) fn new(table: &'a Table, snapshot_id: i64) -> Self {
        Self {
            table,
            snapshot_id,
            open: Vec::new(),
            done: Vec::new(),
            summary: SnapshotSummaryCollector::default(),
        }
    }

    /// The index of the open manifest for such files.
    fn open(&mut self, kind: (ManifestContentType, bool), shape: &Arc<Shape>) -> Result<usize> {
        let fits = |open: &Open| {
            open.kind == kind
                && open.shape.spec == shape.spec
                && open.shape.schema.schema_id() == shape.schema.schema_id()
        };
        if let Some(index) = self.open.iter().position(fits) {
            return Ok(index);
        }
        let output = self
            .table
            .file_io()
            .new_output(new_url(self.table, "m0")?)?;
        let (schema, spec) = (Arc::clone(&shape.schema), shape.spec.as_ref().clone());
        let builder = ManifestWriterBuilder::new(output, Some(self.snapshot_id), schema, spec);
        let writer = match (self.table.metadata().format_version(), kind.0) {
            (FormatVersion::V3, ManifestContentType::Data) => builder.build_v3_data(),
            (FormatVersion::V3, ManifestContentType::Deletes) => builder.build_v3_deletes(),
            (_, ManifestContentType::Data) => builder.build_v2_data(),
            (_, ManifestContentType::Deletes) => builder.build_v2_deletes(),
        };
        self.open.push(Open {
            kind,
            shape: Arc::clone(shape),
            writer,
            sources: Vec::new(),
        });
        Ok(self.open.len() - 1)
    }

    pub(crate) fn add(&mut self, shape: &Arc<Shape>, file: DataFile) -> Result<()> {
        let kind = match file.content_type() {
            DataContentType::Data => (ManifestContentType::Data, true),
            _ => (ManifestContentType::Deletes, false),
        };
        let (schema, spec) = (Arc::clone(&shape.schema), Arc::clone(&shape.spec));
        self.summary.add_file(&counted(&file)?, schema, spec);
        let index = self.open(kind, shape)?;
        // The file inherits the snapshot's sequence number.
        self.open[index].writer.add_file(file, -1)
    }

    /// Takes over the files of the current snapshot. The `removed` ones get an entry too, by which other writers detect conflicts.
    pub(crate) async fn inherit(
        &mut self,
        removed: &HashMap<Id, Arc<Entry>>,
        merger: &mut Merger,
    ) -> Result<()> {
        let (table, all) = (self.table, current(self.table).await?);
        let is_listed = |url: &String| all.iter().any(|file| file.manifest_path == *url);
        merger.unfit.retain(is_listed);
        let affected: HashSet<&str> = removed.values().map(|entry| &*entry.manifest).collect();
        let mut due = affected.clone();
        for content in [ManifestContentType::Data, ManifestContentType::Deletes] {
            due.extend(merger.due(table, &all, content));
        }
        let is_due = |file: &&ManifestFile| due.contains(&*file.manifest_path);
        let (due, kept): (Vec<_>, Vec<_>) = all.iter().partition(is_due);
        self.done.extend(kept.into_iter().cloned());
        let read = |file| async move { (file, Shape::read_manifest(table, file).await) };
        // A decoded manifest takes much more memory than its file.
        let longest = due
            .iter()
            .map(|file| file.manifest_length)
            .fold(1, i64::max);
        let parallel = (TARGET_BYTES.1 / longest).clamp(1, PARALLEL_CALLS as i64);
        let mut manifests = stream::iter(due).map(read).buffered(parallel as usize);
        while let Some((file, outcome)) = manifests.next().await {
            let (shape, manifest) = match outcome {
                Err(error) if !affected.contains(&*file.manifest_path) => {
                    // After a failure of the storage, a later commit tries again.
                    if error.kind() != ErrorKind::Unexpected {
                        merger.unfit.insert(file.manifest_path.clone());
                    }
                    self.done.push(file.clone());
                    continue;
                }
                outcome => outcome?,
            };
            let index = self.open((file.content, false), &shape)?;
            let open = &mut self.open[index];
            for entry in manifest.entries().iter().filter(|entry| entry.is_alive()) {
                let listed = entry.data_file().clone();
                let sequence = entry.sequence_number().unwrap_or_default();
                let file_sequence = entry.file_sequence_number.or(Some(sequence));
                if removed.contains_key(&id_of(&listed)) {
                    let (schema, spec) = (Arc::clone(&shape.schema), Arc::clone(&shape.spec));
                    self.summary.remove_file(&counted(&listed)?, schema, spec);
                    open.writer
                        .add_delete_file(listed, sequence, file_sequence)?;
                } else {
                    let snapshot_id = entry.snapshot_id().unwrap_or(file.added_snapshot_id);
                    open.writer
                        .add_existing_file(listed, snapshot_id, sequence, file_sequence)?;
                }
            }
            open.sources.push((file.manifest_length, file.first_row_id));
            let bytes: i64 = open.sources.iter().map(|source| source.0).sum();
            if bytes >= setting(table, TARGET_BYTES) {
                self.close(index).await?;
            }
        }
        Ok(())
    }

    async fn close(&mut self, index: usize) -> Result<()> {
        let open = self.open.swap_remove(index);
        let mut file = open.writer.write_manifest_file().await?;
        // If each entry has its own, the list must not assign new ones.
        file.first_row_id = open.sources.iter().map(|source| source.1).min().flatten();
        self.done.push(file);
        Ok(())
    }

    pub(crate) async fn finish(mut self) -> Result<Vec<ManifestFile>> {
        while !self.open.is_empty() {
            self.close(0).await?;
        }
        Ok(self.done)
    }
}

/// A file as a snapshot's summary counts it: a deletion vector has only its own part of a Puffin file.
fn counted(file: &DataFile) -> Result<DataFile> {
    let own_bytes = file.content_size_in_bytes().map(i64::unsigned_abs);
    shape::build(
        DataFileBuilder::default()
            .content(file.content_type())
            .file_format(file.file_format())
            .file_path(String::new())
            .partition(file.partition().clone())
            .record_count(file.record_count())
            .file_size_in_bytes(own_bytes.unwrap_or(file.file_size_in_bytes())),
    )
}
