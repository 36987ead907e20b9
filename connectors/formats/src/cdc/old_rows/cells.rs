//! Reduces rows to a hash of each value.

use ahash::RandomState;
use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};

pub(super) const HASHER: RandomState = RandomState::with_seeds(1, 2, 3, 4);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Cell(u32);

pub(super) type Row = Box<[Cell]>;

impl Cell {
    const NULL: Self = Self(0);
    const ZERO: Self = Self(1);

    fn of(text: &str) -> Self {
        if is_zero(text) {
            return Self::ZERO;
        }
        Self((HASHER.hash_one(text) as u32).max(2))
    }

    /// Whether it could stand for a value that the database has not sent.
    pub(super) fn is_blank(self) -> bool {
        self == Self::NULL || self == Self::ZERO
    }
}

/// What Debezium writes for a missing value of a NOT NULL column, in any type that can read it. `AA==` is its decimal zero.
fn is_zero(text: &str) -> bool {
    let rest = text.strip_prefix("1970-01-01").unwrap_or(text);
    matches!(text, "false" | "[]" | "{}" | "AA==")
        || rest.bytes().all(|byte| b"0.:-TZ".contains(&byte))
}

/// The rows with the columns `names`.
pub(super) fn of_rows(batch: &RecordBatch, names: &[String]) -> Result<Vec<Row>, ArrowError> {
    let blank = Row::from(vec![Cell::NULL; names.len()]);
    let mut rows = vec![blank; batch.num_rows()];
    let (options, mut text) = (FormatOptions::new(), String::new());
    for (place, name) in names.iter().enumerate() {
        let column = batch.column(batch.schema_ref().index_of(name)?);
        let formatter = ArrayFormatter::try_new(column, &options)?;
        for (index, row) in rows.iter_mut().enumerate() {
            if column.is_valid(index) {
                text.clear();
                formatter.value(index).write(&mut text)?;
                row[place] = Cell::of(&text);
            }
        }
    }
    Ok(rows)
}
