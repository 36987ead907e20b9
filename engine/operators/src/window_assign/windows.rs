//! Which windows of TUMBLE, HOP or CUMULATE a row is in.

use std::ops::Range;

use arrow::array::{Array, RecordBatch, TimestampMillisecondArray};
use weir_dataflow::{Error, Result};
use weir_proto::v1;
use weir_proto::v1::WindowKind;

use crate::input::{self, require};
use crate::window::{WindowClock, millis, window_start};

pub(super) struct Windows {
    pub spec: v1::WindowSpec,
    pub clock: WindowClock,
}

impl Windows {
    pub fn new(spec: &v1::WindowAssign) -> Result<Self> {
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
        })
    }

    /// The times of rows that have arrived at `now_ms`.
    pub fn times(&self, rows: &RecordBatch, now_ms: i64) -> Result<TimestampMillisecondArray> {
        if self.spec.processing_time {
            return Ok(TimestampMillisecondArray::from_value(
                now_ms,
                rows.num_rows(),
            ));
        }
        let missing = "the window's time column does not exist";
        let column = self.spec.time_column as usize;
        millis(input::column(rows.columns(), column, missing)?)
    }

    /// The oldest window of a row, and the number of its windows. Each next one ends a slide later.
    pub fn of_row(&self, times: &TimestampMillisecondArray, row: usize) -> (Range<i64>, i64) {
        if times.is_null(row) {
            return (0..0, 0);
        }
        let time_ms = self.clock.local_ms(times.value(row));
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
}
