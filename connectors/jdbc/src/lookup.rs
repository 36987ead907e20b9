//! Rows of a table by key: the keys of a batch in a few queries, on a small pool of connections.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use weir_dataflow::{Batch, LookupFuture, LookupRows, LookupTable, Result};

use super::changes::{Cell, Changes};
use super::database::{Cause, Database, Failure, Outcome};
use super::options::{Dialect, JdbcOptions};
use super::rows::Rows;
use super::table::Table;
use super::zone::{Shift, Shifts};

/// Of one subtask.
const CONNECTIONS: usize = 4;
/// Keys of one request.
const MAX_KEYS: usize = 8192;
/// Keys of a query to MySQL, which has a SELECT for each. Fewer are not worth a second connection to PostgreSQL either.
const QUERY_KEYS: usize = 64;

/// A table that is asked by some of its columns. Its futures need the runtime.
pub(super) struct Lookup(Arc<Asked>);

struct Asked {
    options: JdbcOptions,
    schema: SchemaRef,
    /// The columns of `schema` that are known.
    by: Vec<usize>,
    /// A connection is used or opened only with one of these.
    permits: Semaphore,
    idle: Mutex<Vec<(Database, Table)>>,
}

impl Lookup {
    /// `schema`: what is delivered; `by`: the columns of it whose values are known.
    pub(super) fn new(options: JdbcOptions, schema: SchemaRef, by: Vec<usize>) -> Self {
        Self(Arc::new(Asked {
            options,
            schema,
            by,
            permits: Semaphore::new(CONNECTIONS),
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
        match self.0.options.server.dialect {
            Dialect::PostgreSql => MAX_KEYS,
            Dialect::MySql => QUERY_KEYS,
        }
    }
}

impl Asked {
    /// Divides the keys among the connections.
    async fn find(&self, keys: RecordBatch) -> Result<LookupRows> {
        let mut texts = Changes::new(keys.num_columns());
        texts.append(&Batch::inserts(keys))?;
        let count = texts.len();
        let size = count.div_ceil(CONNECTIONS).max(QUERY_KEYS);
        let parts = (0..count).step_by(size);
        let queries = parts.map(|first| self.find_part(&texts, first..count.min(first + size)));
        // A query that is given up would lose its connection.
        let answers: Vec<LookupRows> =
            join_all(queries).await.into_iter().collect::<Result<_>>()?;
        let found = answers.iter().flat_map(|answer| &answer.keys);
        Ok(LookupRows {
            keys: found.copied().collect(),
            rows: concat_batches(&self.schema, answers.iter().map(|answer| &answer.rows))?,
        })
    }

    async fn find_part(&self, keys: &Changes, part: Range<usize>) -> Result<LookupRows> {
        let _permit = self.permits.acquire().await;
        let idle = self.idle.lock().pop();
        if let Some(connection) = idle {
            match self.query(connection, keys, part.clone()).await {
                // The server may have closed all that were idle, and still be up.
                Err(failure) if failure.cause == Cause::Passing => self.idle.lock().clear(),
                answer => return Ok(answer?),
            }
        }
        let connection = Database::open(&self.options, &self.schema, Vec::new()).await?;
        Ok(self.query(connection, keys, part).await?)
    }

    /// Returns the connection to the pool, unless that has failed or the query is given up.
    async fn query(
        &self,
        (mut database, table): (Database, Table),
        keys: &Changes,
        part: Range<usize>,
    ) -> Outcome<LookupRows> {
        let numbers: Vec<String> = part.clone().map(|key| key.to_string()).collect();
        let mut columns = vec![numbers.iter().map(|number| Some(number.as_str())).collect()];
        columns.extend(keys.fold(part.clone(), &[], &[]).0);
        let mut rows = Rows::new(&self.schema, &self.options)?;
        let mut found = Vec::new();
        let mut each = |cells: &[Cell<'_>]| -> Outcome<bool> {
            let number = cells.first().copied().flatten();
            let number = number.and_then(|number| number.parse::<usize>().ok());
            let lost = || Failure::broken("a lookup result row has no key".to_owned());
            let number = number
                .filter(|number| part.contains(number))
                .ok_or_else(lost)?;
            let is_equal = self.by.iter().enumerate().all(|(at, column)| {
                let both = keys.cell(number, at).zip(cells[1 + column]);
                both.is_some_and(|(key, value)| table.confirms(*column, key, value))
            });
            if is_equal {
                rows.append(&cells[1..])?;
                found.push(number as u32);
            }
            Ok(true)
        };
        let sql = |keys| table.find_by(&self.by, keys);
        let after_number = |shifts| [vec![Shift::default()], shifts].concat();
        let shifts = Shifts {
            parameters: after_number(table.shifts_of(&self.by)),
            results: after_number(table.shifts()),
        };
        let read = database.read(sql, &columns, &shifts, &mut each).await;
        let failure = read.as_ref().err();
        if failure.is_none_or(|failure| failure.cause == Cause::Rows) {
            self.idle.lock().push((database, table));
        }
        read?;
        Ok(LookupRows {
            keys: found,
            rows: rows.take()?,
        })
    }
}
