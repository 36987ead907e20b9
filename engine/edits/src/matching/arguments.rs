//! Recognizes edited aggregate arguments. An accumulator is named after its call, so editing
//! `SUM(a)` to `SUM(a + 1)` renames it.

use std::collections::BTreeSet;

use weir_layout::Table;
use weir_layout::tables::{all_fields, schema_of};
use weir_proto::v1;

/// Returns `old` with the accumulator names of `new`, and both names of each edited call.
///
/// `None` unless both have the same functions in the same positions. Otherwise it is unclear
/// which call replaces which.
pub(super) fn renamed(
    old: &v1::OperatorDescription,
    new: &v1::OperatorDescription,
) -> Option<(v1::OperatorDescription, Vec<(String, String)>)> {
    let is_aggregation = matches!(old.kind.as_str(), "group-aggregate" | "window-aggregate");
    if !is_aggregation || old.tables.len() != new.tables.len() {
        return None;
    }
    let mut renamed = old.clone();
    let mut names: Vec<(String, String)> = Vec::new();
    for (table, wanted) in renamed.tables.iter_mut().zip(&new.tables) {
        let (from, to) = (Table::new(table).ok()?, Table::new(wanted).ok()?);
        let mut columns = all_fields(&from.schema);
        if columns.len() != to.schema.fields().len() {
            return None;
        }
        let keys: usize = from.key.iter().map(|piece| piece.columns).sum();
        for (column, wanted) in columns.iter_mut().zip(to.schema.fields().iter()).skip(keys) {
            names.push((column.name().clone(), wanted.name().clone()));
            *column = column.clone().with_name(wanted.name());
        }
        names.push((from.name, to.name));
        table.name.clone_from(&wanted.name);
        table.schema = schema_of(columns);
    }
    let (before, after): (BTreeSet<&String>, BTreeSet<&String>) =
        names.iter().map(|(was, is)| (was, is)).unzip();
    let mut changes = Vec::new();
    for (was, is) in names.iter().filter(|(was, is)| was != is) {
        let has_moved = after.contains(was) || before.contains(is);
        if has_moved || aggregate_function(was)? != aggregate_function(is)? {
            return None;
        }
        changes.push((was.clone(), is.clone()));
    }
    (!changes.is_empty()).then_some((renamed, changes))
}

/// The function in the name of an accumulator, and whether it has DISTINCT.
fn aggregate_function(call: &str) -> Option<(&str, bool)> {
    let (function, argument) = call.split_once('(')?;
    // The name and result type of a Python aggregate are the first field of its argument.
    let function = if function == "PYTHON" {
        argument.split_once("ROW('")?.1.split('\'').next()?
    } else {
        function
    };
    Some((function, argument.starts_with("DISTINCT ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_aggregates_differ_by_name_and_result_type() {
        let total = aggregate_function("PYTHON(ROW('total BIGINT', a))");
        assert_eq!(
            total,
            aggregate_function("PYTHON(ROW('total BIGINT', a + 1))")
        );
        assert_ne!(total, aggregate_function("PYTHON(ROW('total DOUBLE', a))"));
        assert_ne!(total, aggregate_function("PYTHON(ROW('mean BIGINT', a))"));
    }
}
