//! Gives the deletions of a versioned table the time at which they happened; see [`v1::DeletionTimes`].
//!
//! A snapshot has one item for each split: the version, the time of its latest change, and its name.

use std::collections::BTreeMap;

use arrow::array::{Array, ArrayRef, Int64Array, RecordBatch, TimestampMillisecondArray};
use arrow::compute::cast;
use bytes::Bytes;
use weir_dataflow::schema::{decode_schema, rows_of};
use weir_dataflow::{Batch, OpenContext, OperatorStates, Result, RowKind};
use weir_proto::v1;
use weir_proto::v1::operator_state::Redistribution;

use crate::codec::{Reader, VERSION, put_signed};
use crate::key_changes::KeyChanges;
use crate::window::{WindowClock, millis};

const LIST: &str = "latest changes";
/// The number and the name under which all splits are known if they follow each other.
const SEQUENCE: (u32, &str) = (0, "");

pub(crate) struct DeletionTimes {
    read_columns: usize,
    column: usize,
    zone: WindowClock,
    in_one_sequence: bool,
    key_changes: KeyChanges,
    /// The greatest time among the changes of each open split.
    latest_ms: BTreeMap<u32, i64>,
    /// The same from the snapshot, for the splits of all subtasks, by their names.
    restored_ms: BTreeMap<String, i64>,
    /// One subtask stores the restored times again, because their splits may not have started yet.
    keeps_restored: bool,
}

impl DeletionTimes {
    /// `None` if the source leaves its deletions as they are.
    pub fn of(source: &v1::Source, context: &OpenContext) -> Result<Option<Self>> {
        let Some(spec) = &source.deletion_times else {
            return Ok(None);
        };
        let mut restored_ms = BTreeMap::new();
        for item in context.restored.get(LIST) {
            let mut reader = Reader::new(item)?;
            let time_ms = context.restored_event_time(reader.signed()?);
            let name = String::from_utf8_lossy(reader.0).into_owned();
            let known_ms = restored_ms.entry(name).or_insert(time_ms);
            *known_ms = time_ms.max(*known_ms);
        }
        let resumed = restored_ms.remove(SEQUENCE.1);
        Ok(Some(Self {
            read_columns: decode_schema(source.projection_input())?.fields().len(),
            column: spec.time_column as usize,
            zone: WindowClock::new(&spec.time_zone)?,
            in_one_sequence: spec.in_one_sequence,
            key_changes: KeyChanges::new(source, &context.output_schema)?,
            latest_ms: BTreeMap::from_iter(resumed.map(|time_ms| (SEQUENCE.0, time_ms))),
            restored_ms,
            keeps_restored: context.info.subtask == 0,
        }))
    }

    pub fn start(&mut self, split: u32, name: Option<String>) {
        if let Some(time_ms) = name.and_then(|name| self.restored_ms.remove(&name)) {
            self.latest_ms.insert(split, time_ms);
        }
    }

    pub fn finish(&mut self, split: u32) {
        if !self.in_one_sequence {
            self.latest_ms.remove(&split);
        }
    }

    /// Takes off the instants of the changes, which a reader delivers after its columns if its events have them.
    pub fn without_change_times(&self, read: &RecordBatch) -> (RecordBatch, Option<ArrayRef>) {
        let mut columns = read.clone();
        let has_instants = read.num_columns() > self.read_columns;
        let instants = has_instants.then(|| columns.remove_column(self.read_columns));
        (columns, instants)
    }

    /// Moves each deletion of the projected `batch` forward to the instant that its change event names.
    pub fn with_change_times(&self, batch: Batch, instants: &ArrayRef) -> Result<Batch> {
        if !has_kind(&batch, RowKind::Delete) {
            return Ok(batch);
        }
        let mut times = self.times(&batch)?;
        for (row, instant_ms) in millis(instants)?.iter().enumerate() {
            if batch.kind(row) == RowKind::Delete {
                times[row] = times[row].max(instant_ms.map(|ms| self.zone.local_ms(ms)));
            }
        }
        self.with_times(&batch, times)
    }

    /// Splits the updates of a key in the projected `batch`, and dates all deletions. `split` is `None` if the order of the changes is unknown.
    /// A row without a watermark is from the future, so it says nothing about the time of later changes.
    pub fn date(
        &mut self,
        split: Option<u32>,
        batch: Batch,
        watermarks: Option<&TimestampMillisecondArray>,
    ) -> Result<Batch> {
        let split = self.in_one_sequence.then_some(SEQUENCE.0).or(split);
        let mut latest_ms = split.and_then(|split| self.latest_ms.get(&split).copied());
        let changes = self.key_changes.split(batch.clone())?;
        let mut times = self.times(&batch)?;
        for row in 0..times.len() {
            match (batch.kind(row), changes.kind(row)) {
                (RowKind::UpdateBefore, RowKind::Delete) => {
                    times[row] = times[row].max(times[row + 1]);
                }
                (RowKind::Delete, _) => times[row] = times[row].max(latest_ms),
                _ => {}
            }
            if split.is_some() && watermarks.is_none_or(|watermarks| watermarks.is_valid(row)) {
                latest_ms = latest_ms.max(times[row]);
            }
        }
        self.latest_ms.extend(split.zip(latest_ms));
        if !has_kind(&changes, RowKind::Delete) {
            return Ok(changes);
        }
        self.with_times(&changes, times)
    }

