//! Accounts for the rows that a subtask drops or reads only in part. All pass through [`Reporter::report`].

mod bisect;
mod dead_letter;
mod example;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use bisect::{Bisected, bisect};
pub use dead_letter::DeadLetter;
pub use example::Record;
use metrics::Counter;
use parking_lot::Mutex;
use weir_common::secrets::redact;
use weir_proto::v1;
pub use weir_proto::v1::row_problem::Kind as ProblemKind;

use crate::OperatorInfo;
use crate::held::{HeldRows, Store};

const RATE_WINDOW: Duration = Duration::from_secs(10);
/// A problem's example is renewed at most this often.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Bounds the heartbeat of a wide table.
const MAX_LISTED: usize = 32;

/// One affected row or record.
#[derive(Default)]
pub struct Occurrence<'a> {
    /// Viewers see it, so it must not quote the record.
    pub reason: String,
    /// A fuller reason, which may quote the record. Empty if there is none.
    pub detail: String,
    pub record: Record<'a>,
    /// Where the source has read it. Empty if unknown.
    pub position: String,
    /// The event time that made it late.
    pub event_time_ms: Option<i64>,
}

impl<'a> Occurrence<'a> {
    /// A row of a batch. `reason` may be empty.
    pub fn of_row(reason: &str, rows: &'a arrow::array::RecordBatch, row: usize) -> Self {
        Self {
            reason: reason.to_owned(),
            record: Record::Row(rows, row),
            ..Self::default()
        }
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: ProblemKind,
    operator: Arc<str>,
    column: String,
}

#[derive(Default)]
struct Tally {
    problem: v1::RowProblem,
    /// The start and the count of recent sample intervals, oldest first.
    intervals: VecDeque<(Instant, u64)>,
}

impl Tally {
    fn add<'a>(&mut self, count: u64, now: Instant, latest: impl FnOnce() -> Occurrence<'a>) {
        self.problem.count += count;
        if let Some((start, sum)) = self.intervals.back_mut()
            && now.duration_since(*start) < SAMPLE_INTERVAL
        {
            *sum += count;
            return;
        }
        self.intervals
            .retain(|(start, _)| now.duration_since(*start) < RATE_WINDOW);
        self.intervals.push_back((now, count));
        let latest = latest();
        self.problem.reason = example::excerpt(redact(&latest.reason).as_bytes());
        self.problem.event_time_ms = latest.event_time_ms;
        self.problem.example = Some(v1::RowExample {
            record: latest.record.excerpt(),
            position: redact(&latest.position).into_owned(),
        });
    }

    fn summary(&self, key: &Key, now: Instant) -> v1::RowProblem {
        let intervals = self.intervals.iter();
        let recent = intervals.filter(|(start, _)| now.duration_since(*start) < RATE_WINDOW);
        let recent: u64 = recent.map(|(_, count)| count).sum();
        let latest = self.intervals.back().map_or(now, |(start, _)| *start);
        v1::RowProblem {
            kind: key.kind.into(),
            operator: key.operator.to_string(),
            column: key.column.clone(),
            per_second: recent as f64 / RATE_WINDOW.as_secs_f64(),
            age_ms: now.duration_since(latest).as_millis() as u64,
            ..self.problem.clone()
        }
    }
}

/// The problems of one subtask. Clones share them.
#[derive(Clone, Default)]
pub struct RowProblems {
    tallies: Arc<Mutex<BTreeMap<Key, Tally>>>,
    /// The subtask empties it in every turn.
    letters: Arc<Mutex<Vec<DeadLetter>>>,
    dead_letters: v1::DeadLetters,
    /// By the name of the operator.
    warnings: Arc<Mutex<BTreeMap<Arc<str>, v1::ConnectorWarning>>>,
    /// The key is the UID of the sink's operator.
    sink_progress: Arc<Mutex<BTreeMap<String, String>>>,
    /// The held rows of all operators, by their UIDs.
    stores: Arc<Mutex<BTreeMap<String, Arc<Mutex<Store>>>>>,
    held: Option<HeldRows>,
}

/// Keeps the examples out of logs.
impl std::fmt::Debug for RowProblems {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("RowProblems")
            .finish_non_exhaustive()
    }
}

impl RowProblems {
    /// Shares only the counts with `self`. The letters and held rows of a failed attempt must not reach the next one.
    #[must_use]
    pub fn for_attempt(self) -> Self {
        Self {
            tallies: self.tallies,
            warnings: self.warnings,
            sink_progress: self.sink_progress,
            ..Self::default()
        }
    }

    /// The handle of one operator.
    #[must_use]
    pub fn of_operator(self, operator: &v1::Operator) -> Self {
        let store = || Arc::clone(self.stores.lock().entry(operator.uid.clone()).or_default());
        let held = HeldRows::of(operator, store);
        Self { held, ..self }.with_dead_letters(operator.dead_letters())
    }

    /// `Some` if the operator holds failing rows.
    pub fn held(&self) -> Option<&HeldRows> {
        self.held.as_ref()
    }

    /// The highest demand among the operators.
    pub fn audit_demand(&self) -> v1::AuditDemand {
        let stores = self.stores.lock();
        let demands = stores.values().map(|store| store.lock().demand());
        demands.max().unwrap_or_default()
    }

    /// A handle that holds no rows.
    #[must_use]
    pub fn with_dead_letters(self, dead_letters: v1::DeadLetters) -> Self {
        Self {
            dead_letters,
            ..self
        }
    }

