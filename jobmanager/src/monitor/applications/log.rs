//! The bounded log of one application. Pure.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::str::FromStr;

use prost::Message as _;
use weir_common::job_logs::OUTPUT_LEVEL;
use weir_proto::v1;

use super::operation_lines;

const RING_LINES: usize = 1000;
const RING_BYTES: usize = 128 << 10;

/// Each kind of line has its own ring, so that rows and routine lines do not displace errors.
#[derive(Default)]
pub struct ApplicationLog {
    rows: Ring,
    routine: Ring,
    problems: Ring,
    operations: Ring,
    /// How many lines of each operation have been added.
    operation_lines: BTreeMap<u64, usize>,
    last_sequence: u64,
}

#[derive(Default)]
struct Ring {
    /// With their sequence numbers.
    lines: VecDeque<(u64, v1::LogLine)>,
    bytes: usize,
}

/// A reader's position. Sequence numbers are valid for one leader. A new leader repeats only the
/// lines of operations, which the time filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    term: u64,
    sequence: u64,
    operation_time_ms: i64,
}

/// A cursor that Weir did not issue.
#[derive(Debug, thiserror::Error)]
#[error("cursor: invalid; pass the cursor of an earlier response, or none")]
pub struct InvalidCursor;

impl ApplicationLog {
    pub fn add(&mut self, line: v1::LogLine) {
        let ring = match line.level.as_str() {
            OUTPUT_LEVEL => &mut self.rows,
            "WARN" | "ERROR" => &mut self.problems,
            _ => &mut self.routine,
        };
        self.last_sequence += 1;
        ring.push(self.last_sequence, line);
    }

    /// Adds the steps and results that earlier calls have not seen.
    pub fn add_operations(&mut self, operations: &[v1::ApplicationOperation]) {
        let known = std::mem::take(&mut self.operation_lines);
        for operation in operations {
            let lines = operation_lines::of(operation);
            self.operation_lines.insert(operation.id, lines.len());
            let added = known.get(&operation.id).copied().unwrap_or(0);
            for line in lines.into_iter().skip(added) {
                self.last_sequence += 1;
                self.operations.push(self.last_sequence, line);
            }
        }
    }

    /// The lines after `cursor` in the order of their times, and the next cursor.
    pub fn read(&self, term: u64, cursor: Option<Cursor>) -> (Vec<v1::LogLine>, Cursor) {
        let (after, operations_after_ms) = match cursor {
            Some(it) if it.term == term && it.sequence <= self.last_sequence => {
                (it.sequence, i64::MIN)
            }
            Some(it) => (0, it.operation_time_ms),
            None => (0, i64::MIN),
        };
        let operations = self.operations.lines.iter();
        let operations = operations.filter(|(_, line)| line.time_ms > operations_after_ms);
        let others = [&self.rows, &self.routine, &self.problems];
        let all = operations.chain(others.into_iter().flat_map(|ring| &ring.lines));
        let mut new: Vec<_> = all.filter(|(sequence, _)| *sequence > after).collect();
        new.sort_by_key(|(sequence, line)| (line.time_ms, *sequence));
        let times = self.operations.lines.iter().map(|(_, line)| line.time_ms);
        let next = Cursor {
            term,
            sequence: self.last_sequence,
            operation_time_ms: times.max().unwrap_or(0),
        };
        let lines = new.into_iter().map(|(_, line)| line.clone()).collect();
        (lines, next)
    }
}

impl Ring {
    fn push(&mut self, sequence: u64, line: v1::LogLine) {
        self.bytes += line.encoded_len();
        self.lines.push_back((sequence, line));
        while (self.lines.len() > RING_LINES || self.bytes > RING_BYTES)
            && let Some((_, oldest)) = self.lines.pop_front()
        {
            self.bytes -= oldest.encoded_len();
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}.{}",
            self.term, self.sequence, self.operation_time_ms
        )
    }
}

impl FromStr for Cursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let parse = || {
            let mut parts = text.splitn(3, '.');
            Some(Self {
                term: parts.next()?.parse().ok()?,
                sequence: parts.next()?.parse().ok()?,
                operation_time_ms: parts.next()?.parse().ok()?,
            })
        };
        parse().ok_or(InvalidCursor)
    }
}

#[cfg(test)]
mod tests {
    use v1::application_operation::{Kind, Status};

    use super::*;

    fn line(time_ms: i64, level: &str) -> v1::LogLine {
        v1::LogLine {
            time_ms,
            level: level.to_owned(),
            message: format!("{level} at {time_ms}"),
            ..Default::default()
        }
    }

    fn messages(lines: &[v1::LogLine]) -> Vec<&str> {
        lines.iter().map(|line| line.message.as_str()).collect()
    }

    #[test]
    fn rows_do_not_displace_errors() {
        let mut log = ApplicationLog::default();
        log.add(line(0, "ERROR"));
        (1..5000).for_each(|time_ms| log.add(line(time_ms, OUTPUT_LEVEL)));
        let (lines, _) = log.read(1, None);
        assert_eq!(lines.len(), RING_LINES + 1);
        assert_eq!(messages(&lines[..2]), ["ERROR at 0", "OUT at 4000"]);
    }

    #[test]
    fn a_reader_gets_each_line_once_across_a_leader_change() {
        let mut operation = v1::ApplicationOperation {
            id: 1,
            kind: Kind::Update.into(),
            started_ms: 10,
            requested_by: "ci".to_owned(),
            ..Default::default()
        };
        let mut log = ApplicationLog::default();
        log.add(line(15, "INFO"));
        log.add_operations(std::slice::from_ref(&operation));
        let (lines, cursor) = log.read(1, None);
        let requested = "operation 1 (UPDATE): requested by ci";
        assert_eq!(messages(&lines), [requested, "INFO at 15"]);

        log.add(line(5, "WARN"));
        log.add_operations(std::slice::from_ref(&operation));
        let (lines, cursor) = log.read(1, cursor.to_string().parse().ok());
        assert_eq!(messages(&lines), ["WARN at 5"]);

        let mut log = ApplicationLog::default();
        operation.set_status(Status::Successful);
        operation.ended_ms = 20;
        log.add(line(7, "WARN"));
        log.add_operations(&[operation]);
        let succeeded = "operation 1 (UPDATE): succeeded";
        let (lines, cursor) = log.read(2, Some(cursor));
        assert_eq!(messages(&lines), ["WARN at 7", succeeded]);
        assert_eq!(log.read(2, Some(cursor)).0, []);
        assert_eq!(log.read(2, None).0.len(), 3);
    }
}
