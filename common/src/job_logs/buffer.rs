//! Bounded queues of lines, one per subject, so that a noisy job cannot displace the others.

use std::collections::{BTreeMap, VecDeque};

use super::{Line, OUTPUT_LEVEL, Subject};

const LINE_BYTES: usize = 4096;
const QUEUE_BYTES: usize = 256 << 10;
/// Print rows leave the rest of a queue to log lines.
const QUEUE_ROW_BYTES: usize = 192 << 10;
/// Approximate size of a line's other fields.
const LINE_OVERHEAD_BYTES: usize = 80;
const MAX_SUBJECTS: usize = 1024;
const ROWS_PER_SECOND: i64 = 100;
const ROW_BURST: i64 = 1000;
const MS_PER_ROW: i64 = 1000 / ROWS_PER_SECOND;

#[derive(Default)]
pub(super) struct Buffer {
    queues: BTreeMap<Subject, Queue>,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Line>,
    bytes: usize,
    dropped_lines: u64,
    dropped_rows: u64,
    /// The time at which a full burst of rows is allowed again.
    refilled_ms: i64,
}

impl Buffer {
    pub fn push(&mut self, line: Line, steady_ms: i64) {
        if let Some(queue) = self.queue(&line.subject, steady_ms) {
            queue.push(line);
        }
    }

    /// Returns how many of `rows` may be pushed, and counts the others as dropped.
    pub fn admit_rows(&mut self, subject: &Subject, rows: usize, steady_ms: i64) -> usize {
        let Some(queue) = self.queue(subject, steady_ms) else {
            return 0;
        };
        let debt_ms = (queue.refilled_ms - steady_ms).max(0);
        let allowed = (ROW_BURST * MS_PER_ROW - debt_ms) / MS_PER_ROW;
        let admitted = rows.min(usize::try_from(allowed).unwrap_or(0));
        queue.refilled_ms = steady_ms + debt_ms + admitted as i64 * MS_PER_ROW;
        queue.dropped_rows += (rows - admitted) as u64;
        admitted
    }

    pub fn drain(&mut self, budget_bytes: usize, now_ms: i64, steady_ms: i64) -> Vec<Line> {
        let waiting = self.queues.values().filter(|it| it.bytes > 0).count();
        let share = budget_bytes / waiting.max(1);
        let mut lines = Vec::new();
        self.queues.retain(|subject, queue| {
            queue.take(share, &mut lines);
            lines.extend(queue.dropped_rows_note().map(|message| Line {
                subject: subject.clone(),
                time_ms: now_ms,
                level: OUTPUT_LEVEL,
                message,
            }));
            if queue.dropped_lines > 0 {
                let dropped = std::mem::take(&mut queue.dropped_lines);
                lines.push(Line {
                    subject: subject.clone(),
                    time_ms: now_ms,
                    level: "WARN",
                    message: format!("{dropped} log lines were dropped; see the process's own log"),
                });
            }
            queue.bytes > 0 || queue.refilled_ms > steady_ms
        });
        lines
    }

    fn queue(&mut self, subject: &Subject, steady_ms: i64) -> Option<&mut Queue> {
        if !self.queues.contains_key(subject) && self.queues.len() < MAX_SUBJECTS {
            let queue = Queue {
                refilled_ms: steady_ms,
                ..Queue::default()
            };
            self.queues.insert(subject.clone(), queue);
        }
        self.queues.get_mut(subject)
    }
}

impl Queue {
    fn push(&mut self, line: Line) {
        let (limit, dropped) = match line.level {
            OUTPUT_LEVEL => (QUEUE_ROW_BYTES, &mut self.dropped_rows),
            _ => (QUEUE_BYTES, &mut self.dropped_lines),
        };
        if self.bytes + size(&line) > limit {
            *dropped += 1;
            return;
        }
        self.bytes += size(&line);
        self.lines.push_back(line);
    }

    /// Takes at least one line, so that every queue makes progress.
    fn take(&mut self, budget_bytes: usize, out: &mut Vec<Line>) {
        let mut taken = 0;
        while let Some(line) = self.lines.pop_front() {
            taken += size(&line);
            out.push(line);
            if taken >= budget_bytes {
                break;
            }
        }
        self.bytes -= taken;
    }

    fn dropped_rows_note(&mut self) -> Option<String> {
        let rows = std::mem::take(&mut self.dropped_rows);
        (rows > 0).then(|| {
            format!(
                "... {rows} printed rows were dropped from this log, which takes up to \
                 {ROWS_PER_SECOND} rows per second from each task manager"
            )
        })
    }
}

fn size(line: &Line) -> usize {
    line.message.len() + LINE_OVERHEAD_BYTES
}

/// Truncates a message and escapes control characters, which a terminal would interpret.
pub(super) fn printable(message: &str) -> String {
    let mut text = String::with_capacity(message.len().min(LINE_BYTES));
    for character in message.chars() {
        if text.len() >= LINE_BYTES {
            text.push_str("...");
            break;
        }
        if character.is_control() && !matches!(character, '\n' | '\t') {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(id: &str) -> Subject {
        Subject::Job(id.to_owned())
    }

    fn line(id: &str, level: &'static str, message: &str) -> Line {
        Line {
            subject: job(id),
            time_ms: 0,
            level,
            message: message.to_owned(),
        }
    }

    #[test]
    fn rows_are_rate_limited_and_the_dropped_ones_are_counted() {
        let mut buffer = Buffer::default();
        assert_eq!(buffer.admit_rows(&job("a"), 1500, 0), 1000);
        assert_eq!(buffer.admit_rows(&job("b"), 7, 0), 7);
        let notes = buffer.drain(1000, 0, 0);
        assert_eq!(notes.len(), 1);
        assert!(notes[0].message.contains(" 500 printed rows"), "{notes:?}");
        assert_eq!(buffer.admit_rows(&job("a"), 1500, 1000), 100);
        assert_eq!(buffer.admit_rows(&job("a"), 1500, 600_000), 1000);
    }

    #[test]
    fn a_noisy_job_displaces_neither_its_own_errors_nor_other_jobs() {
        let mut buffer = Buffer::default();
        for _ in 0..10_000 {
            buffer.push(line("a", OUTPUT_LEVEL, "+I[1]"), 0);
        }
        buffer.push(line("a", "ERROR", "failed"), 0);
        buffer.push(line("b", "INFO", "started"), 0);
        let first = buffer.drain(1000, 0, 0);
        assert!(first.len() < 20 && first.contains(&line("b", "INFO", "started")));
        let rest = buffer.drain(usize::MAX, 0, 0);
        assert_eq!(rest.last(), Some(&line("a", "ERROR", "failed")));
        assert!(buffer.queues.is_empty());
    }

    #[test]
    fn an_undrained_buffer_is_bounded_and_reports_the_loss() {
        let mut buffer = Buffer::default();
        for _ in 0..10_000 {
            buffer.push(line("a", "WARN", "retrying"), 0);
        }
        let lines = buffer.drain(usize::MAX, 0, 0);
        let dropped = 10_000 - (lines.len() - 1);
        let note = &lines.last().unwrap().message;
        assert!(dropped > 0 && note.starts_with(&format!("{dropped} log lines")));
    }

    #[test]
    fn messages_are_truncated_and_escaped() {
        assert_eq!(printable("a\u{1b}[2J\r\nb"), "a\\u{1b}[2J\\r\nb");
        assert_eq!(printable(&"é".repeat(LINE_BYTES)).len(), LINE_BYTES + 3);
    }
}
