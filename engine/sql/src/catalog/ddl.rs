//! CREATE TABLE, resolved and checked as far as that needs no types of expressions.

use std::collections::BTreeSet;

use sqlparser::ast::{Ident, ObjectName};
use weir_dataflow::types::LogicalType;

use super::{Catalog, Column, ColumnKind, Path, Relation, Table, Watermark, iceberg};
use crate::budget;
use crate::error::{Result, SqlError};
use crate::statement::{
    ColumnDefinition, CreateTable, Distribution, LikeClause, LikeFeature, LikeStrategy,
    WatermarkDefinition, relation_name,
};

/// The table that a CREATE TABLE makes.
///
/// # Errors
/// Columns that are there twice or not at all. The connector and its options are checked when the table is used.
pub(crate) fn resolve(create: &CreateTable, catalog: &Catalog) -> Result<Table> {
    let mut table = Table {
        name: relation_name(&create.name)?.value.clone(),
        temporary: create.temporary,
        key_name: create.key_name.clone(),
        comment: create.comment.clone(),
        ..Table::default()
    };
    if let Some(like) = &create.like {
        copy(&mut table, like, create, catalog)?;
    }
    let mut names: BTreeSet<String> = table.columns.iter().map(|c| c.name.clone()).collect();
    for definition in &create.columns {
        if !names.insert(definition.name.value.clone()) {
            let error = SqlError::new(format!("duplicate column name '{}'", definition.name.value));
            return Err(error.at_location(definition.name.span.start));
        }
        table.columns.push(column(definition));
    }
    if table.columns.is_empty() {
        let error = SqlError::new(format!("the table '{}' has no columns", table.name));
        return Err(error.at(&create.name));
    }
    if let Some(declared) = &create.watermark {
        watermark(&mut table, declared)?;
    }
    primary_key(&mut table, &create.primary_key)?;
    if let Some(declared) = &create.distribution {
        distribution(&mut table, declared)?;
    }
    partitions(&mut table, &create.partitioned_by)?;
    table.options.extend(create.options.iter().cloned());
    let path = catalog.path(&create.name)?;
    if !create.temporary && catalog.is_iceberg(&path.space.catalog) {
        iceberg::declare(&mut table, &path).map_err(|error| error.at(&create.name))?;
    }
    Ok(table)
}

/// Whether a name is in use and may be (IF NOT EXISTS); if it may not, an error. A temporary table may hide one that is not.
pub(crate) fn is_taken(
    catalog: &Catalog,
    path: &Path,
    temporary: bool,
    name: &ObjectName,
    if_not_exists: bool,
) -> Result<bool> {
    let existing = match temporary {
        true => catalog.get_temporary(path).map(Relation::kind),
        false if catalog.is_foreign(&path.full_name()) => None,
        // The definition is then compared with the shared one.
        false if if_not_exists && catalog.can_change(&path.full_name()) => None,
        false => catalog.kept_kind(path),
    };
    match existing {
        None => Ok(false),
        Some(_) if if_not_exists => Ok(true),
        Some(kind) => Err(SqlError::new(format!("{kind} '{}' already exists", path.name)).at(name)),
    }
}

/// A column as declared.
pub(super) fn column(definition: &ColumnDefinition) -> Column {
    Column {
        name: definition.name.value.clone(),
        kind: definition.kind.clone(),
        comment: definition.comment.clone(),
    }
}

/// The table's watermark.
pub(super) fn watermark(table: &mut Table, declared: &WatermarkDefinition) -> Result<()> {
    check_known(table, &declared.column)?;
    check_rowtime(table, &declared.column)?;
    table.watermark = Some(Watermark {
        column: declared.column.value.clone(),
        expr: declared.expr.clone(),
    });
    Ok(())
}

/// The table has a column of this name.
pub(super) fn check_known(table: &Table, name: &Ident) -> Result<()> {
    budget::charge_search(table.columns.len());
    budget::check()?;
    if table.columns.iter().any(|column| column.name == name.value) {
        return Ok(());
    }
    let known = table.columns.iter().map(|column| column.name.as_str());
    Err(SqlError::unknown("column", name, known))
}

/// The type of a watermark's column, if it is declared with one; a computed column's is found by the planner.
fn check_rowtime(table: &Table, name: &Ident) -> Result<()> {
    let column = table.columns.iter().find(|own| own.name == name.value);
    let Some(ColumnKind::Physical(field) | ColumnKind::Metadata { field, .. }) =
        column.map(|column| &column.kind)
    else {
        return Ok(());
    };
    if matches!(
        field.logical_type,
        LogicalType::Timestamp(0..=3) | LogicalType::TimestampLtz(0..=3)
    ) {
        return Ok(());
    }
    Err(SqlError::new(format!(
        "watermark column '{}' has type {}, but must be TIMESTAMP(p) or TIMESTAMP_LTZ(p) with p \
         from 0 to 3",
        name.value, field.logical_type
    ))
    .at_name(name))
}

/// No name comes twice.
pub(super) fn check_twice(names: &[Ident], place: &str) -> Result<()> {
    let mut seen = BTreeSet::new();
    let Some(name) = names.iter().find(|name| !seen.insert(&name.value)) else {
        return Ok(());
    };
    Err(SqlError::new(format!("duplicate column '{}' in {place}", name.value)).at_name(name))
}

