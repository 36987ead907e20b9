//! Applies the changes of an operator's input to the failing rows that it [holds](weir_dataflow::held).
//!
//! Downstream, a held row is like one that a filter has dropped: its `-U` and `+U` are left out separately.

use arrow::array::RecordBatch;
use weir_dataflow::held::{Failure, HeldRows, Identity};
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::{Batch, Error, Result, RowKind};

use crate::input::indexes;

/// A failing row adds or retracts some copies of itself.
#[derive(Clone, Copy)]
pub struct Change {
    pub kind: RowKind,
    pub copies: u64,
    /// The row [waits for the match of a subquery](Identity::ProvisionalRow).
    pub is_provisional: bool,
}

impl Change {
    pub fn of(kind: RowKind) -> Self {
        Self {
            kind,
            copies: 1,
            is_provisional: false,
        }
    }
}

/// The rows on which one step of an operator has failed.
pub struct Failing<'a> {
    pub rows: &'a RecordBatch,
    /// Indexes of `rows` in ascending order, and their errors.
    pub errors: Vec<(usize, String)>,
    /// The rows violate a constraint of a sink.
    pub is_rejected: bool,
}

impl<'a> Failing<'a> {
    pub fn new(rows: &'a RecordBatch, failures: &[(usize, impl ToString)]) -> Self {
        let errors = failures.iter();
        Self {
            rows,
            errors: Vec::from_iter(errors.map(|(row, error)| (*row, error.to_string()))),
            is_rejected: false,
        }
    }

    fn failure(&self, row: usize, error: &str) -> Failure<'a> {
        Failure {
            rows: self.rows,
            row,
            error: error.to_owned(),
            is_rejected: self.is_rejected,
        }
    }

    fn error(&self, text: &str) -> Error {
        if self.is_rejected {
            Error::Data(text.to_owned())
        } else {
            Error::Expression(text.to_owned())
        }
    }

    /// Holds or cancels each failing row. The input's retractions must repeat their rows, so that they fail as those did.
    ///
    /// # Errors
    /// If a retraction fails although its row has not. That row may have been emitted, and would stay in the result.
    pub fn hold_by_row(&self, held: &HeldRows, change: impl Fn(usize) -> Change) -> Result<()> {
        if self.errors.is_empty() {
            return Ok(());
        }
        let encoded = KeyEncoder::whole(self.rows.schema_ref())?.encode_batch(self.rows)?;
        for (row, error) in &self.errors {
            let change = change(*row);
            let identity = if change.is_provisional {
                Identity::ProvisionalRow(encoded.get(*row))
            } else if held.takes_any_row() {
                Identity::Row(encoded.get(*row))
            } else {
                return Err(self.error(error));
            };
            if !change.kind.is_retraction() {
                held.hold(identity, change.copies, self.failure(*row, error));
            } else if !held.cancel(identity, change.copies) && !held.diverts() {
                return Err(self.error(error));
            }
        }
        Ok(())
    }

    /// Holds the failing rows of an input without `-U` rows. `batch` has `rows`, and each of them replaces the held row of its key.
    ///
    /// Returns the failing rows whose keys must be deleted downstream. The previous row of a failing update can otherwise stay, because
    /// either the key changes again, or the job fails.
    pub fn hold_by_key(&self, held: &HeldRows, key: &[u32], batch: &Batch) -> Result<Vec<usize>> {
        let mut deleted = Vec::new();
        if self.errors.is_empty() && held.is_empty() {
            return Ok(deleted);
        }
        let keys = KeyEncoder::new(self.rows.schema_ref(), &indexes(key))?;
        let mut errors = self.errors.iter().peekable();
        for (row, key) in keys.encode_batch(self.rows)?.iter().enumerate() {
            let error = errors.next_if(|(failing, _)| *failing == row);
            let kind = batch.kind(row);
            if kind == RowKind::UpdateBefore {
                continue;
            }
            held.cancel(Identity::Key(key), 1);
            let Some((_, error)) = error else {
                continue;
            };
            if kind != RowKind::Delete {
                held.hold(Identity::Key(key), 1, self.failure(row, error));
            }
            if kind == RowKind::Delete || held.diverts() {
                deleted.push(row);
            }
        }
        Ok(deleted)
    }
}

#[cfg(test)]
mod tests;
