//! CREATE TABLE ... AS query: a table with the query's columns, and an INSERT of its rows.

use sqlparser::ast::Ident;

use super::schema::query_schema;
use crate::budget;
use crate::catalog::{Catalog, Relation, ddl};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::Column;
use crate::statement::{AsQuery, ColumnDefinition, ColumnKind, CreateTable, Insert, Replace};

/// A copy of the catalog that contains the table, and the INSERT that fills it.
pub(crate) fn plan(context: &PlanContext<'_>, create: &CreateTable) -> Result<(Catalog, Insert)> {
    let catalog = context.catalog;
    let Some(written) = &create.query else {
        return Err(SqlError::new("expected CREATE TABLE with AS and a query").at(&create.name));
    };
    let path = catalog.path(&create.name)?;
    if create.replace == Replace::MustBeThere && catalog.get_kept(&path).is_none() {
        let error = SqlError::new(format!(
            "cannot replace table '{path}' because it does not exist"
        ));
        return Err(error.hint("use CREATE OR REPLACE TABLE").at(&create.name));
    }
    let columns = query_schema(context, &written.query)?;
    let (create, insert) = taken_apart(create, written, columns)?;
    let table = ddl::resolve(&create, catalog)?;
    let taken = create.replace == Replace::No
        && ddl::is_taken(catalog, &path, false, &create.name, create.if_not_exists)?;
    let mut catalog = catalog.clone();
    if !taken {
        catalog.insert(&path.space, Relation::Table(Box::new(table)));
    }
    Ok((catalog, insert))
}

/// Declared columns come first, then those of the query that are not declared. A declared one of the same name gives the type.
fn taken_apart(
    create: &CreateTable,
    written: &AsQuery,
    columns: Vec<Column>,
) -> Result<(CreateTable, Insert)> {
    let names = columns.iter().map(|column| Ident::new(&column.name));
    let insert = Insert {
        partition: Vec::new(),
        target: create.name.clone(),
        overwrite: false,
        columns: names.collect(),
        options: Vec::new(),
        query: written.query.clone(),
        on_conflict: None,
    };
    let mut table = create.clone();
    table.query = None;
    for column in ordered(columns, &written.order)? {
        budget::charge_search(table.columns.len());
        budget::check()?;
        let mut declared = table.columns.iter();
        if !declared.any(|other| other.name.value == column.name) {
            table.columns.push(ColumnDefinition {
                name: Ident::new(&column.name),
                kind: ColumnKind::Physical(column.field),
                comment: None,
            });
        }
    }
    Ok((table, insert))
}

/// In the order of the list behind the table's name, if there is one.
fn ordered(columns: Vec<Column>, order: &[Ident]) -> Result<Vec<Column>> {
    if order.is_empty() {
        return Ok(columns);
    }
    let mut left = columns;
    let mut ordered = Vec::with_capacity(order.len());
    for name in order {
        let Some(at) = left.iter().position(|column| column.name == name.value) else {
            let known = left.iter().map(|column| column.name.as_str());
            return Err(SqlError::unknown("query column", name, known));
        };
        ordered.push(left.remove(at));
    }
    match left.first() {
        Some(missing) => Err(SqlError::new(format!(
            "query column '{}' is missing from the column list",
            missing.name
        ))
        .at_location(order[0].span.start)),
        None => Ok(ordered),
    }
}
