//! Tables that tell of updates by key, or that may repeat a change: what stands between their source and everything else.

use std::sync::Arc;

use crate::catalog::Table;
use crate::error::{Result, SqlError};
use crate::rel::table::in_table;
use crate::rel::{KeyedChanges, Rel, RelOp, RelRef};

/// Whole changes of a scan. Of a deletion the scan knows the key's columns only: all others can be NULL in it, and are not behind this.
pub(super) fn over(table: &Table, scan: Rel) -> Result<RelRef> {
    let place = |name: &String| scan.columns.iter().position(|column| column.name == *name);
    let key: Option<Vec<usize>> = table.primary_key.iter().map(place).collect();
    let key = key.filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| {
        in_table(
            table,
            SqlError::new("an upsert source requires a PRIMARY KEY"),
        )
    })?;
    let columns = scan.columns.clone();
    let mut input = scan;
    for (place, column) in input.columns.iter_mut().enumerate() {
        column.field.nullable |= !key.contains(&place);
    }
    if let RelOp::Scan(scan) = &mut input.op {
        for (column, _) in &mut scan.read {
            column.field.nullable |= !table.primary_key.contains(&column.name);
        }
    }
    Ok(Arc::new(Rel {
        columns,
        window: None,
        updating: true,
        op: RelOp::ChangelogNormalize {
            input: Arc::new(input),
            key,
            changes: KeyedChanges::Upserts,
        },
    }))
}
