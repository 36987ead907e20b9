use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use bytes::Bytes;
use weir_common::ids::AttemptId;
use weir_connectors_api::OVERWRITE_OPTION;
use weir_connectors_api::testing::{sink, sink_context, source, source_context};
use weir_dataflow::testing::{batch, format_rows};
use weir_dataflow::types::METADATA_KEY;
use weir_dataflow::{Committer, Leftovers, SinkWriter, SourceEvent};
use weir_proto::v1::CommitStatus;

use crate::factory::CONNECTORS;

const OLD: [&str; 3] = ["+I 1 1", "+I 2 2", "+I 3 3"];
const NEW: [&str; 3] = ["+I 10 1", "+I 20 2", "+I 3 3"];

/// `(id INT, hr INT) PARTITIONED BY (hr)` with the rows [`OLD`].
struct Table(tempfile::TempDir);

struct Subtask {
    writer: Box<dyn SinkWriter>,
    committer: Arc<dyn Committer>,
}

fn columns() -> SchemaRef {
    let partition = HashMap::from([(METADATA_KEY.to_owned(), "partition.0".to_owned())]);
    Arc::new(Schema::new(vec![
        Field::new("id", DataType::Int32, true),
        Field::new("hr", DataType::Int32, true).with_metadata(partition),
    ]))
}

impl Table {
    fn new() -> Self {
        let table = Self(tempfile::tempdir().unwrap());
        for (folder, row) in [("hr=1", "1"), ("hr=02", "2"), ("hr=3", "3")] {
            std::fs::create_dir(table.at(folder)).unwrap();
            std::fs::write(table.at(folder).join("old"), row).unwrap();
        }
        table
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn options(&self) -> Vec<(&str, &str)> {
        vec![("path", self.0.path().to_str().unwrap()), ("format", "csv")]
    }

    /// Opens the subtasks of an attempt as the sink operator does.
    fn start(&self, attempt: u64, parallelism: u32, restored: &[Bytes]) -> Vec<Subtask> {
        let options = [self.options(), vec![(OVERWRITE_OPTION, "true")]].concat();
        let open = |subtask| {
            let mut context = sink_context(columns(), subtask, parallelism);
            context.info.attempt = AttemptId(attempt);
            let writer = CONNECTORS
                .open_sink(&sink("filesystem", &options), context)
                .unwrap();
            let committer = writer.committer().unwrap();
            if !restored.is_empty() {
                let status = CommitStatus::Unconfirmed;
                committer.restore(restored, status).unwrap();
            }
            let of = Leftovers::EarlierAttempts;
            committer.abort_leftovers(of).unwrap();
            Subtask { writer, committer }
        };
        (0..parallelism).map(open).collect()
    }

    fn rows(&self) -> Vec<String> {
        let context = source_context(columns(), 0, 1, &[]);
        let mut reader = CONNECTORS
            .open_source(&source("filesystem", &self.options()), context)
            .unwrap();
        let mut rows = Vec::new();
        loop {
            match reader.poll().unwrap() {
                SourceEvent::Batch { batch, .. } => rows.extend(format_rows(&batch).unwrap()),
                SourceEvent::EndOfData => break,
                _ => std::thread::yield_now(),
            }
        }
        rows.sort();
        rows
    }

    /// Hidden ones included.
    fn files(&self) -> Vec<PathBuf> {
        let (mut files, mut pending) = (Vec::new(), vec![self.at("")]);
        while let Some(path) = pending.pop() {
            match std::fs::read_dir(&path) {
                Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
                Err(_) => files.push(path),
            }
        }
        files
    }

    /// Ends the job, and checks that the table has exactly the files of [`NEW`].
    #[track_caller]
    fn expect_new(&self, subtasks: Vec<Subtask>) {
        for mut subtask in subtasks {
            subtask.writer.close();
            let of = Leftovers::AllAttempts;
            subtask.committer.abort_leftovers(of).unwrap();
        }
        assert_eq!(self.rows(), NEW);
        assert_eq!(self.files().len(), NEW.len(), "{:?}", self.files());
    }
}

impl Subtask {
    fn write(&mut self, rows: &str) {
        let rows = batch(&columns(), rows).unwrap();
        self.writer.write(&rows).unwrap();
    }

    fn prepare(&mut self, checkpoint: u64) -> Vec<Bytes> {
        self.writer.prepare(checkpoint).unwrap()().unwrap()
    }

