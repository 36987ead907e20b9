//! VALUES: rows that are written in the statement.
//!
//! They are a bounded source of row numbers, and behind it one CASE a column. So literals get their types by the rules of every other
//! expression, and any expression may stand in a row.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{CaseWhen, Expr, Ident, Query, SetExpr, TableAlias, Value, Values};

use super::query::{project, rename};
use super::scope::Scope;
use super::select_list::SelectExpr;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::RelRef;
use crate::rel::constant::{ROW, numbers};

/// Each row is a branch that every other row walks past.
const ROWS_MAX: usize = 1000;

/// VALUES (...), (...): columns EXPR$0, EXPR$1 ...
pub(super) fn values(context: &PlanContext<'_>, values: &Values) -> Result<RelRef> {
    let rows: Vec<&Vec<Expr>> = values.rows.iter().map(|row| &row.content).collect();
    let width = rows.first().map_or(0, |row| row.len());
    if rows.len() > ROWS_MAX {
        return Err(SqlError::new(format!(
            "VALUES has {} rows, but the limit is {ROWS_MAX}; read the rows from a file instead",
            rows.len()
        )));
    }
    if let Some(odd) = rows.iter().position(|row| row.len() != width) {
        return Err(SqlError::new(format!(
            "row {} of VALUES has {} columns, but the first row has {width}",
            odd + 1,
            rows[odd].len()
        )));
    }
    let input = numbers(rows.len());
    let scope = Scope::of_relation(None, &input.columns);
    let item = |column| SelectExpr::of(format!("EXPR${column}"), choice(&rows, column));
    let items = Vec::from_iter((0..width).map(item));
    project(context, input, &scope, &items, None).map_err(|mut error| {
        let rows = "the rows of VALUES have";
        error.message = error.message.replace("the results of CASE have", rows);
        error
    })
}

/// As Calcite has it, the only column of VALUES is named like the table.
pub(super) fn named_like(rel: RelRef, query: &Query, alias: Option<&TableAlias>) -> Result<RelRef> {
    match (query.body.as_ref(), alias) {
        (SetExpr::Values(_), Some(alias)) if alias.columns.is_empty() && rel.columns.len() == 1 => {
            rename(rel, std::slice::from_ref(&alias.name))
        }
        _ => Ok(rel),
    }
}

/// CASE `#row` WHEN 0 THEN ... ELSE the last row's END
fn choice(rows: &[&Vec<Expr>], column: usize) -> Expr {
    let cell = |row: usize| rows[row][column].clone();
    let last = rows.len().saturating_sub(1);
    if last == 0 {
        return cell(0);
    }
    let when = |row: usize| CaseWhen {
        condition: Expr::value(Value::Number(row.to_string(), false)),
        result: cell(row),
    };
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: Some(Box::new(Expr::Identifier(Ident::with_quote('`', ROW)))),
        conditions: (0..last).map(when).collect(),
        else_result: Some(Box::new(cell(last))),
    }
}
