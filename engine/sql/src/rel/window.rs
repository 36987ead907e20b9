//! Time windows, and the aggregation by them.

use weir_proto::v1::WindowKind;

use super::{Aggregate, RelRef};

/// Windows that rows are put into. Times in milliseconds.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Window {
    pub kind: WindowKind,
    /// SESSION: the gap.
    pub size_ms: i64,
    pub slide_ms: i64,
    pub offset_ms: i64,
    pub time_column: usize,
    /// By the clock; the time column is not looked at.
    pub processing_time: bool,
    /// SESSION: rows of the same values in these columns are in the same sessions.
    pub partition: Vec<usize>,
}

/// Which columns say to what window a row belongs. A column that a projection dropped is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WindowColumns {
    pub start: Option<usize>,
    pub end: Option<usize>,
    pub time: Option<usize>,
    /// The event time by which a row is in its window.
    pub row_time: Option<usize>,
    /// Of a TIMESTAMP_LTZ: start and end are local times of the session.
    pub local: bool,
    /// Of processing time: no watermark says when all rows of a window are there.
    pub by_clock: bool,
}

impl WindowColumns {
    /// The same columns at their new places.
    pub fn moved(self, place: impl Fn(usize) -> Option<usize>) -> Self {
        Self {
            start: self.start.and_then(&place),
            end: self.end.and_then(&place),
            time: self.time.and_then(&place),
            row_time: self.row_time.and_then(&place),
            ..self
        }
    }
}

/// How an aggregate knows a row's window.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum WindowSource {
    /// It puts the rows into windows itself.
    Assign(Window),
    /// The rows carry their window's start and end.
    Attached { start: usize, end: usize },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowProperty {
    Start,
    End,
    Time,
}

impl WindowProperty {
    /// As in the job graph.
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "window_start",
            Self::End => "window_end",
            Self::Time => "window_time",
        }
    }
}

/// Keys, aggregates, then the properties.
#[derive(Debug, Clone)]
pub(crate) struct WindowAggregate {
    pub input: RelRef,
    pub window: WindowSource,
    pub keys: Vec<usize>,
    pub aggregates: Vec<Aggregate>,
    pub properties: Vec<WindowProperty>,
}
