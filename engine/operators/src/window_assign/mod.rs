//! A windowing table-valued function alone: appends window_start, window_end and window_time to each row, a copy for each window. A row without a
//! time is in none, and dropped: so it is in Flink, which fails for it only where rows are aggregated.

use std::ops::Range;

use arrow::array::{Array, Int64Array, RecordBatch, TimestampMillisecondArray, UInt32Array};
use arrow::compute::cast;
use arrow::datatypes::SchemaRef;
use weir_dataflow::{Batch, Error, OpenContext, Result};
use weir_proto::v1;
use weir_proto::v1::WindowKind;

use crate::backlog::Producer;
use crate::input::{self, require};
use crate::late::LateRows;
use crate::page::Page;
use crate::window::{WindowClock, is_complete, millis, window_start};
use crate::window_aggregate::emit::times_of;
use crate::window_rank::ranking::Ranking;

/// TUMBLE, HOP and CUMULATE in event time or processing time.
pub(crate) struct Assigner {
    spec: v1::WindowSpec,
    clock: WindowClock,
    output: SchemaRef,
    late: LateRows,
    /// See [`v1::WindowAssign::rank`].
    ranking: Option<Ranking>,
    /// By the clock. After a restore, any row may be late until the first watermark.
    watermark_ms: i64,
}

/// A batch and the position of its next copy.
pub(crate) struct Input {
    batch: Batch,
    times: TimestampMillisecondArray,
    sizes: Vec<usize>,
    /// False for a row that gets no copies.
    is_wanted: Vec<bool>,
    row: usize,
    /// The copies of that row so far.
    copies: i64,
}

impl Assigner {
    /// The oldest window of a time, and the number of its windows. Each next one ends a slide later.
    fn windows_of(&self, time_ms: i64) -> (Range<i64>, i64) {
        let (size, slide, offset) = (self.spec.size_ms, self.spec.slide_ms, self.spec.offset_ms);
        if self.spec.kind() == WindowKind::Hop {
            let last = window_start(time_ms, offset, slide);
            let count = (last + size - time_ms - 1).div_euclid(slide) + 1;
            let first = last - (count - 1) * slide;
            return (first..first + size, count);
        }
        let start = window_start(time_ms, offset, size);
        if self.spec.kind() == WindowKind::Tumble {
            return (start..start + size, 1);
        }
        let passed = (time_ms - start) / slide;
        (start..start + (passed + 1) * slide, size / slide - passed)
    }

    fn windows_at(&self, times: &TimestampMillisecondArray, row: usize) -> (Range<i64>, i64) {
        self.windows_of(self.clock.local_ms(times.value(row)))
    }

    /// The rows that have a time, without those that are behind the Top-N of the batch's rows with the same windows.
    fn wanted(&self, rows: &RecordBatch, times: &TimestampMillisecondArray) -> Result<Vec<bool>> {
        let timed = (0..times.len()).map(|row| times.is_valid(row));
        let Some(ranking) = &self.ranking else {
            return Ok(timed.collect());
        };
        let windows = timed.enumerate().map(|(row, is_timed)| {
            let windows = is_timed.then(|| self.windows_at(times, row));
            windows.map_or((i64::MAX, 0), |(first, count)| (first.end, count))
        });
        let (ends, counts): (Vec<_>, Vec<_>) = windows.unzip();
        // The Top-N reports the late ones.
        let late = ends.iter().map(|end| is_complete(*end, self.watermark_ms));
        let mut is_wanted = Vec::from_iter(late);
        // These two numbers identify a row's windows, and take the place of a window's bounds. The third only fills window_time.
        let mut columns = rows.columns().to_vec();
        let fields = self.output.fields().iter().skip(columns.len());
        for (numbers, field) in [&ends, &counts, &ends].into_iter().zip(fields) {
            let numbers = Int64Array::from(numbers.clone());
            columns.push(cast(&numbers, field.data_type())?);
        }
        let rows = RecordBatch::try_new(self.output.clone(), columns)?;
        for ((_, row), _) in ranking.first_rows(&[rows])? {
            is_wanted[row] = true;
        }
        let wanted = (0..times.len()).map(|row| is_wanted[row] && times.is_valid(row));
        Ok(wanted.collect())
    }
}

