use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use bytes::Bytes;
use weir_common::clock::Clock;
use weir_connectors_api::testing::{options, sink, sink_context};
use weir_dataflow::SinkWriter;
use weir_dataflow::testing::batch;
use weir_dataflow::types::METADATA_KEY;

use crate::factory::CONNECTORS;

/// 2026-01-02 in UTC, when 2026-01-01 is over.
const MIDNIGHT_MS: i64 = 1_767_312_000_000;
const OPTIONS: &[(&str, &str)] = &[
    ("format", "csv"),
    ("sink.partition-commit.policy.kind", "success-file"),
    ("sink.partition-commit.trigger", "partition-time"),
    ("sink.partition-commit.delay", "1 d"),
];

/// PARTITIONED BY (day).
fn table() -> SchemaRef {
    let place = HashMap::from([(METADATA_KEY.to_owned(), "partition.0".to_owned())]);
    Arc::new(Schema::new(vec![
        Field::new("id", DataType::Int32, true),
        Field::new("day", DataType::Utf8, true).with_metadata(place),
    ]))
}

fn open_writer(folder: &Path, uid: &str, subtask: u32, parallelism: u32) -> Box<dyn SinkWriter> {
    let path = [("path", folder.to_str().unwrap())];
    let mut context = sink_context(table(), subtask, parallelism);
    context.info.uid = uid.into();
    CONNECTORS
        .open_sink(&sink("filesystem", &[&path, OPTIONS].concat()), context)
        .unwrap()
}

fn write(writer: &mut dyn SinkWriter, rows: &str) {
    writer.write(&batch(&table(), rows).unwrap()).unwrap();
}

fn prepare(writer: &mut dyn SinkWriter, checkpoint: u64, watermark_ms: Option<i64>) -> Vec<Bytes> {
    writer.watermark(watermark_ms);
    writer.prepare(checkpoint).unwrap()().unwrap()
}

/// A checkpoint of all writers, committed one after the other.
fn checkpoint(writers: &mut [Box<dyn SinkWriter>], id: u64, watermarks: [Option<i64>; 2]) {
    let prepared = writers.iter_mut().zip(watermarks);
    let prepared: Vec<_> = prepared
        .map(|(writer, watermark_ms)| prepare(&mut **writer, id, watermark_ms))
        .collect();
    for (writer, prepared) in writers.iter().zip(prepared) {
        writer.committer().unwrap().commit(&prepared).unwrap();
    }
}

/// The days that readers were told of.
fn told(folder: &Path) -> Vec<String> {
    let folders = std::fs::read_dir(folder).unwrap();
    let mut days: Vec<String> = folders
        .map(|folder| folder.unwrap().path())
        .filter(|folder| folder.join("_SUCCESS").is_file())
        .map(|folder| folder.file_name().unwrap().to_str().unwrap().to_owned())
        .collect();
    days.sort();
    days
}

#[test]
fn a_partition_is_told_of_when_no_subtask_has_more_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut writers = [0, 1].map(|subtask| open_writer(dir.path(), "a", subtask, 2));
    write(&mut *writers[0], "1 2026-01-01\n2 2026-01-02\n3 null");
    let (before, behind) = (Some(MIDNIGHT_MS), Some(MIDNIGHT_MS + 1));
    checkpoint(&mut writers, 1, [behind, before]);
    assert!(told(dir.path()).is_empty());
    write(&mut *writers[1], "4 2026-01-01");
    checkpoint(&mut writers, 2, [behind, behind]);
    assert_eq!(told(dir.path()), ["day=2026-01-01"]);
    checkpoint(&mut writers, 3, [Some(i64::MAX), Some(i64::MAX)]);
    let all = [
        "day=2026-01-01",
        "day=2026-01-02",
        "day=__DEFAULT_PARTITION__",
    ];
    assert_eq!(told(dir.path()), all);
    assert!(!dir.path().join(".partition-commit").exists());
}

/// A subtask is slow to publish the first checkpoint, and the other one has published a late file with the second.
#[test]
fn a_late_file_is_told_of_with_its_own_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let mut writers = [0, 1].map(|subtask| open_writer(dir.path(), "a", subtask, 2));
    let mut cuts = Vec::new();
    for id in [1, 2] {
        write(&mut *writers[0], "1 2026-01-01");
        for writer in &mut writers {
            cuts.push(prepare(&mut **writer, id, Some(MIDNIGHT_MS + 1)));
        }
    }
    let commit = |subtask: usize, cut: usize| {
        let committer = writers[subtask].committer().unwrap();
        committer.commit(&cuts[cut]).unwrap();
    };
    commit(0, 0);
    commit(0, 2);
    assert!(told(dir.path()).is_empty());
    commit(1, 1);
    assert_eq!(told(dir.path()), ["day=2026-01-01"]);
    std::fs::remove_file(dir.path().join("day=2026-01-01/_SUCCESS")).unwrap();
    commit(1, 3);
    assert_eq!(told(dir.path()), ["day=2026-01-01"]);
    assert!(!dir.path().join(".partition-commit").exists());
}