    fn times(&self, batch: &Batch) -> Result<Vec<Option<i64>>> {
        Ok(millis(batch.data().column(self.column))?.iter().collect())
    }

    fn with_times(&self, batch: &Batch, times: Vec<Option<i64>>) -> Result<Batch> {
        let mut columns = batch.data().columns().to_vec();
        let counts = Int64Array::from(times);
        let times = cast(&counts, millis(&columns[self.column])?.data_type())?;
        columns[self.column] = cast(&times, columns[self.column].data_type())?;
        batch.with_data(rows_of(&batch.schema(), columns, batch.num_rows())?)
    }

    pub fn states(&self, name_of: impl Fn(u32) -> Option<String>) -> OperatorStates {
        let named = |(split, time_ms): (&u32, &i64)| {
            if self.in_one_sequence {
                return Some(item(SEQUENCE.1, *time_ms));
            }
            Some(item(&name_of(*split)?, *time_ms))
        };
        let mut items = Vec::from_iter(self.latest_ms.iter().filter_map(named));
        if self.keeps_restored {
            let restored = self.restored_ms.iter();
            items.extend(restored.map(|(name, time_ms)| item(name, *time_ms)));
        }
        let mut states = OperatorStates::default();
        if !items.is_empty() {
            states.put(LIST, Redistribution::Union, items);
        }
        states
    }
}

fn has_kind(batch: &Batch, kind: RowKind) -> bool {
    batch.kinds().is_some_and(|kinds| kinds.contains(&kind))
}

fn item(name: &str, time_ms: i64) -> Bytes {
    let mut item = vec![VERSION];
    put_signed(time_ms, &mut item);
    item.extend_from_slice(name.as_bytes());
    item.into()
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use weir_dataflow::schema::encode_schema;
    use weir_dataflow::testing::{format_rows, schema};
    use weir_proto::v1::operator::Kind;

    use super::*;
    use crate::testing::timed_join::rows;
    use crate::testing::{Fixture, TIME};

    fn open(subtask: u32, restored: OperatorStates) -> DeletionTimes {
        let table = schema(&[("k", DataType::Int64), ("v", DataType::Utf8), ("ts", TIME)]);
        let source = v1::Source {
            read_schema: encode_schema(&table),
            table_schema: encode_schema(&table),
            primary_key: vec![0],
            deletion_times: Some(v1::DeletionTimes {
                time_column: 2,
                ..Default::default()
            }),
            ..Default::default()
        };
        let fixture = Fixture::new(Kind::Source(source.clone()), &[], table);
        let mut context = fixture.context(subtask, 2);
        context.restored = restored;
        DeletionTimes::of(&source, &context).unwrap().unwrap()
    }

    fn dated(times: &mut DeletionTimes, split: u32, changes: &str) -> String {
        let batch = times.date(Some(split), rows(changes), None).unwrap();
        let rows = format_rows(&batch).unwrap();
        rows.join("; ").replace("1970-01-01T00:00:", "")
    }

    #[test]
    fn a_deletion_is_no_earlier_than_the_changes_before_it_in_its_split() {
        let mut times = open(0, OperatorStates::default());
        dated(&mut times, 1, "7 z 50");
        assert_eq!(
            dated(&mut times, 0, "1 a 10; 2 b 20; 3 c 15; -D 1 a 10; 4 d 30"),
            "+I 1 a 10; +I 2 b 20; +I 3 c 15; -D 1 a 20; +I 4 d 30"
        );
        assert_eq!(
            dated(&mut times, 0, "-D 2 b 40; -D 3 c 15"),
            "-D 2 b 40; -D 3 c 40"
        );
    }

    #[test]
    fn a_changed_key_ends_at_the_time_of_the_new_row() {
        let mut times = open(0, OperatorStates::default());
        assert_eq!(
            dated(
                &mut times,
                0,
                "9 z 50; -U 1 a 10; +U 2 a 20; -U 2 a 20; +U 2 b 30"
            ),
            "+I 9 z 50; -D 1 a 20; +I 2 a 20; -U 2 a 20; +U 2 b 30"
        );
    }

    #[test]
    fn a_split_keeps_its_time_in_another_subtask_and_across_a_snapshot_before_its_start() {
        let mut first = open(1, OperatorStates::default());
        dated(&mut first, 3, "1 a 10; 2 b 20");
        let stored = first.states(|_| Some("partition 3".to_owned()));
        let mut last = open(1, open(0, stored).states(|_| None));
        last.start(0, Some("partition 3".to_owned()));
        last.start(1, Some("partition 4".to_owned()));
        assert_eq!(dated(&mut last, 0, "-D 1 a 10"), "-D 1 a 20");
        assert_eq!(dated(&mut last, 1, "-D 5 a 10"), "-D 5 a 10");
    }
}
