//! Tables that tell of updates by key, or that may repeat a change: what stands between their source and everything else.

use std::sync::Arc;

use weir_common::settings::CDC_EVENTS_DUPLICATE;
use weir_connectors_api::SourceDescription;

use crate::catalog::Table;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::table::{format, invalid_table};
use crate::rel::{KeyedChanges, Rel, RelOp, RelRef, keys};

/// How a table is normalized, if at all.
pub(super) fn changes_of(
    context: &PlanContext<'_>,
    table: &Table,
    description: &SourceDescription,
    is_in_jar: bool,
) -> Result<Option<KeyedChanges>> {
    if description.emits_upserts {
        return Ok(Some(KeyedChanges::Upserts));
    }
    let has_key = !table.primary_key.is_empty();
    match context.options.value(&CDC_EVENTS_DUPLICATE) {
        _ if !description.emits_updates => Ok(None),
        Some(true) if has_key => Ok(Some(KeyedChanges::ExpiringEvents)),
        Some(true) => Err(invalid_table(
            table,
            format!(
                "'{CDC_EVENTS_DUPLICATE}' = 'true' requires a PRIMARY KEY of tables that are read as changes"
            ),
        )),
        // A jar without a format reads a database's log itself, and delivers each change whole and once.
        None if has_key && (!is_in_jar || format(table).is_some()) => {
            Ok(Some(KeyedChanges::Events))
        }
        _ => Ok(None),
    }
}

/// The relation with a `changed` kind of normalization for its table.
pub(super) fn normalized_as(rel: &RelRef, changed: fn(KeyedChanges) -> KeyedChanges) -> RelRef {
    let mut result = Rel::clone(rel);
    match &mut result.op {
        RelOp::Calc(input, ..) => *input = normalized_as(input, changed),
        RelOp::ChangelogNormalize(_, _, changes) => *changes = changed(*changes),
        _ => return rel.clone(),
    }
    Arc::new(result)
}

/// Whole changes of a scan. Of a deletion the scan knows the key's columns only: all others can be NULL in it, and are not behind this.
pub(super) fn over(table: &Table, scan: Rel, changes: KeyedChanges) -> Result<RelRef> {
    let key = keys::primary_key(table, &scan.columns).filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| invalid_table(table, "an upsert source requires a PRIMARY KEY"))?;
    let columns = scan.columns.clone();
    let mut input = scan;
    for (place, column) in input.columns.iter_mut().enumerate() {
        column.field.nullable |= !key.contains(&place);
    }
    if let RelOp::Scan(scan) = &mut input.op {
        scan.is_by_key = true;
        for (column, _) in &mut scan.read {
            column.field.nullable |= !table.primary_key.contains(&column.name);
        }
    }
    let op = RelOp::ChangelogNormalize(Arc::new(input), key, changes);
    Ok(Rel::new(op, columns, None))
}