#[test]
fn an_idle_subtask_holds_nothing_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut writers = [0, 1].map(|subtask| open_writer(dir.path(), "a", subtask, 2));
    write(&mut *writers[0], "1 2026-01-01");
    checkpoint(&mut writers, 1, [None, None]);
    assert!(told(dir.path()).is_empty());
    checkpoint(&mut writers, 2, [Some(MIDNIGHT_MS + 1), None]);
    assert_eq!(told(dir.path()), ["day=2026-01-01"]);
}

/// The last file of the day was published by the job that took the savepoint.
#[test]
fn a_job_that_begins_with_a_savepoint_tells_of_what_the_one_before_left() {
    let dir = tempfile::tempdir().unwrap();
    let mut before = open_writer(dir.path(), "before", 0, 1);
    write(&mut *before, "1 2026-01-01");
    let first = prepare(&mut *before, 1, Some(0));
    before.committer().unwrap().commit(&first).unwrap();
    let savepoint = prepare(&mut *before, 2, Some(0));
    before.committer().unwrap().commit(&savepoint).unwrap();
    before.close();

    let mut after = open_writer(dir.path(), "after", 0, 1);
    let committer = after.committer().unwrap();
    committer.commit(&savepoint).unwrap();
    assert!(told(dir.path()).is_empty());
    let next = prepare(&mut *after, 1, Some(MIDNIGHT_MS + 1));
    committer.commit(&next).unwrap();
    assert_eq!(told(dir.path()), ["day=2026-01-01"]);
}

/// As Flink's trigger 'process-time', which is the default: the delay counts from the first new file on.
#[test]
fn without_a_trigger_a_partition_is_told_of_when_its_delay_is_over() {
    let dir = tempfile::tempdir().unwrap();
    let options = [
        ("path", dir.path().to_str().unwrap()),
        ("format", "csv"),
        ("sink.partition-commit.policy.kind", "success-file"),
        ("sink.partition-commit.delay", "1 min"),
    ];
    let clock = Clock::manual(1000);
    let mut context = sink_context(table(), 0, 1);
    context.clock = clock.clone();
    let mut writer = CONNECTORS
        .open_sink(&sink("filesystem", &options), context)
        .unwrap();
    let mut told_at = |now_ms: i64, id: u64, rows: &str, watermark_ms: Option<i64>| {
        clock.set(now_ms);
        write(&mut *writer, rows);
        let prepared = prepare(&mut *writer, id, watermark_ms);
        writer.committer().unwrap().commit(&prepared).unwrap();
        told(dir.path())
    };
    assert!(told_at(1000, 1, "1 a", None).is_empty());
    assert!(told_at(31_000, 2, "2 a", None).is_empty());
    assert!(told_at(61_000, 3, "3 a", None).is_empty());
    assert_eq!(told_at(61_001, 4, "4 b", None), ["day=a"]);
    let end = Some(i64::MAX);
    assert_eq!(told_at(61_002, 5, "5 b", end), ["day=a", "day=b"]);
    assert!(!dir.path().join(".partition-commit").exists());
}

#[test]
fn partitions_that_have_no_time_are_refused() {
    let described = |schema: &Schema, more: &[(&str, &str)]| {
        let options = options(&[&[("path", "/tmp/x")], OPTIONS, more].concat());
        CONNECTORS.describe_sink("filesystem", &options, schema, &[])
    };
    let pattern = "partition.time-extractor.timestamp-pattern";
    let partitioned: &Schema = &table();
    let unpartitioned = &partitioned.project(&[0]).unwrap();
    assert!(described(partitioned, &[(pattern, "$day 00:00:00")]).is_ok());
    for (schema, more, expected) in [
        (unpartitioned, &[][..], "needs PARTITIONED BY"),
        (
            partitioned,
            &[(pattern, "$day $hour:00:00")],
            "must be a PARTITIONED BY column",
        ),
        (
            partitioned,
            &[("partition.time-extractor.timestamp-formatter", "bbb")],
            "Java's DateTimeFormatter",
        ),
        (
            partitioned,
            &[("sink.partition-commit.watermark-time-zone", "Mars")],
            "expected a time zone",
        ),
    ] {
        let error = described(schema, more).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
