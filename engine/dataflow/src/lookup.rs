//! What a connector implements so that rows of its table can be looked up by key: the right side of
//! `JOIN dim FOR SYSTEM_TIME AS OF o.proctime`.
//!
//! The connector only asks its system, in futures that run on its runtime. Retries, timeouts, the cache, NULL keys, repeated keys, the order of
//! the result and the number of requests under way are the caller's.

use std::future::Future;
use std::pin::Pin;

use arrow::array::RecordBatch;

use crate::error::Result;

/// Rows of a table that were found for keys.
#[derive(Debug, Clone)]
pub struct LookupRows {
    /// For each row of `rows` the number of the key row that it was found for, in any order. A key may have any number of rows, also none.
    pub keys: Vec<u32>,
    /// Rows of the table, with the columns that the table was opened for.
    pub rows: RecordBatch,
}

/// An answer to come.
pub type LookupFuture = Pin<Box<dyn Future<Output = Result<LookupRows>> + Send>>;

/// A table whose rows can be asked for by key.
pub trait LookupTable: Send + Sync {
    /// Asks for the rows whose key columns equal a row of `keys`: its columns are those that the table was opened to be asked by, in that order.
    /// There is at least one row and at most [`Self::max_keys`], no NULL, and no row twice. Several requests may be under way.
    ///
    /// An [`Error::External`](crate::Error::External) is worth another try. An [`Error::Data`](crate::Error::Data) is that of one of the keys,
    /// whose rows can become dead letters. Any other error ends the job's attempt. Dropping the future gives the request up.
    fn lookup(&self, keys: RecordBatch) -> LookupFuture;

    /// Work that must be done even if no key is asked for. It finds no rows.
    fn prepare(&self) -> Option<LookupFuture> {
        None
    }

    /// How many keys one request takes.
    fn max_keys(&self) -> usize {
        1
    }
}
