//! `WATERMARK FOR ts AS SOURCE_WATERMARK()` asks the connector for watermarks. No built-in
//! connector provides them, so as in Flink the table can be declared but not read as a stream.

use std::borrow::Cow;

use sqlparser::ast::{Expr, Ident};

use crate::catalog::{Table, Watermark};
use crate::error::{Result, SqlError};
use crate::parse::syntax::call_of;
use crate::rel::table::{connector, in_table};

/// The expression by which a watermark is type-checked.
pub(super) fn expression(watermark: &Watermark) -> Cow<'_, Expr> {
    match is_of_source(watermark) {
        true => Cow::Owned(Expr::Identifier(Ident::with_quote('`', &watermark.column))),
        false => Cow::Borrowed(&watermark.expr.tree),
    }
}

/// Fails if reading the table as a stream needs the connector's watermarks.
pub(super) fn refuse(table: &Table) -> Result<()> {
    let Some(watermark) = table.watermark.as_ref().filter(|it| is_of_source(it)) else {
        return Ok(());
    };
    let (connector, column) = (connector(table)?, &watermark.column);
    let error = SqlError::new(format!(
        "connector '{connector}' provides no watermarks for SOURCE_WATERMARK()"
    ));
    Err(in_table(table, error).hint(format!(
        "use an expression such as WATERMARK FOR {column} AS {column} - INTERVAL '5' SECOND"
    )))
}

fn is_of_source(watermark: &Watermark) -> bool {
    call_of(&watermark.expr.tree, "SOURCE_WATERMARK").is_some()
}
