//! Reads histories of generated streams. The expected rows are those that were written.

mod model;
mod world;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, Schema, SchemaRef};
use bytes::Bytes;
use crossbeam_utils::sync::Parker;
use weir_connectors_api::history::{ALLOW_GAPS, ASSUME_COMPLETE, LINK, POSITION, TABLE, TIME};
use weir_connectors_api::testing::{source, source_context};
use weir_dataflow::schema::encode_schema;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_dataflow::{Result, SlotWaker, SourceEvent};
use weir_proto::v1;

use self::world::{CONNECTORS, Row, Split, WORLDS, World};
use super::state::State;

const BY_POSITION: (&str, &str) = (POSITION, "part;pos");
const BY_TIME: (&str, &str) = (TIME, "ts");
const LINKED: (&str, &str) = (LINK, "link");
const ASSUMED: (&str, &str) = (ASSUME_COMPLETE, "true");
const JSON: (&str, &str) = ("format", "json");

/// A job that reads a table with a history.
struct Job {
    spec: v1::Source,
    /// The columns that the query reads.
    read: &'static [&'static str],
    items: Vec<Bytes>,
    /// The first column of the emitted rows.
    values: Vec<i64>,
}

fn columns(names: &[&str]) -> SchemaRef {
    let field = |name: &&str| {
        let logical_type = match *name {
            // Its milliseconds stay unless the source cuts them.
            "ts" => LogicalType::Timestamp(0),
            "part" | "link" => LogicalType::VarChar(u32::MAX),
            _ => LogicalType::BigInt,
        };
        LogicalField::nullable(logical_type).to_field(name)
    };
    SchemaRef::new(Schema::new(Vec::from_iter(names.iter().map(field))))
}

