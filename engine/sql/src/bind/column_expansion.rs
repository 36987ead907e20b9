//! 'table.column-expansion-strategy': the virtual metadata columns that `*` leaves out.

use sqlparser::ast::{ObjectName, TableFactor};
use weir_common::settings::COLUMN_EXPANSION;

use super::changelog_conversion::Conversion;
use super::query::Binder;
use super::scope::{Naming, Scope};
use super::signature;
use super::tvf::{TvfInput, window_tvf};
use crate::catalog::{ColumnKind, Relation};

impl Binder<'_> {
    /// Marks those columns in the scope of a table, or of a table function that passes on the columns of one.
    pub(super) fn exclude_from_wildcard(&self, factor: &TableFactor, scope: &mut Scope) {
        let Some(strategies) = self.context.options.value(&COLUMN_EXPANSION) else {
            return;
        };
        let Some((name, time_column)) = table_of(factor) else {
            return;
        };
        let (None, Ok(Relation::Table(table))) =
            (self.named_cte(&name), self.catalog.resolve(&name))
        else {
            return;
        };
        for column in &table.columns {
            let strategy = match column.kind {
                ColumnKind::Metadata {
                    is_virtual: true,
                    is_aliased: true,
                    ..
                } => "EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS",
                ColumnKind::Metadata {
                    is_virtual: true, ..
                } => "EXCLUDE_DEFAULT_VIRTUAL_METADATA_COLUMNS",
                _ => continue,
            };
            let mut entries = scope.columns.iter_mut();
            if strategies.contains(strategy)
                && time_column.as_ref() != Some(&column.name)
                && let Some(entry) = entries.find(|entry| entry.column.name == column.name)
            {
                entry.naming = Naming::Explicit;
            }
        }
    }
}

/// The table that a factor reads, and the time column if it is a window function. A list of column aliases makes all columns ordinary.
fn table_of(factor: &TableFactor) -> Option<(ObjectName, Option<String>)> {
    let (input, time_column, alias) = match factor {
        TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } => (TvfInput::Table(name.clone()), None, alias.as_ref()),
        _ => {
            let (.., alias) = signature::call(factor)?;
            match window_tvf(factor).and_then(Result::ok) {
                Some(window) => (window.input, Some(window.time_column.value), alias),
                None => (Conversion::of(factor)?.ok()?.input, None, alias),
            }
        }
    };
    match input {
        TvfInput::Table(name) if alias.is_none_or(|alias| alias.columns.is_empty()) => {
            Some((name, time_column))
        }
        _ => None,
    }
}
