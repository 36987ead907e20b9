//! Compares the sink after some edits with that of the last version over all input.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use weir_dataflow::Error;
use weir_proto::v1;

use super::super::failure::Failure;
use super::destination::{Counts, difference, projected, summed};
use super::input::{DELETIONS, Record};
use super::run::{Leg, Outcome, Run, Schedule, Start, Stop};
use super::script::{CHANGES, SinkColumns, Version};

/// How many other schedules must agree before a difference counts.
const CONTROLS: u64 = 200;

/// What the verdicts so far guarantee. Deletions always stay right.
#[derive(Debug, Clone, PartialEq)]
pub enum Promise {
    Exact,
    /// The rows, and these columns of them.
    Columns(Vec<String>),
    Deletions,
    /// After a permission, not even the deletions.
    Start,
}

/// What a trial shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    Holds,
    /// The edit starts, but a version fails on this input.
    InputFails,
    /// The edit starts, but the result depends on the order of rows or on the clock.
    Undetermined,
    IsFalse,
}

pub struct Trial<'a> {
    pub legs: Vec<Leg<'a>>,
    pub promise: Promise,
    pub seed: u64,
}

fn rows(title: &str, differences: &Counts) -> Option<Failure> {
    let lines = differences.iter().map(|(row, count)| match count {
        1.. => format!("  {count} too many: {row:?}\n"),
        _ => format!("  {} missing: {row:?}\n", -count),
    });
    (!differences.is_empty())
        .then(|| Failure::Rows(format!("{title}:\n{}", lines.collect::<String>())))
}