impl Job {
    fn new(world: &World, options: &[(&str, &str)]) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let name = COUNT.fetch_add(1, Ordering::Relaxed).to_string();
        WORLDS.lock().insert(name.clone(), world.clone());
        let mut archive = source("archive", &[("world", &name)]);
        archive.read_schema = encode_schema(&columns(&["value", "ts", "part", "pos", "link"]));
        let connector = if world.is_topic { "topic" } else { "shards" };
        let mut spec = source(
            connector,
            &[&[("world", name.as_str()), (TABLE, "archive")], options].concat(),
        );
        spec.table_schema = encode_schema(&columns(&["value", "ts"]));
        spec.history = Some(Box::new(archive));
        Self {
            spec,
            read: &["value", "ts"],
            items: Vec::new(),
            values: Vec::new(),
        }
    }

    /// Lets each subtask take so many events, and takes a snapshot.
    fn attempt(&mut self, parallelism: u32, events: usize) -> Result<()> {
        let restored = std::mem::take(&mut self.items);
        for subtask in 0..parallelism {
            let parker = Parker::new();
            let mut context = source_context(columns(self.read), subtask, parallelism, &restored);
            context.waker = SlotWaker::new(parker.unparker().clone());
            let mut reader = CONNECTORS.open_source(&self.spec, context)?;
            reader.limit_rows(3);
            let mut left = events;
            while left > 0 {
                match reader.poll()? {
                    SourceEvent::Pending => parker.park_timeout(Duration::from_millis(20)),
                    SourceEvent::EndOfData => break,
                    SourceEvent::Batch { batch, .. } => {
                        let values = cast(batch.data().column(0), &DataType::Int64)?;
                        self.values
                            .extend(values.as_primitive::<Int64Type>().values());
                        left -= 1;
                    }
                    _ => left -= 1,
                }
            }
            self.items.extend(reader.snapshot(1)?);
            reader.close();
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<i64>> {
        self.attempt(1, usize::MAX)?;
        Ok(std::mem::take(&mut self.values))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        WORLDS.lock().remove(&self.spec.options["world"]);
    }
}

/// A topic with one partition, whose rows have these offsets and the values from 0 on. The archive has the first `archived`.
fn topic(offsets: impl IntoIterator<Item = i64>, expired: usize, archived: usize) -> World {
    let rows = (0..).zip(offsets).map(|(value, position)| Row {
        position,
        value,
        time: value / 4,
        ..Row::default()
    });
    let rows = Vec::from_iter(rows);
    World {
        is_topic: true,
        archive: rows[..archived].to_vec(),
        splits: vec![Split {
            positions: (0..=rows.last().unwrap().position).collect(),
            rows,
            expired,
        }],
        ..World::default()
    }
}

#[track_caller]
fn assert_refused(job: Job, expected: &str) {
    let error = job.finish().unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn the_last_archived_record_may_be_incomplete() {
    let job = |expired| Job::new(&topic([0, 0, 1, 1], expired, 3), &[BY_POSITION, JSON]);
    assert_eq!(job(1).finish().unwrap(), [0, 1, 2, 3]);
    assert_refused(job(2), "may lack rows of its last record, at offset 1");
}

#[test]
fn the_last_archived_time_may_be_incomplete() {
    let mut job = Job::new(&topic(0..20, 6, 7), &[BY_TIME]);
    // The rows of one time differ only in a column that the query does not read.
    job.read = &["ts"];
    assert_eq!(
        job.finish().unwrap(),
        Vec::from_iter((0..20).map(|value| value / 4))
    );
}

#[test]
fn an_archive_of_cut_times_matches_the_stream() {
    let mut world = topic(0..20, 5, 10);
    for (number, row) in (0..).zip(&mut world.splits[0].rows) {
        row.time = number * 400;
    }
    for (number, row) in (0..).zip(&mut world.archive) {
        row.time = number * 400 / 1000 * 1000;
    }
    for placement in [BY_POSITION, BY_TIME] {
        let mut job = Job::new(&world, &[placement]);
        job.spec.cuts_times = true;
        assert_eq!(job.finish().unwrap(), Vec::from_iter(0..20));
        assert!(Job::new(&world, &[placement]).finish().is_err());
    }
}

#[test]
fn changed_rows_are_not_counted_twice_by_time() {
    let mut world = topic(0..40, 10, 30);
    world.archive[25].value = -1;
    world.archive[15].value = -2;
    assert_refused(
        Job::new(&world, &[BY_TIME, (ALLOW_GAPS, "true")]),
        "rows may count twice",
    );
    world.archive.iter_mut().for_each(|row| row.value += 100);
    assert_refused(Job::new(&world, &[BY_TIME]), "no row in common");
}

#[test]
fn another_topic_is_noticed_in_a_column_that_the_query_does_not_read() {
    let mut world = topic(0..15, 0, 10);
    world.archive[3].value = 100;
    let mut job = Job::new(&world, &[BY_POSITION, (ALLOW_GAPS, "true")]);
    job.read = &["ts"];
    assert_refused(
        job,
        "its row at offset 3 of partition 0 differs from the stream's in 'value'",
    );
}

#[test]
fn a_single_missing_offset_needs_a_link_or_a_choice() {
    let mut world = topic([0, 2, 3], 3, 3);
    assert_refused(
        Job::new(&world, &[BY_POSITION]),
        "has no rows from offset 1 of partition 0 to offset 1",
    );
    assert_eq!(
        Job::new(&world, &[BY_POSITION, ASSUMED]).finish().unwrap(),
        [0, 1, 2]
    );
    for (row, link) in world
        .archive
        .iter_mut()
        .zip(["from=0", "after=0", "after=2"])
    {
        row.link = Some(link.to_owned());
    }
    assert_eq!(
        Job::new(&world, &[BY_POSITION, LINKED]).finish().unwrap(),
        [0, 1, 2]
    );
    world.archive[1].link = Some("after=1".to_owned());
    assert_refused(
        Job::new(&world, &[BY_POSITION, LINKED, ASSUMED]),
        "there is a gap",
    );
    world.archive[1].link = Some("1".to_owned());
    assert_refused(
        Job::new(&world, &[BY_POSITION, LINKED]),
        "has no valid link",
    );
}

#[test]
fn a_child_proves_the_end_of_a_shard_that_has_expired() {
    let mut world = topic([50, 60], 0, 2);
    world.is_topic = false;
    world.splits[0].positions = vec![40, 50, 60];
    world.splits[0].expired = 1;
    let parent = |position| Row {
        split: 7,
        position,
        value: -position,
        ..Row::default()
    };
    world.archive.extend([parent(10), parent(20)]);
    let links = [
        "from=50 closes=shard7:20",
        "after=50",
        "from=10",
        "after=10",
    ];
    for (row, link) in world.archive.iter_mut().zip(links) {
        row.link = Some(link.to_owned());
    }
    let job = |world: &World| Job::new(world, &[BY_POSITION, LINKED]);
    assert_eq!(job(&world).finish().unwrap(), [0, -10, -20, 1]);
    world.archive.pop();
    assert_refused(
        job(&world),
        "lacks the records from number 11 of shard shard7 to number 20",
    );
    world.archive.pop();
    assert_refused(job(&world), "lacks the record at number 20 of shard shard7");
}

#[test]
fn links_that_begin_later_leave_the_earlier_rows_in_doubt() {
    let mut world = topic([10, 20, 30, 40], 40, 4);
    world.is_topic = false;
    world.archive[2].link = Some("from=30".to_owned());
    world.archive[3].link = Some("after=30".to_owned());
    let assumed = [BY_POSITION, LINKED, ASSUMED];
    assert_refused(
        Job::new(&world, &[BY_POSITION, LINKED]),
        "there may be a gap",
    );
    assert_eq!(Job::new(&world, &assumed).finish().unwrap(), [0, 1, 2, 3]);
    world.archive[2].link = Some("gap".to_owned());
    assert_refused(Job::new(&world, &assumed), "there is a gap");
}

#[test]
fn a_partition_can_begin_after_an_archive_by_time_ends() {
    let mut world = topic(0..20, 6, 12);
    let row = Row {
        split: 1,
        value: 20,
        time: 100,
        ..Row::default()
    };
    world.splits.push(Split {
        positions: vec![0],
        rows: vec![row],
        expired: 0,
    });
    assert_eq!(
        Job::new(&world, &[BY_TIME]).finish().unwrap(),
        Vec::from_iter(0..21)
    );
}

/// Lets the records before `expired` expire at each request in turn, up to one after the switch.
fn with_expiry(world: &World, expired: usize) -> impl Iterator<Item = World> {
    (1..12).map(move |requests| World {
        expiry: Some((requests, vec![expired])),
        ..world.clone()
    })
}

#[test]
fn no_row_expires_unnoticed_before_the_switch() {
    let mut world = topic(0..20, 4, 8);
    world.is_topic = false;
    for (relation, is_complete) in [(BY_POSITION, true), (BY_POSITION, false), (BY_TIME, false)] {
        let archived = if is_complete { 20 } else { 8 };
        world.archive = world.splits[0].rows[..archived].to_vec();
        for expired in [12, 20] {
            for world in with_expiry(&world, expired) {
                // Nothing shows what an emptied stream had after the archive's end.
                let is_assumed = expired == 12 || is_complete;
                let mut options = vec![relation];
                options.extend(is_assumed.then_some(ASSUMED));
                match Job::new(&world, &options).finish() {
                    Ok(values) => assert_eq!(values, Vec::from_iter(0..20), "{:?}", world.expiry),
                    Err(error) => {
                        assert!(!is_complete && error.to_string().contains("gap"), "{error}");
                    }
                }
            }
        }
    }
}

#[test]
fn a_job_that_stops_right_after_the_switch_returns_to_the_archive() {
    let mut world = topic(0..20, 0, 8);
    world.is_topic = false;
    let mut job = Job::new(&world, &[BY_POSITION, ASSUMED]);
    let has_switched = |job: &Job| {
        let state = State::read(&job.items).unwrap();
        state.is_some_and(|state| !state.is_loading)
    };
    while !has_switched(&job) {
        job.attempt(1, 2).unwrap();
    }
    assert!(!State::read(&job.items).unwrap().unwrap().awaited.is_empty());
    world.archive = world.splits[0].rows[..16].to_vec();
    world.splits[0].expired = 12;
    WORLDS
        .lock()
        .insert(job.spec.options["world"].clone(), world);
    assert_eq!(job.finish().unwrap(), Vec::from_iter(0..20));
}

#[test]
fn a_malformed_record_is_reported_although_others_expire_during_the_load() {
    let mut world = topic(0..20, 0, 20);
    world.malformed = Some(-1);
    for offset in [2, 12] {
        world.splits[0].rows[offset].value = -1;
    }
    world.archive.retain(|row| ![2, 12].contains(&row.position));
    for world in with_expiry(&world, 6) {
        let job = Job::new(&world, &[BY_POSITION, ASSUMED]);
        assert_refused(job, "the record is malformed");
    }
}

#[test]
fn a_compacted_topic_continues_an_archive_while_it_has_every_later_offset() {
    let mut world = topic(0..10, 0, 6);
    world.is_compacted = true;
    let job = |world: &World| Job::new(world, &[BY_POSITION]);
    world.splits[0].rows.remove(3);
    assert_eq!(job(&world).finish().unwrap(), Vec::from_iter(0..10));
    for removed in [6, 9] {
        let mut world = world.clone();
        world.splits[0].rows.retain(|row| row.position != removed);
        assert_refused(job(&world), "which compaction may have removed");
    }
}

#[test]
fn links_of_another_topic_matter_only_where_the_stream_lacks_the_records() {
    let mut world = topic(0..6, 0, 6);
    world.id = Some("new".to_owned());
    for row in &mut world.archive {
        let log = if row.position < 3 { "old" } else { "new" };
        row.link = Some(format!("from={} log={log}", row.position));
    }
    let job = |world: &World| Job::new(world, &[BY_POSITION, LINKED]);
    assert_eq!(job(&world).finish().unwrap(), Vec::from_iter(0..6));
    world.splits[0].expired = 1;
    assert_refused(job(&world), "rows of another topic");
}

#[test]
fn malformed_records_that_keep_expiring_stop_only_a_table_that_reports_them() {
    let mut world = topic(0..100, 0, 100);
    world.malformed = Some(-1);
    world.keeps_expiring = true;
    for row in world.splits[0].rows.iter_mut().step_by(2) {
        row.value = -1;
    }
    world.archive.retain(|row| row.position % 2 == 1);
    let job = Job::new(&world, &[BY_POSITION, ASSUMED, JSON]);
    assert_refused(job, "expire faster than its history can be read");
    let ignoring = ("json.ignore-parse-errors", "true");
    let job = Job::new(&world, &[BY_POSITION, ASSUMED, JSON, ignoring]);
    assert_eq!(job.finish().unwrap(), Vec::from_iter((1..100).step_by(2)));
}