/// The columns of a primary key are NOT NULL, declared or not.
pub(super) fn primary_key(table: &mut Table, names: &[Ident]) -> Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    check_twice(names, "the PRIMARY KEY")?;
    for name in names {
        check_known(table, name)?;
        let column = table.columns.iter_mut().find(|own| own.name == name.value);
        match column.map(|column| &mut column.kind) {
            Some(ColumnKind::Physical(field)) => field.nullable = false,
            _ => return Err(not_physical("PRIMARY KEY", name)),
        }
    }
    table.primary_key = names.iter().map(|name| name.value.clone()).collect();
    Ok(())
}

/// The columns of a bucket key must be physical.
pub(super) fn distribution(table: &mut Table, declared: &Distribution) -> Result<()> {
    check_twice(&declared.columns, "DISTRIBUTED BY")?;
    for name in &declared.columns {
        check_known(table, name)?;
        let is_physical = |column: &Column| {
            column.name == name.value && matches!(column.kind, ColumnKind::Physical(_))
        };
        if !table.columns.iter().any(is_physical) {
            return Err(not_physical("DISTRIBUTED BY", name));
        }
    }
    table.distribution = Some(declared.clone());
    Ok(())
}

fn not_physical(clause: &str, name: &Ident) -> SqlError {
    let message = format!("{clause} column '{}' must be a physical column", name.value);
    SqlError::new(message).at_name(name)
}

fn partitions(table: &mut Table, names: &[Ident]) -> Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    check_twice(names, "PARTITIONED BY")?;
    names.iter().try_for_each(|name| check_known(table, name))?;
    table.partitioned_by = names.iter().map(|name| name.value.clone()).collect();
    Ok(())
}

/// What LIKE takes from its source, by Flink's rules: all of it unless excluded; the new table's options win.
fn copy(
    table: &mut Table,
    like: &LikeClause,
    create: &CreateTable,
    catalog: &Catalog,
) -> Result<()> {
    let source = match catalog.resolve(&like.source)? {
        Relation::Table(source) => source,
        Relation::View(view) => {
            let error = SqlError::new(format!("LIKE takes a table, and '{}' is a view", view.name));
            return Err(error.at(&like.source));
        }
    };
    let strategy = |feature| strategy(like, feature);
    for column in &source.columns {
        let feature = match &column.kind {
            ColumnKind::Physical(_) => None,
            ColumnKind::Computed(_) => Some(LikeFeature::Generated),
            ColumnKind::Metadata { .. } => Some(LikeFeature::Metadata),
        };
        let rule = feature.map_or(LikeStrategy::Including, strategy);
        budget::charge_search(create.columns.len());
        budget::spend(1)?;
        let mut declared = create.columns.iter();
        let redefined = declared.any(|new| new.name.value == column.name);
        if rule == LikeStrategy::Excluding || (rule == LikeStrategy::Overwriting && redefined) {
            continue;
        }
        table.columns.push(column.clone());
    }
    let watermarks = strategy(LikeFeature::Watermarks);
    if let Some(watermark) = &source.watermark
        && watermarks != LikeStrategy::Excluding
    {
        if create.watermark.is_none() {
            table.watermark = Some(watermark.clone());
        } else if watermarks == LikeStrategy::Including {
            return Err(both(create, "a watermark", "WATERMARKS"));
        }
    }
    if strategy(LikeFeature::Constraints) != LikeStrategy::Excluding
        && !source.primary_key.is_empty()
    {
        if !create.primary_key.is_empty() {
            return Err(both(create, "a PRIMARY KEY", "CONSTRAINTS"));
        }
        table.primary_key = source.primary_key.clone();
        table.key_name = source.key_name.clone();
    }
    if strategy(LikeFeature::Partitions) != LikeStrategy::Excluding
        && !source.partitioned_by.is_empty()
    {
        if !create.partitioned_by.is_empty() {
            return Err(both(create, "PARTITIONED BY", "PARTITIONS"));
        }
        table.partitioned_by = source.partitioned_by.clone();
    }
    if strategy(LikeFeature::Distribution) != LikeStrategy::Excluding
        && source.distribution.is_some()
    {
        if create.distribution.is_some() {
            return Err(both(create, "a distribution", "DISTRIBUTION"));
        }
        table.distribution.clone_from(&source.distribution);
    }
    let options = strategy(LikeFeature::Options);
    if options == LikeStrategy::Excluding {
        return Ok(());
    }
    let is_given_again = |(key, _): &&(String, _)| source.options.contains_key(key);
    if options == LikeStrategy::Including
        && let Some((key, _)) = create.options.iter().find(is_given_again)
    {
        return Err(both(create, &format!("the option '{key}'"), "OPTIONS"));
    }
    table.options = source.options.clone();
    Ok(())
}

/// A feature's own rule, else the one for ALL, else INCLUDING (OVERWRITING for options). As in Flink, ALL leaves out the distribution.
fn strategy(like: &LikeClause, feature: LikeFeature) -> LikeStrategy {
    let rule = |feature| like.rules.get(&feature).copied();
    let default = if feature == LikeFeature::Options {
        LikeStrategy::Overwriting
    } else {
        LikeStrategy::Including
    };
    rule(feature)
        .or_else(|| rule(LikeFeature::All).filter(|_| feature != LikeFeature::Distribution))
        .unwrap_or(default)
}

fn both(create: &CreateTable, what: &str, feature: &str) -> SqlError {
    SqlError::new(format!(
        "both the new table and the LIKE source table define {what}"
    ))
    .hint(format!("use LIKE t (EXCLUDING {feature})"))
    .at(&create.name)
}