impl Producer for Assigner {
    type Spec = v1::WindowAssign;
    type Input = Input;

    fn open(spec: &Self::Spec, context: &OpenContext) -> Result<Self> {
        let missing = || Error::config("a window assigner without a window");
        let window = spec.window.ok_or_else(missing)?;
        let slides = matches!(window.kind(), WindowKind::Hop | WindowKind::Cumulate);
        let message = "only TUMBLE, HOP and CUMULATE are assigned row by row";
        require(slides || window.kind() == WindowKind::Tumble, message)?;
        let is_positive = window.size_ms > 0 && (!slides || window.slide_ms > 0);
        require(is_positive, "a window's size and slide must be positive")?;
        Ok(Self {
            spec: window,
            clock: WindowClock::new(&spec.time_zone)?,
            output: context.output_schema.clone(),
            late: LateRows::new(&context.info),
            ranking: (spec.rank.as_ref())
                .map(|rank| Ranking::new(rank, &context.output_schema))
                .transpose()?,
            watermark_ms: context.restored_at_ms.map_or(i64::MIN, |_| i64::MAX - 1),
        })
    }

    fn input(&mut self, batch: Batch, now_ms: i64) -> Result<Input> {
        let (columns, time) = (batch.data().columns(), self.spec.time_column as usize);
        let missing = "the window's time column does not exist";
        let times = match self.spec.processing_time {
            true => TimestampMillisecondArray::from_value(now_ms, batch.num_rows()),
            false => millis(input::column(columns, time, missing)?)?,
        };
        if times.null_count() > 0 && !self.spec.skips_null_times {
            let timeless = Vec::from_iter((0..times.len()).filter(|row| times.is_null(*row)));
            self.late.without_time(batch.data(), &timeless);
        }
        let sizes = weir_expr::row_bytes(batch.data().columns(), batch.num_rows());
        Ok(Input {
            is_wanted: self.wanted(batch.data(), &times)?,
            batch,
            times,
            sizes,
            row: 0,
            copies: 0,
        })
    }