impl Trial<'_> {
    fn last(&self) -> &Leg<'_> {
        self.legs.last().unwrap()
    }

    fn is_backfill(&self) -> bool {
        self.last().start == Start::Continued
    }

    /// Whether deleting all input takes back everything that any version has written.
    fn can_be_emptied(&self) -> bool {
        let is_retractable =
            |source: &v1::Source| source.options["format"] == CHANGES && source.watermark.is_none();
        let mut versions = self.legs.iter().map(|leg| leg.version);
        versions.all(|version| {
            version.is_updating()
                && version.sources().all(is_retractable)
                && !version.text.contains("TO_CHANGELOG")
        })
    }

    fn run(
        &self,
        legs: &[Leg<'_>],
        records: &[Record],
        schedule: Schedule,
    ) -> Result<Outcome, Stop> {
        // A table that an edit adds is read as late in both runs. A backfill reads all tables from the start.
        let first_part = |source: &v1::Source| {
            let reads = |version: &Version| {
                version
                    .sources()
                    .any(|own| own.options["path"] == source.options["path"])
            };
            self.legs
                .iter()
                .find(|leg| self.is_backfill() || reads(leg.version))
                .map_or(0, |leg| leg.parts.start)
        };
        let run = Run {
            records,
            schedule,
            cut: self.last().parts.start,
            deletes_all: self.can_be_emptied(),
            first_part: &first_part,
        };
        run.execute(legs)
    }

    /// The last version over all input.
    pub fn reference(&self, records: &[Record], schedule: Schedule) -> Result<Outcome, Stop> {
        let leg = Leg {
            start: Start::Empty,
            parts: 0..DELETIONS,
            ..*self.last()
        };
        self.run(&[leg], records, schedule)
    }

    fn adds_not_null(&self) -> bool {
        let constraints = |leg: &Leg<'_>| {
            let text = &leg.version.text;
            text.matches("NOT NULL").count() + text.matches("PRIMARY KEY").count()
        };
        (self.legs.windows(2)).any(|pair| constraints(&pair[0]) < constraints(&pair[1]))
    }

    /// `None` if not even the rows are promised.
    fn promised_columns(&self) -> Option<Vec<&String>> {
        let names = self.last().version.script.sink.names();
        match &self.promise {
            Promise::Exact => Some(names.collect()),
            Promise::Columns(kept) => Some(names.filter(|name| kept.contains(name)).collect()),
            Promise::Deletions | Promise::Start => None,
        }
    }

    /// Whether the sink only has another of the rows that an updating query has for a key. The order of updates decides that.
    fn has_other_row_of_key(
        &self,
        [actual, expected]: [&Outcome; 2],
        records: &[Record],
    ) -> Option<bool> {
        let (mut script, columns) = (self.last().version.script.clone(), self.promised_columns()?);
        let key = std::mem::take(&mut script.sink.key);
        script.sink.on_conflict = "";
        let unkeyed = script.plan(SinkColumns::Declared)?;
        let leg = Leg::of(&unkeyed, Start::Empty, 0..DELETIONS);
        let all = self.run(&[leg], records, Schedule::usual(self.seed)).ok()?;
        let keys = |rows: &Counts| BTreeSet::from_iter(rows.keys().map(|row| projected(row, &key)));
        let values = |rows: &Counts| {
            BTreeSet::from_iter(
                rows.keys()
                    .map(|row| projected(row, key.iter().chain(columns.iter().copied()))),
            )
        };
        let fits = |part: fn(&Outcome) -> &Counts| {
            keys(part(actual)) == keys(part(expected))
                && values(part(actual)).is_subset(&values(part(&all)))
        };
        let is_open = !key.is_empty() && unkeyed.is_updating();
        Some(
            is_open
                && fits(|run| &run.at_cut)
                && fits(|run| &run.contents)
                && fits(|run| &run.remains),
        )
    }

    fn compare(&self, actual: &Outcome, expected: &Outcome) -> Option<Failure> {
        let (sink, columns) = (&self.last().version.script.sink, self.promised_columns()?);
        let differences = |actual: &Counts, expected: &Counts| {
            let rows = difference(actual, expected).into_iter();
            summed(rows.map(|(row, count)| (projected(&row, columns.iter().copied()), count)))
        };
        // An append-only sink without a key keeps the rows that it has.
        if sink.key.is_empty() && !self.legs[0].version.is_updating() {
            return rows(
                "the rows after the edit differ",
                &differences(&actual.recent(), &expected.recent()),
            );
        }
        let compare = |title, part: fn(&Outcome) -> &Counts| {
            rows(title, &differences(part(actual), part(expected)))
        };
        // Later input often overwrites a wrong row. But these replays lack the watermarks of the job, so their rows can lag.
        let has_watermark = |source: &v1::Source| source.watermark.is_some();
        let can_lag = self.is_backfill() && self.last().version.sources().any(has_watermark);
        compare("the sink differs", |run| &run.contents)
            .or_else(|| compare("the emptied sink differs", |run| &run.remains))
            .or_else(|| {
                compare("the sink differs at the edit", |run| &run.at_cut).filter(|_| !can_lag)
            })
    }

    fn examine(&self, records: &[Record], controls: u64) -> Result<Finding, Failure> {
        let schedule = Schedule::usual(self.seed);
        let is_of_rows = |stop: &Stop| matches!(stop.error, Error::Data(_) | Error::Expression(_));
        let actual = match self.run(&self.legs, records, schedule) {
            Err(stop) if stop.leg == 0 => return Ok(Finding::InputFails),
            // The permission to make a column NOT NULL asserts that no NULL is stored.
            Err(stop)
                if self.promise == Promise::Start
                    && self.adds_not_null()
                    && stop.error.to_string().contains("non-nullable") =>
            {
                return Ok(Finding::InputFails);
            }
            Err(stop) if stop.is_at_start && !matches!(stop.error, Error::Data(_)) => {
                return Err(Failure::Start(stop.error));
            }
            _ if self.promise == Promise::Start => return Ok(Finding::Holds),
            _ if self.legs.iter().any(|leg| leg.version.reads_clock()) => {
                return Ok(Finding::Undetermined);
            }
            // An aggregate that has missed rows can overflow, or be a divisor of 0.
            Err(stop) if self.promise != Promise::Exact && is_of_rows(&stop) => {
                return Ok(Finding::InputFails);
            }
            actual => actual,
        };
        let Ok(expected) = self.reference(records, schedule) else {
            return Ok(Finding::InputFails);
        };
        let failure = match actual {
            // A replay enforces the constraints of its sink.
            Err(stop) if expected.has_forbidden_null && is_of_rows(&stop) => {
                return Ok(Finding::InputFails);
            }
            Err(stop) => Some(Failure::Job(stop.error)),
            Ok(Outcome {
                unmatched: Some(row),
                ..
            }) if expected.unmatched.is_none() => {
                return Err(Failure::Rows(format!(
                    "a deletion matches no written row: {row:?}"
                )));
            }
            Ok(actual) if expected.remains.is_empty() && !actual.remains.is_empty() => {
                return Err(rows("deleted rows stay", &actual.remains).unwrap());
            }
            Ok(actual) => {
                let failure = self.compare(&actual, &expected);
                if failure.is_some()
                    && self.has_other_row_of_key([&actual, &expected], records) == Some(true)
                {
                    return Ok(Finding::Undetermined);
                }
                failure
            }
        };
        let Some(failure) = failure else {
            return Ok(Finding::Holds);
        };
        let agrees = |control| {
            let other = self.reference(records, Schedule::random(self.seed.wrapping_add(control)));
            other.is_ok_and(|other| other == expected)
        };
        // A restore can change the order of stored rows, and so which row of a key is written last.
        let restarts = [
            (Start::Empty, 0),
            (Start::Continued, 1),
            (Start::Continued, 2),
        ];
        let restarted = restarts.map(|(start, part)| Leg {
            start,
            parts: part..part + 1,
            ..*self.last()
        });
        let survives_restarts = self
            .run(&restarted, records, schedule)
            .is_ok_and(|other| other == expected);
        if survives_restarts && (1..=controls).all(agrees) {
            Err(failure)
        } else {
            Ok(Finding::Undetermined)
        }
    }

    /// A failure lists the records that it needs.
    pub fn check(&self, records: &[Record]) -> Result<Finding, Failure> {
        let tables = self.legs.iter().flat_map(|leg| &leg.version.script.tables);
        let paths =
            BTreeSet::from_iter(tables.filter_map(|table| super::script::option(table, "path")));
        let is_read = |record: &&Record| {
            paths.contains(record.path.as_str())
                && (record.part < DELETIONS || self.can_be_emptied())
        };
        let mut records = Vec::from_iter(records.iter().filter(is_read).cloned());
        let examine = |records: &[Record], controls| {
            catch_unwind(AssertUnwindSafe(|| self.examine(records, controls)))
                .unwrap_or(Err(Failure::Panic))
        };
        let mut failure = match examine(&records, CONTROLS) {
            Ok(finding) => return Ok(finding),
            Err(failure) => failure,
        };
        for life in BTreeSet::from_iter(records.iter().map(|record| record.life)) {
            let fewer =
                Vec::from_iter(records.iter().filter(|record| record.life != life).cloned());
            if let Err(other) = examine(&fewer, 0) {
                (records, failure) = (fewer, other);
            }
        }
        let line =
            |record: &Record| format!("part {} of {}: {}\n", record.part, record.path, record.text);
        Err(failure.in_case(records.iter().map(line).collect::<String>()))
    }
}