    /// Whether dropped rows become dead letters.
    pub fn has_dead_letter_table(&self) -> bool {
        self.dead_letters != v1::DeadLetters::Unspecified
    }

    /// Whether a row that causes an error is to be reported and dropped, instead of failing the job.
    pub fn diverts_errors(&self) -> bool {
        self.dead_letters == v1::DeadLetters::DroppedAndFailed
    }

    /// Queues letters from [`Reporter::report_ahead`]. They belong to the next checkpoint.
    pub fn deliver(&self, letters: impl IntoIterator<Item = DeadLetter>) {
        if self.has_dead_letter_table() {
            self.letters.lock().extend(letters);
        }
    }

    /// Removes the queued letters.
    pub fn take_dead_letters(&self) -> Vec<DeadLetter> {
        std::mem::take(&mut *self.letters.lock())
    }

    /// Sets or withdraws what the application's health says of an operator's external system.
    pub fn warn(&self, operator: &Arc<str>, warning: Option<v1::ConnectorWarning>) {
        let mut warnings = self.warnings.lock();
        match warning {
            Some(warning) => warnings.insert(Arc::clone(operator), warning),
            None => warnings.remove(operator),
        };
    }

    /// Those that have not been withdrawn.
    pub fn warnings(&self) -> Vec<v1::ConnectorWarning> {
        self.warnings.lock().values().cloned().collect()
    }

    /// Heartbeats take this into the job's status, where other sinks learn from it whether a row that they cannot write may still become valid.
    pub fn set_sink_progress(&self, uid: &str, progress: String) {
        self.sink_progress.lock().insert(uid.to_owned(), progress);
    }

    /// The latest of each sink, by its UID.
    pub fn sink_progress(&self) -> BTreeMap<String, String> {
        self.sink_progress.lock().clone()
    }

    /// The most important problems so far, by kind.
    pub fn list(&self) -> Vec<v1::RowProblem> {
        let tallies = self.tallies.lock();
        let mut ranked = Vec::from_iter(tallies.iter());
        ranked.sort_by_key(|(key, tally)| (key.kind, tally.problem.reason.is_empty()));
        let now = Instant::now();
        let listed = ranked.into_iter().take(MAX_LISTED);
        listed.map(|(key, tally)| tally.summary(key, now)).collect()
    }
}

/// Reports one kind of problem of one operator. The default reports to nobody.
#[derive(Default)]
pub struct Reporter {
    problems: RowProblems,
    kind: ProblemKind,
    operator: Arc<str>,
    counter: Option<Counter>,
}

impl Reporter {
    /// Also increments `counter`.
    pub fn new(info: &OperatorInfo, kind: ProblemKind, counter: Option<Counter>) -> Self {
        Self {
            problems: info.row_problems.clone(),
            kind,
            operator: Arc::clone(&info.name),
            counter,
        }
    }

    /// Also increments a metric with the labels `job`, `operator` and `subtask`.
    pub fn with_metric(info: &OperatorInfo, kind: ProblemKind, metric: &'static str) -> Self {
        let counter = metrics::counter!(
            metric,
            "job" => info.job.to_string(),
            "operator" => info.name.to_string(),
            "subtask" => info.subtask.to_string()
        );
        Self::new(info, kind, Some(counter))
    }

    /// Accounts for `count` occurrences. `describe` must accept every index below `count`, and is
    /// called only for those that are needed.
    pub fn report<'a>(
        &self,
        column: Option<&str>,
        count: usize,
        describe: impl Fn(usize) -> Occurrence<'a>,
    ) {
        if count > 0 {
            self.problems
                .deliver(self.report_ahead(column, count, describe));
        }
    }

    /// See [`RowProblems::has_dead_letter_table`].
    pub fn has_dead_letter_table(&self) -> bool {
        self.problems.has_dead_letter_table()
    }

    /// See [`RowProblems::diverts_errors`].
    pub fn diverts_errors(&self) -> bool {
        self.problems.diverts_errors()
    }

    /// Like [`Self::report`], for a source that decodes ahead of its position. It returns one letter per dropped record, or none
    /// without a dead-letter table. The source [delivers](RowProblems::deliver) each when its position passes the record.
    #[must_use]
    pub fn report_ahead<'a>(
        &self,
        column: Option<&str>,
        count: usize,
        describe: impl Fn(usize) -> Occurrence<'a>,
    ) -> Vec<DeadLetter> {
        let Some(last) = count.checked_sub(1) else {
            return Vec::new();
        };
        if let Some(counter) = &self.counter {
            counter.increment(count as u64);
        }
        let mut tallies = self.problems.tallies.lock();
        let key = self.key(column.unwrap_or_default());
        let tally = tallies.entry(key).or_default();
        tally.add(count as u64, Instant::now(), || describe(last));
        let label = dead_letter::label(self.kind).filter(|_| self.has_dead_letter_table());
        tally.problem.dead_lettered = label.is_some();
        drop(tallies);
        let Some(label) = label else {
            return Vec::new();
        };
        let letter = |index| DeadLetter::new(label, &self.operator, describe(index));
        (0..count).map(letter).collect()
    }

    /// Forgets a column's problem, because it has turned out not to be one.
    pub fn withdraw(&self, column: &str) {
        self.problems.tallies.lock().remove(&self.key(column));
    }

    fn key(&self, column: &str) -> Key {
        Key {
            kind: self.kind,
            operator: Arc::clone(&self.operator),
            column: column.to_owned(),
        }
    }
}