    fn next_part(&self, input: &mut Input, mut page: Page) -> Result<(Option<Batch>, bool)> {
        let slides = self.spec.kind() == WindowKind::Hop;
        let (mut rows, mut starts, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        while input.row < input.times.len() {
            let (first, count) = if input.is_wanted[input.row] {
                self.windows_at(&input.times, input.row)
            } else {
                (0..0, 0)
            };
            while input.copies < count && page.admit(input.sizes[input.row]) {
                let later_ms = input.copies * self.spec.slide_ms;
                rows.push(input.row as u32);
                starts.push(first.start + if slides { later_ms } else { 0 });
                ends.push(first.end + later_ms);
                input.copies += 1;
            }
            if input.copies < count {
                break;
            }
            (input.row, input.copies) = (input.row + 1, 0);
        }
        let is_each_once = rows.iter().copied().eq(0..input.times.len() as u32);
        let taken = if is_each_once {
            input.batch.clone()
        } else {
            input.batch.take(&UInt32Array::from(rows))?
        };
        let mut columns = taken.data().columns().to_vec();
        let last_ms = Vec::from_iter(ends.iter().map(|end| self.clock.instant_ms(end - 1)));
        let fields = self.output.fields().iter().skip(columns.len());
        for (times, field) in [starts, ends, last_ms].into_iter().zip(fields) {
            columns.push(times_of(times.into_iter(), field.data_type())?);
        }
        let part = taken.with_data(RecordBatch::try_new(self.output.clone(), columns)?)?;
        Ok((Some(part), input.row == input.times.len()))
    }

    fn describe(&self) -> &str {
        "a window function"
    }

    fn watermark(&mut self, watermark_ms: i64) -> Result<i64> {
        self.watermark_ms = self.clock.watermark(watermark_ms);
        Ok(self.clock.output_watermark(watermark_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fixture, TIME, order_by, parse, side_by_side, window};
    use arrow::datatypes::DataType;
    use weir_dataflow::testing::schema;

    fn windows(kind: WindowKind, size_ms: i64, slide_ms: i64, rows: &str) -> Vec<String> {
        let input = schema(&[("a", DataType::Int64), ("ts", TIME)]);
        let added = ["window_start", "window_end", "window_time"].map(|name| (name, TIME));
        let output = side_by_side(&[input.clone(), schema(&added)]);
        let kind = v1::operator::Kind::WindowAssign(v1::WindowAssign {
            window: Some(window(kind, size_ms, slide_ms)),
            ..Default::default()
        });
        let rows = parse(&input, rows);
        let mut harness = Fixture::new(kind, &[input], output).open();
        harness.push(0, rows).unwrap();
        let rows = harness.rows().unwrap();
        rows.iter()
            .map(|row| row.replace("1970-01-01T00:00:", ""))
            .collect()
    }

    #[test]
    fn tumble_gives_one_window_a_row() {
        let rows = windows(WindowKind::Tumble, 10_000, 0, "-D 7 1970-01-01T00:00:12");
        assert_eq!(rows, ["-D 7 12 10 20 19.999"]);
    }

    #[test]
    fn a_row_without_a_time_is_in_no_window() {
        let rows = "7 null\n8 1970-01-01T00:00:12";
        let rows = windows(WindowKind::Tumble, 10_000, 0, rows);
        assert_eq!(rows, ["+I 8 12 10 20 19.999"]);
    }

    #[test]
    fn hop_gives_each_window_that_holds_the_row() {
        let rows = windows(WindowKind::Hop, 10_000, 5_000, "7 1970-01-01T00:00:12");
        assert_eq!(rows, ["+I 7 12 05 15 14.999", "+I 7 12 10 20 19.999"]);
        // A slide longer than the size leaves gaps.
        let gaps = |row| windows(WindowKind::Hop, 2_000, 5_000, row);
        assert_eq!(gaps("7 1970-01-01T00:00:11"), ["+I 7 11 10 12 11.999"]);
        assert!(gaps("7 1970-01-01T00:00:12").is_empty());
    }

    #[test]
    fn only_late_rows_and_the_first_of_those_with_the_same_windows_are_copied() {
        let input = schema(&[("a", DataType::Int64), ("k", DataType::Int64), ("ts", TIME)]);
        let added = ["window_start", "window_end", "window_time"].map(|name| (name, TIME));
        let output = side_by_side(&[input.clone(), schema(&added)]);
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
        // Second 20 is in three windows, and second 23 in two of them. The oldest window of second 11 has ended.
        let rows = [(1, 0, 20), (2, 0, 21), (3, 0, 20), (0, 1, 20), (-1, 0, 23)];
        let rows = rows.into_iter().chain((7..10).map(|a| (a, 0, 11)));
        let rows = rows.map(|(a, k, second)| format!("{a} {k} 1970-01-01T00:00:{second}\n"));
        let rows = parse(&input, &format!("{}99 0 null", String::from_iter(rows)));
        let mut harness = Fixture::new(kind, &[input], output).open();
        harness.watermark(12_000).unwrap();
        harness.push(0, rows).unwrap();
        let rows = harness.rows().unwrap();
        let mut copied = Vec::from_iter(rows.iter().map(|row| row.split(' ').nth(1).unwrap()));
        copied.dedup();
        assert_eq!(copied, ["2", "3", "0", "-1", "7", "8", "9"]);
    }

    #[test]
    fn cumulate_grows_to_the_size() {
        let rows = windows(WindowKind::Cumulate, 15_000, 5_000, "7 1970-01-01T00:00:21");
        assert_eq!(rows, ["+I 7 21 15 25 24.999", "+I 7 21 15 30 29.999"]);
    }
}
