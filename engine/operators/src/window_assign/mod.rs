//! A windowing table-valued function alone: appends window_start, window_end and window_time to each row, a copy for each window. A row without a
//! time is in none, and dropped: so it is in Flink, which fails for it only where rows are aggregated.

mod ranked;
mod windows;

use arrow::array::{Array, RecordBatch, TimestampMillisecondArray, UInt32Array};
use arrow::datatypes::SchemaRef;
use weir_dataflow::{Batch, OpenContext, Operator, Result};
use weir_proto::v1;
use weir_proto::v1::WindowKind;

use crate::backlog::{Producer, Stateless};
use crate::late::LateRows;
use crate::page::Page;
use crate::window_aggregate::emit::times_of;
use windows::Windows;

/// The operator of a window function.
pub(crate) fn create(spec: &v1::WindowAssign) -> Box<dyn Operator> {
    if spec.rank.is_some() {
        Box::new(ranked::RankedAssigner::new(spec.clone()))
    } else {
        Box::new(Stateless::<Assigner>::new(spec.clone()))
    }
}

/// TUMBLE, HOP and CUMULATE in event time or processing time.
struct Assigner {
    windows: Windows,
    output: SchemaRef,
    late: LateRows,
}

/// A batch and the position of its next copy.
struct Input {
    batch: Batch,
    times: TimestampMillisecondArray,
    sizes: Vec<usize>,
    row: usize,
    /// The copies of that row so far.
    copies: i64,
}

impl Producer for Assigner {
    type Spec = v1::WindowAssign;
    type Input = Input;

    fn open(spec: &Self::Spec, context: &OpenContext) -> Result<Self> {
        Ok(Self {
            windows: Windows::new(spec)?,
            output: context.output_schema.clone(),
            late: LateRows::new(&context.info),
        })
    }

    fn input(&mut self, batch: Batch, now_ms: i64) -> Result<Input> {
        let times = self.windows.times(batch.data(), now_ms)?;
        if times.null_count() > 0 && !self.windows.spec.skips_null_times {
            let timeless = Vec::from_iter((0..times.len()).filter(|row| times.is_null(*row)));
            self.late.without_time(batch.data(), &timeless);
        }
        let sizes = weir_expr::row_bytes(batch.data().columns(), batch.num_rows());
        Ok(Input {
            batch,
            times,
            sizes,
            row: 0,
            copies: 0,
        })
    }

    fn next_part(&self, input: &mut Input, mut page: Page) -> Result<(Option<Batch>, bool)> {
        let slides = self.windows.spec.kind() == WindowKind::Hop;
        let (mut rows, mut starts, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        while input.row < input.times.len() {
            let (first, count) = self.windows.of_row(&input.times, input.row);
            while input.copies < count && page.admit(input.sizes[input.row]) {
                let later_ms = input.copies * self.windows.spec.slide_ms;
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
        let last_ms = Vec::from_iter(
            ends.iter()
                .map(|end| self.windows.clock.instant_ms(end - 1)),
        );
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
        Ok(self.windows.clock.output_watermark(watermark_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fixture, TIME, parse, side_by_side, window};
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
    fn cumulate_grows_to_the_size() {
        let rows = windows(WindowKind::Cumulate, 15_000, 5_000, "7 1970-01-01T00:00:21");
        assert_eq!(rows, ["+I 7 21 15 25 24.999", "+I 7 21 15 30 29.999"]);
    }
}
