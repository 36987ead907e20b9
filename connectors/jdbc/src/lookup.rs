//! Rows of a table by key: the keys of a batch in one query.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use weir_dataflow::{Batch, LookupFuture, LookupRows, LookupTable, Result};

use super::changes::{Cell, Changes};
use super::database::{Database, Failure};
use super::options::JdbcOptions;
use super::rows::Rows;
use super::table::Table;
use super::zone::{Shift, Shifts};

/// Keys of one query.
const MAX_KEYS: usize = 64;
/// Connections that are kept for the next queries; while more queries are under way there are more.
const IDLE: usize = 8;

/// A table that is asked by some of its columns. Its futures need the runtime.
pub(super) struct Lookup(Arc<Asked>);

struct Asked {
    options: JdbcOptions,
    schema: SchemaRef,
    /// The columns of `schema` that are known.
    by: Vec<usize>,
    idle: Mutex<Vec<(Database, Table)>>,
}

impl Lookup {
    /// `schema`: what is delivered; `by`: the columns of it whose values are known.
    pub(super) fn new(options: JdbcOptions, schema: SchemaRef, by: Vec<usize>) -> Self {
        Self(Arc::new(Asked {
            options,
            schema,
            by,
            idle: Mutex::default(),
        }))
    }
}

impl LookupTable for Lookup {
    fn lookup(&self, keys: RecordBatch) -> LookupFuture {
        let asked = Arc::clone(&self.0);
        Box::pin(async move { asked.find(keys).await })
    }

    fn max_keys(&self) -> usize {
        MAX_KEYS
    }
}

impl Asked {
    async fn find(&self, keys: RecordBatch) -> Result<LookupRows> {
        let numbers: Vec<String> = (0..keys.num_rows()).map(|key| key.to_string()).collect();
        let mut texts = Changes::new(keys.num_columns());
        texts.append(&Batch::inserts(keys))?;
        let mut columns = vec![numbers.iter().map(|number| Some(number.as_str())).collect()];
        columns.extend(texts.fold(&[]).0);
        let (mut database, table) = self.connection().await?;
        let mut rows = Rows::new(&self.schema, &self.options.table, self.options.tolerance)?;
        let mut found = Vec::new();
        let mut each = |cells: &[Cell<'_>]| {
            let number = cells.first().copied().flatten();
            let number = number.and_then(|number| number.parse().ok());
            let lost = || Failure::broken("a lookup result row has no key".to_owned());
            found.push(number.ok_or_else(lost)?);
            rows.append(&cells[1..])?;
            Ok(true)
        };
        let sql = |keys| table.find_by(&self.by, keys);
        let after_number = |shifts| [vec![Shift::default()], shifts].concat();
        let shifts = Shifts {
            parameters: after_number(table.shifts_of(&self.by)),
            results: after_number(table.shifts()),
        };
        // A connection on which this failed, or was given up, is not used again.
        database.read(sql, &columns, &shifts, &mut each).await?;
        let mut idle = self.idle.lock();
        if idle.len() < IDLE {
            idle.push((database, table));
        }
        Ok(LookupRows {
            keys: found,
            rows: rows.take()?,
        })
    }

    async fn connection(&self) -> Result<(Database, Table)> {
        let idle = self.idle.lock().pop();
        if let Some(open) = idle {
            return Ok(open);
        }
        Database::open(&self.options, &self.schema, Vec::new()).await
    }
}
