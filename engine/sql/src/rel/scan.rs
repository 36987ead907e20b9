//! The relation that reads a table.

use std::sync::Arc;

use datafusion_expr::Expr;

use super::Column;
use crate::catalog::Table;

/// Reads a table. Its relation's columns are `projection` over `read`.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    pub table: Arc<Table>,
    /// What the connector delivers; `.1` is a metadata column's key.
    pub read: Vec<(Column, Option<String>)>,
    pub projection: Vec<Expr>,
    /// Over the projection's output.
    pub filter: Option<Expr>,
    pub watermark: Option<ScanWatermark>,
    /// The connector ends by itself.
    pub bounded: bool,
    /// The table is not read: its rows are looked up by key.
    pub looked_up: bool,
    /// Its changes are applied by the primary key, so an old row may be absent or incomplete.
    pub is_by_key: bool,
    pub history: Option<Arc<History>>,
    /// Set if the connector runs in the JVM. It lists all columns, whatever `read` is.
    pub jar: Option<Arc<weir_proto::v1::Jar>>,
}

impl Scan {
    /// A bounded scan of all rows.
    pub fn new(table: Table, read: Vec<(Column, Option<String>)>, projection: Vec<Expr>) -> Self {
        Self {
            table: Arc::new(table),
            read,
            projection,
            filter: None,
            watermark: None,
            bounded: true,
            looked_up: false,
            is_by_key: false,
            history: None,
            jar: None,
        }
    }
}

/// The archive that a table is read from first.
#[derive(Debug)]
pub(crate) struct History {
    pub table: Table,
    /// As [`Scan::read`], but never pruned.
    pub columns: Vec<(Column, Option<String>)>,
    /// The column of 'scan.history.time', which the scan must read.
    pub time: Option<String>,
}

/// WATERMARK FOR: both over the scan's output columns.
#[derive(Debug, Clone)]
pub(crate) struct ScanWatermark {
    pub column: usize,
    pub expr: Expr,
}
