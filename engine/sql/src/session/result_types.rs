//! Compares the column types of queries with those that Flink's planner has derived.

use sqlparser::ast;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::Session;
use crate::error::{Result, SqlError};
use crate::parse::types::parse_type_text;
use crate::plan::schema::query_schema;
use crate::rel::Column;
use crate::stack;
use crate::statement::{Insert, Statement};

impl Session {
    /// `expected` has the column types of each query in the statement, which is not executed.
    ///
    /// # Errors
    /// A mistake in a query, or a type that differs in more than its length or nullability.
    pub fn check_result_types(
        &mut self,
        statement: &Statement,
        expected: &[Vec<String>],
    ) -> Result<()> {
        stack::with_large(|| {
            let context = self.context();
            for (query, types) in queries(statement).into_iter().zip(expected) {
                let Some(query) = query else { continue };
                let mut budget = self.budget.clone();
                let columns = budget.apply(|| query_schema(&context, query))?;
                compare(&columns, types)?;
            }
            Ok(())
        })?
    }
}

/// `None` for a query that Flink rewrites to have the columns of its sink.
fn queries(statement: &Statement) -> Vec<Option<&ast::Query>> {
    fn of_insert(insert: &Insert) -> Option<&ast::Query> {
        (insert.columns.is_empty() && insert.partition.is_empty()).then_some(&*insert.query)
    }

    match statement {
        Statement::Query(query) => vec![Some(&**query)],
        Statement::CreateView(view) => vec![Some(&*view.query)],
        Statement::CreateTable(table) => vec![table.query.as_ref().map(|source| &*source.query)],
        Statement::Insert(insert) => vec![of_insert(insert)],
        Statement::StatementSet(inserts) => inserts.iter().map(of_insert).collect(),
        _ => Vec::new(),
    }
}

fn compare(columns: &[Column], expected: &[String]) -> Result<()> {
    if columns.len() != expected.len() {
        return Err(SqlError::new(format!(
            "a query has {} columns on Flink, but {} natively",
            expected.len(),
            columns.len()
        )));
    }
    for (column, flink) in columns.iter().zip(expected) {
        if !is_alike(&column.field, &parse_type_text(flink)?) {
            return Err(SqlError::new(format!(
                "column '{}' has the type {flink} on Flink, but {} natively",
                column.name, column.field
            )));
        }
    }
    Ok(())
}

fn is_alike(left: &LogicalField, right: &LogicalField) -> bool {
    use LogicalType::{Array, Binary, Char, Map, Multiset, Row, VarBinary, VarChar};
    match (&left.logical_type, &right.logical_type) {
        (Char(_) | VarChar(_), Char(_) | VarChar(_))
        | (Binary(_) | VarBinary(_), Binary(_) | VarBinary(_)) => true,
        (Array(left), Array(right)) | (Multiset(left), Multiset(right)) => is_alike(left, right),
        (Map(left_key, left), Map(right_key, right)) => {
            is_alike(left_key, right_key) && is_alike(left, right)
        }
        (Row(left), Row(right)) => {
            let mut pairs = left.iter().zip(right);
            left.len() == right.len()
                && pairs.all(|(left, right)| left.0 == right.0 && is_alike(&left.1, &right.1))
        }
        (left, right) => left == right,
    }
}
