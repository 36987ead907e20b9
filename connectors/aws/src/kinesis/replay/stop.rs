//! Ends the reading of a shard at a bound.

use aws_sdk_kinesis::types::Record;
use weir_connectors_support::missing_input::MissingInput;

use crate::kinesis::expiry::MARGIN_MS;
use crate::kinesis::frontier::{Position, compare_sequence_numbers};

/// After so many responses from the tip of a shard, a bound that has not come is missing.
const PATIENCE: u32 = 25;
/// After so many, a bound that need not be a record is reached.
const CONFIRMATIONS: u32 = 3;

/// How far a shard is read. Nearer bounds are less.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kinesis) enum Bound {
    At(Position),
    /// The limit is in a later shard.
    End,
}

/// What a response says about the bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::kinesis) enum Outcome {
    Ahead,
    Reached,
    /// The shard lacks records that the application has read.
    Missing,
}

/// Follows the responses for one shard.
#[derive(Debug)]
pub(in crate::kinesis) struct Stop {
    pub bound: Bound,
    pub missing_input: MissingInput,
    /// A sequence number in the bound is that of a record which the reader must see.
    expects_record: bool,
    opened_ms: i64,
    responses_at_tip: u32,
}

impl Stop {
    pub(super) fn new(
        bound: Bound,
        expects_record: bool,
        missing_input: MissingInput,
        opened_ms: i64,
    ) -> Self {
        Self {
            bound,
            missing_input,
            expects_record,
            opened_ms,
            responses_at_tip: 0,
        }
    }

    /// Removes the records beyond the bound from a response. `read` is the position before it, and `is_last` says that it ends the shard.
    pub fn cut(
        &mut self,
        records: &mut Vec<Record>,
        read: &Position,
        behind_ms: i64,
        is_last: bool,
    ) -> Outcome {
        let is_new = |record: &Record| arrival_ms(record) > self.opened_ms + MARGIN_MS;
        let is_at_tip = records.last().map_or(behind_ms == 0, is_new);
        self.responses_at_tip += u32::from(is_at_tip);
        let is_overdue = self.responses_at_tip >= PATIENCE;
        let Bound::At(limit) = &self.bound else {
            return if is_overdue && !is_last {
                Outcome::Missing
            } else {
                Outcome::Ahead
            };
        };
        // The record at which a reader resumes stays, because it proves that nothing has expired.
        let is_repeated =
            |record: &Record| matches!(read, Position::After(_)) && !follows(record, read);
        let beyond = records
            .iter()
            .position(|record| follows(record, limit) && !is_repeated(record));
        records.truncate(beyond.unwrap_or(records.len()));
        let is_passed = beyond.is_some();
        let last = records.last().map(|record| &record.sequence_number);
        match limit {
            Position::After(number) if last == Some(number) => Outcome::Reached,
            Position::After(_) if self.expects_record => {
                if is_passed || is_last || is_overdue {
                    Outcome::Missing
                } else {
                    Outcome::Ahead
                }
            }
            Position::After(_) if is_last => Outcome::Reached,
            // One empty response does not prove that no record is left.
            Position::After(_) if !is_passed && self.responses_at_tip < CONFIRMATIONS => {
                Outcome::Ahead
            }
            _ if is_passed || is_at_tip && !is_last => Outcome::Reached,
            _ => Outcome::Ahead,
        }
    }
}

fn follows(record: &Record, position: &Position) -> bool {
    match position {
        Position::Beginning => true,
        Position::Time(ms) => arrival_ms(record) >= *ms,
        Position::Latest { .. } => follows(record, &position.begun()),
        Position::After(number) => {
            compare_sequence_numbers(&record.sequence_number, number).is_gt()
        }
    }
}

fn arrival_ms(record: &Record) -> i64 {
    let arrival = record.approximate_arrival_timestamp;
    arrival
        .and_then(|time| time.to_millis().ok())
        .unwrap_or_default()
}