    fn finish(&mut self, checkpoint: u64) -> Vec<Bytes> {
        self.writer.end_of_data();
        self.prepare(checkpoint)
    }
}

/// Two subtasks that have written [`NEW`], and what they have prepared at the end.
fn finished(table: &Table, checkpoint: u64) -> (Vec<Subtask>, [Vec<Bytes>; 2]) {
    let mut subtasks = table.start(1, 2, &[]);
    subtasks[0].write("10 1");
    subtasks[1].write("20 2");
    let prepared = [0, 1].map(|at| subtasks[at].finish(checkpoint));
    (subtasks, prepared)
}

#[test]
fn the_last_subtask_to_commit_replaces_the_partitions_that_have_new_rows() {
    let table = Table::new();
    let (mut subtasks, prepared) = finished(&table, u64::MAX);
    // Without checkpoints, one task manager can end before another one commits.
    let mut first = subtasks.remove(0);
    first.committer.commit(&prepared[0]).unwrap();
    first.writer.close();
    let of = Leftovers::AllAttempts;
    first.committer.abort_leftovers(of).unwrap();
    assert_eq!(table.rows(), OLD);
    for _ in 0..2 {
        subtasks[0].committer.commit(&prepared[1]).unwrap();
    }
    table.expect_new(subtasks);
}

#[test]
fn checkpoints_publish_nothing_and_survive_a_crash_and_a_rescale() {
    let table = Table::new();
    let mut crashed = table.start(1, 2, &[]);
    crashed[0].write("10 1");
    let early = [crashed[0].finish(1), crashed[1].prepare(1)];
    for (subtask, prepared) in crashed.iter().zip(&early) {
        subtask.committer.commit(prepared).unwrap();
    }
    crashed[1].write("99 3");
    crashed[1].prepare(2);
    assert_eq!(table.rows(), OLD);

    let mut crashed = table.start(2, 1, &early.concat());
    let later = crashed[0].prepare(3);
    let mut subtasks = table.start(3, 3, &later);
    subtasks[2].write("20 2");
    let prepared: Vec<_> = subtasks.iter_mut().map(|it| it.finish(4)).collect();
    for (subtask, prepared) in subtasks.iter().zip(&prepared) {
        assert_eq!(table.rows(), OLD);
        subtask.committer.commit(prepared).unwrap();
    }
    table.expect_new(subtasks);
}

#[test]
fn a_restore_of_the_final_checkpoint_replaces_once_and_drops_new_rows() {
    for committed in 0..=2 {
        let table = Table::new();
        let (crashed, prepared) = finished(&table, 1);
        for (subtask, prepared) in crashed.iter().zip(&prepared).take(committed) {
            subtask.committer.commit(prepared).unwrap();
        }
        let mut restored = prepared.concat();
        for attempt in [2, 3] {
            let mut subtasks = table.start(attempt, 1, &restored);
            // A query that reads its own table finds the new files.
            subtasks[0].write("100 1");
            restored = subtasks[0].finish(attempt);
            subtasks[0].committer.commit(&restored).unwrap();
            table.expect_new(subtasks);
        }
    }
}

#[test]
fn an_interrupted_replacement_shows_one_generation_and_is_resumed() {
    let table = Table::new();
    let (crashed, prepared) = finished(&table, u64::MAX);
    let is_pending = |path: &PathBuf| path.starts_with(table.at("hr=2"));
    let pending = table.files().into_iter().find(is_pending).unwrap();
    std::fs::rename(&pending, table.at(".away")).unwrap();
    crashed[0].committer.commit(&prepared[0]).unwrap();
    let error = crashed[1].committer.commit(&prepared[1]).unwrap_err();
    assert!(error.to_string().contains("old data was not removed"));
    assert_eq!(table.rows(), OLD);

    // A directory in the place of an old file interrupts the deletion.
    std::fs::rename(table.at(".away"), &pending).unwrap();
    std::fs::rename(table.at("hr=1/old"), table.at(".away")).unwrap();
    std::fs::create_dir(table.at("hr=1/old")).unwrap();
    crashed[1].committer.commit(&prepared[1]).unwrap_err();
    std::fs::remove_dir(table.at("hr=1/old")).unwrap();
    std::fs::rename(table.at(".away"), table.at("hr=1/old")).unwrap();
    assert_eq!(table.rows(), NEW);

    let mut subtasks = table.start(2, 1, &[]);
    subtasks[0].write("100 1");
    let prepared = subtasks[0].finish(u64::MAX);
    subtasks[0].committer.commit(&prepared).unwrap();
    table.expect_new(subtasks);
}

#[test]
fn a_failed_job_leaves_the_old_data_and_nothing_else() {
    let table = Table::new();
    let (subtasks, _) = finished(&table, 1);
    for mut subtask in subtasks {
        subtask.write("30 3");
        subtask.writer.close();
        let of = Leftovers::AllAttempts;
        subtask.committer.abort_leftovers(of).unwrap();
    }
    assert_eq!(table.rows(), OLD);
    assert_eq!(table.files().len(), OLD.len());
}

#[test]
fn subtasks_on_separate_disks_fail_and_leave_the_old_data() {
    let table = Table::new();
    let (subtasks, prepared) = finished(&table, u64::MAX);
    // The first subtask's disk lacks what the second one has written.
    let is_of_second =
        |path: &PathBuf| path.starts_with(table.at(".overwrite")) && path.ends_with("1");
    std::fs::remove_file(table.files().into_iter().find(is_of_second).unwrap()).unwrap();
    let error = subtasks[0].committer.commit(&prepared[0]).unwrap_err();
    assert!(
        error.is_fatal() && error.to_string().contains("do not share"),
        "{error}"
    );
    assert_eq!(table.rows(), OLD);
}
