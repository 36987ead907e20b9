//! Reads the archive and the stream outside the subtask's state, so that they can be compared. All functions block.

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::array::{Array as _, RecordBatch};
use crossbeam_utils::sync::Parker;
use weir_connectors_api::history::MISSING_FIELD;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::{Error, Result, SlotWaker, SourceEvent, SourceReader};
use weir_proto::v1;

use super::Position;
use super::columns::{KeyColumns, Keys, refuse_nulls};
use super::table::Table;

const NAP: Duration = Duration::from_millis(50);

/// A summary of the rows that were read from one split of the stream.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Seen {
    /// The position of the first row.
    pub first: Option<Position>,
    /// The position after the last row.
    pub end: Option<Position>,
    /// Each position from this one to `end` had a row.
    pub consecutive_from: Option<Position>,
    /// No record before this position was malformed, and a later one was.
    pub failure: Option<Position>,
}

pub(super) struct Inputs<'a> {
    pub table: &'a Table,
    /// Fails when nobody waits for the rows any more.
    pub check_open: &'a dyn Fn() -> Result<()>,
}

impl Inputs<'_> {
    /// Passes all rows of the archive as it is now to `take`.
    pub fn read_archive(
        &self,
        mut take: impl FnMut(&RecordBatch, Keys) -> Result<()>,
    ) -> Result<()> {
        let table = self.table;
        tracing::info!(
            table = table.spec.table,
            history = table.archive.table,
            "sorting the history"
        );
        let read = self.poll(
            |waker| table.open_archive(waker),
            |event| {
                if let SourceEvent::Batch { batch, .. } = event {
                    let keys = table.archive_keys.of(batch.data())?;
                    refuse_nulls(&table.archive_keys.position, keys.positions.null_count())?;
                    take(batch.data(), keys)?;
                }
                Ok(true)
            },
        );
        read.map_err(|error| match error {
            Error::Data(cause) if cause.contains(MISSING_FIELD) => {
                let before = cause.split(MISSING_FIELD).next().unwrap_or_default();
                Error::Config(table.refusal(format!("{before}{MISSING_FIELD}")))
            }
            // The remedies of an ordinary source do not apply.
            Error::Data(cause) => {
                let cause = cause.split(". To s").next().unwrap_or_default();
                Error::Config(table.refusal(format!(
                    "{cause}. Correct the archive, or set its format's 'ignore-parse-errors'"
                )))
            }
            other => table.refuse(other),
        })
    }

    /// Reads the subtask's splits from their oldest records to their present ends, or until `take` returns false. That is given
    /// rows of one split, with its name and their positions.
    pub fn read_stream(
        &self,
        mut take: impl FnMut(&str, &RecordBatch, &[Position]) -> Result<bool>,
    ) -> Result<BTreeMap<String, Seen>> {
        let problems = RowProblems::default().with_dead_letters(v1::DeadLetters::DroppedAndFailed);
        let mut splits: BTreeMap<u32, (String, Seen)> = BTreeMap::new();
        let read = self.poll(
            |waker| self.table.open_overlap(waker, problems.clone()),
            |event| {
                let (SourceEvent::Batch { split, .. } | SourceEvent::SplitStarted(split)) = &event
                else {
                    return Ok(true);
                };
                let (name, seen) = splits.entry(*split).or_default();
                if !problems.take_dead_letters().is_empty() {
                    seen.failure
                        .get_or_insert(seen.end.unwrap_or(Position::MIN));
                }
                let SourceEvent::Batch { batch, .. } = &event else {
                    return Ok(true);
                };
                let keys = KeyColumns::of_stream().of(batch.data())?;
                let positions = keys.positions.values();
                *name = keys.names.concat();
                seen.first = seen.first.or(positions.first().copied());
                for &position in positions {
                    if Some(position) > seen.end {
                        seen.consecutive_from = Some(position);
                    }
                    seen.end = Some(position + Position::ONE);
                }
                take(name, batch.data(), positions)
            },
        );
        read.map_err(|error| match error {
            // Malformed records have become dead letters, so the cause is records that have expired meanwhile.
            Error::Data(cause) => {
                let cause = cause.split("; to replay").next().unwrap_or_default();
                let table = &self.table.spec.table;
                Error::external(
                    "history",
                    format!("cannot compare table '{table}' with its history: {cause}"),
                )
            }
            other => other,
        })?;
        Ok(splits
            .into_values()
            .filter(|(_, seen)| seen.first.is_some())
            .collect())
    }

    /// Polls a reader until it ends, or `take` returns false.
    fn poll(
        &self,
        open: impl FnOnce(SlotWaker) -> Result<Box<dyn SourceReader>>,
        mut take: impl FnMut(SourceEvent) -> Result<bool>,
    ) -> Result<()> {
        let parker = Parker::new();
        let mut reader = open(SlotWaker::new(parker.unparker().clone()))?;
        let mut step = || {
            (self.check_open)()?;
            match self.table.poll(reader.as_mut())? {
                SourceEvent::EndOfData => Ok(false),
                SourceEvent::Pending if reader.has_reached_limit() => Ok(false),
                SourceEvent::Pending => {
                    parker.park_timeout(NAP);
                    Ok(true)
                }
                event => take(event),
            }
        };
        let ended = std::iter::repeat_with(&mut step).find(|more| !matches!(more, Ok(true)));
        reader.close();
        ended.transpose().map(drop)
    }
}
