//! Gives one row to the runs of its partition, and decides what a failed DEFINE costs.

use arrow::array::{Array, BinaryArray, BooleanArray, RecordBatch};
use weir_dataflow::{Error, Result};

use super::partition::Partition;
use super::pattern::{Pattern, Run, Runs, SkipError};
use super::values::{Condition, Values};
use crate::failed_rows::FailedRows;

/// A match that was found.
pub struct Match {
    /// One row of [`Values::schema`].
    pub values: RecordBatch,
    pub error: Option<SkipError>,
}

impl Match {
    pub fn new(
        pattern: &Pattern,
        values: &Values,
        partition: &Partition,
        run: &Run,
        time_ms: i64,
    ) -> Result<Self> {
        Ok(Self {
            values: values.of_match(partition, run, time_ms)?,
            error: pattern.next_start(run).err(),
        })
    }
}

/// The rows of a batch, and how they are matched.
pub struct Stepper<'a> {
    pub pattern: &'a Pattern,
    pub conditions: &'a [Option<Condition>],
    pub values: &'a Values,
    pub failed: &'a FailedRows,
    pub rows: &'a RecordBatch,
    /// The postponed failures of each row.
    pub failures: Option<&'a BinaryArray>,
    /// By variable: its result for each row, if that is known in advance.
    pub known: Vec<Option<BooleanArray>>,
}

impl Stepper<'_> {
    /// Returns the matches that are found now.
    pub fn step(
        &self,
        partition: &mut Partition,
        (row, encoded): (usize, &[u8]),
        time_ms: i64,
    ) -> Result<Vec<Match>> {
        let number = partition.next_row();
        partition.push(encoded.into());
        if let Some(failures) = self.failures.filter(|failures| failures.is_valid(row)) {
            partition.add_failures(number, failures.value(row));
        }
        let mut runs = std::mem::take(&mut partition.runs);
        // If the row is taken back, these are dropped with it.
        let mut folds = std::mem::take(&mut partition.folds);
        let before: Option<Runs> = self.failed.diverts_errors().then(|| runs.clone());
        let mut failed_runs = Vec::new();
        let mut test = |variable: usize, run: &Run| {
            let condition = match (&self.known[variable], &self.conditions[variable]) {
                (Some(known), _) => return Ok(known.value(row)),
                (None, None) => return Ok(true),
                (None, Some(condition)) => condition,
            };
            let values = self.values.of_run(condition, partition, run, &mut folds)?;
            match condition.test(&values) {
                // To drop the new row for the value of an earlier one would drop every further row too.
                Err(Error::Expression(error))
                    if before.is_some() && !condition.fails_on_new_row(&values) =>
                {
                    failed_runs.push((condition.read(&self.values.labelled(&values)?)?, error));
                    Ok(false)
                }
                holds => holds.map(|holds| holds.value(0)),
            }
        };
        let stepped = self.pattern.step(&mut runs, number, time_ms, &mut test);
        let matches = match (stepped, before) {
            (Err(Error::Expression(error)), Some(before)) => {
                partition.pop();
                partition.runs = before;
                self.failed.report(self.rows, &[(row, error)]);
                return Ok(Vec::new());
            }
            (stepped, _) => stepped?,
        };
        // Runs that differ only in rows which the condition does not read fail alike.
        failed_runs.dedup();
        for (values, error) in failed_runs {
            self.failed.report(&values, &[(0, error)]);
        }
        let found = matches
            .iter()
            .map(|run| Match::new(self.pattern, self.values, partition, run, time_ms))
            .collect();
        folds.drop_unused();
        (partition.runs, partition.folds) = (runs, folds);
        partition.forget();
        found
    }
}
