//! HOP or CUMULATE before a window Top-N. Rows with the same windows are ranked before they are copied for each window.
//!
//! The first rows wait briefly for later batches, which may displace them. Otherwise the small batches of a slow stream, or of a
//! source under backpressure, would have every row copied.

use arrow::array::{Array, BooleanArray, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::SchemaRef;
use weir_common::ids::CheckpointId;
use weir_dataflow::{
    Batch, Context, Error, KeyedState, OpenContext, Operator, Result, SnapshotPart,
};
use weir_proto::v1;

use super::Assigner;
use super::windows::Windows;
use crate::backlog::Stateless;
use crate::page::MAX_PAGE_BYTES;
use crate::window::is_complete;
use crate::window_rank::ranking::Ranking;

const HELD_MS: i64 = 1000;
/// Waiting rows are ranked again with every batch.
const HELD_ROWS: usize = 1024;
const HELD_BYTES: usize = 1 << 20;
/// At a barrier, their copies are emitted without waiting for room.
const HELD_COPIED_BYTES: usize = 2 * MAX_PAGE_BYTES;

/// See the module, and [`v1::WindowAssign::rank`].
pub(super) struct RankedAssigner {
    spec: v1::WindowAssign,
    assigner: Stateless<Assigner>,
    selector: Option<Selector>,
    held: Option<Held>,
    /// By the clock. After a restore, any row may be late until the first watermark.
    watermark_ms: i64,
    is_only_subtask: bool,
    /// After idleness, the Top-N follows the other subtasks' watermarks until this one's has caught up. Nothing here tells when
    /// that is, and a row that waited could become late.
    may_be_overtaken: bool,
}

struct Held {
    rows: Batch,
    since_ms: i64,
    /// When their first window ends.
    first_end_ms: i64,
}

struct Selector {
    windows: Windows,
    ranking: Ranking,
    output: SchemaRef,
}

impl Selector {
    /// Drops the rows that are behind the Top-N of those with the same windows. If the others can wait, also returns the end of
    /// their first window.
    fn select(
        &self,
        batch: &Batch,
        now_ms: i64,
        watermark_ms: i64,
    ) -> Result<(Batch, Option<i64>)> {
        let times = self.windows.times(batch.data(), now_ms)?;
        let windows = (0..times.len()).map(|row| self.windows.of_row(&times, row));
        let (ends, counts): (Vec<_>, Vec<_>) =
            windows.map(|(first, count)| (first.end, count)).unzip();
        // The assigner reports rows without a time, and the Top-N late ones.
        let is_reported = |row| times.is_null(row) || is_complete(ends[row], watermark_ms);
        let mut is_wanted = Vec::from_iter((0..times.len()).map(is_reported));
        let is_urgent = self.windows.spec.processing_time || is_wanted.contains(&true);
        // These two numbers identify a row's windows, and take the place of a window's bounds. The third only fills window_time.
        let mut columns = batch.data().columns().to_vec();
        let fields = self.output.fields().iter().skip(columns.len());
        for (numbers, field) in [&ends, &counts, &ends].into_iter().zip(fields) {
            columns.push(cast(&Int64Array::from(numbers.clone()), field.data_type())?);
        }
        let rows = RecordBatch::try_new(self.output.clone(), columns)?;
        for ((_, row), _) in self.ranking.first_rows(&[rows])? {
            is_wanted[row] = true;
        }
        let wanted = batch.filter(&BooleanArray::from(is_wanted))?;
        let bytes = wanted.data().get_array_memory_size();
        let copies = counts.into_iter().max().unwrap_or_default() as usize;
        let is_small = wanted.num_rows() <= HELD_ROWS
            && bytes <= HELD_BYTES
            && bytes.saturating_mul(copies) <= HELD_COPIED_BYTES;
        let first_end_ms = ends.into_iter().min();
        Ok((wanted, first_end_ms.filter(|_| is_small && !is_urgent)))
    }
}

impl RankedAssigner {
    pub fn new(spec: v1::WindowAssign) -> Self {
        Self {
            assigner: Stateless::new(spec.clone()),
            spec,
            selector: None,
            held: None,
            watermark_ms: i64::MIN,
            is_only_subtask: false,
            may_be_overtaken: false,
        }
    }

    fn selector(&self) -> Result<&Selector> {
        let closed = || Error::internal("an operator was not opened");
        self.selector.as_ref().ok_or_else(closed)
    }

    fn release(&mut self, context: &mut Context<'_>, is_due: impl Fn(&Held) -> bool) -> Result<()> {
        let held = self.held.take_if(|held| is_due(held));
        held.map_or(Ok(()), |held| self.assigner.process(0, held.rows, context))
    }

    fn emit_all(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.release(context, |_| true)?;
        self.assigner.idle(context)
    }
}

impl Operator for RankedAssigner {
    fn open(&mut self, context: OpenContext, state: &mut dyn KeyedState) -> Result<()> {
        self.selector = Some(Selector {
            windows: Windows::new(&self.spec)?,
            ranking: Ranking::new(
                self.spec.rank.get_or_insert_default(),
                &context.output_schema,
            )?,
            output: context.output_schema.clone(),
        });
        self.watermark_ms = context.restored_at_ms.map_or(i64::MIN, |_| i64::MAX - 1);
        self.is_only_subtask = context.info.parallelism == 1;
        self.assigner.open(context, state)
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        let (batch, since_ms) = match self.held.take() {
            Some(held) => (Batch::concat(&[held.rows, batch])?, held.since_ms),
            None => (batch, context.now_ms),
        };
        let (rows, first_end_ms) =
            self.selector()?
                .select(&batch, context.now_ms, self.watermark_ms)?;
        let Some(first_end_ms) = first_end_ms.filter(|_| !self.may_be_overtaken) else {
            return self.assigner.process(0, rows, context);
        };
        self.held = Some(Held {
            rows,
            since_ms,
            first_end_ms,
        });
        Ok(())
    }

    fn watermark(&mut self, watermark_ms: i64, context: &mut Context<'_>) -> Result<i64> {
        let local_ms = self.selector()?.windows.clock.watermark(watermark_ms);
        self.watermark_ms = local_ms;
        self.release(context, |held| is_complete(held.first_end_ms, local_ms))?;
        self.assigner.watermark(watermark_ms, context)
    }

    fn has_more(&self) -> bool {
        self.assigner.has_more()
    }

    fn emit_more(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.assigner.emit_more(context)
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Result<()> {
        let now_ms = context.now_ms;
        self.release(context, |held| {
            !(0..HELD_MS).contains(&(now_ms - held.since_ms))
        })
    }

    fn can_sleep(&self) -> bool {
        self.held.is_none()
    }

    fn idle(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.may_be_overtaken = !self.is_only_subtask;
        self.emit_all(context)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<()> {
        self.emit_all(context)
    }

    fn snapshot(&mut self, _: CheckpointId, context: &mut Context<'_>) -> Result<SnapshotPart> {
        self.flush(context).map(|()| SnapshotPart::default())
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use weir_dataflow::testing::{Harness, schema};
    use weir_proto::v1::WindowKind;

    use super::*;
    use crate::testing::{Fixture, TIME, order_by, parse, side_by_side, window};

    fn input() -> SchemaRef {
        schema(&[("a", DataType::Int64), ("k", DataType::Int64), ("ts", TIME)])
    }

    /// Before the second largest `a` of each `k`.
    fn fixture() -> Fixture {
        let added = ["window_start", "window_end", "window_time"].map(|name| (name, TIME));
        let kind = v1::operator::Kind::WindowAssign(v1::WindowAssign {
            window: Some(v1::WindowSpec {
                time_column: 2,
                ..window(WindowKind::Hop, 12_000, 5_000)
            }),
            rank: Some(v1::WindowRank {
                partition_columns: vec![1],
                order: vec![order_by(0, true)],
                start: 2,
                end: 2,
                window_start_column: 3,
                window_end_column: 4,
                ..Default::default()
            }),
            ..Default::default()
        });
        Fixture::new(kind, &[input()], side_by_side(&[input(), schema(&added)]))
    }

    fn rows(rows: impl IntoIterator<Item = (i64, i64, i64)>) -> Batch {
        let line = |(a, k, second)| format!("{a} {k} 1970-01-01T00:00:{second}\n");
        parse(&input(), &String::from_iter(rows.into_iter().map(line)))
    }

    fn copied(harness: &mut Harness) -> Vec<String> {
        harness.finish_batch().unwrap();
        let rows = harness.rows().unwrap();
        let mut copied = Vec::from_iter(
            rows.iter()
                .map(|row| row.split(' ').nth(1).unwrap().to_owned()),
        );
        copied.dedup();
        copied
    }

    #[test]
    fn only_late_rows_and_the_first_of_those_with_the_same_windows_are_copied() {
        // Second 20 is in three windows, and second 23 in two of them. The oldest window of second 11 has ended.
        let timely = [(1, 0, 20), (2, 0, 21), (3, 0, 20), (0, 1, 20), (-1, 0, 23)];
        let mut harness = fixture().open();
        harness.watermark(12_000).unwrap();
        let late = (7..10).map(|a| (a, 0, 11));
        harness
            .push(0, rows(timely.into_iter().chain(late)))
            .unwrap();
        assert_eq!(copied(&mut harness), ["2", "3", "0", "-1", "7", "8", "9"]);
    }

    #[test]
    fn the_first_rows_of_small_batches_wait_until_they_are_needed() {
        let releases: [fn(&mut Harness) -> Result<()>; 6] = [
            |harness| harness.watermark(21_999).map(drop),
            |harness| harness.tick(HELD_MS),
            |harness| harness.snapshot().map(drop),
            |harness| harness.push(0, parse(&input(), "99 0 null")),
            Harness::idle,
            Harness::end,
        ];
        for release in releases {
            let mut harness = fixture().open();
            harness.tick(0).unwrap();
            for a in 0..100 {
                harness.push(0, rows([(a, 0, 20)])).unwrap();
            }
            harness.watermark(21_998).unwrap();
            harness.tick(HELD_MS - 1).unwrap();
            assert_eq!(copied(&mut harness), [""; 0]);
            release(&mut harness).unwrap();
            assert_eq!(copied(&mut harness), ["98", "99"]);
        }
    }

    #[test]
    fn after_idleness_rows_wait_only_in_the_only_subtask() {
        for (parallelism, expected) in [(1, 0), (2, 1)] {
            let fixture = fixture();
            let context = fixture.context(0, parallelism);
            let mut harness = Harness::open_with(fixture.operator(), context).unwrap();
            harness.idle().unwrap();
            for now_ms in [0, 3_600_000] {
                harness.tick(now_ms).unwrap();
                copied(&mut harness);
                harness.push(0, rows([(1, 0, 20)])).unwrap();
                assert_eq!(copied(&mut harness).len(), expected);
            }
        }
    }

    #[test]
    fn many_rows_do_not_wait() {
        let mut harness = fixture().open();
        let keys = 0..=HELD_ROWS as i64;
        harness.push(0, rows(keys.map(|k| (k, k, 20)))).unwrap();
        assert_eq!(copied(&mut harness).len(), HELD_ROWS + 1);
    }
}
