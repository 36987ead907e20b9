//! The columns of tables and queries, without planning a job.

use sqlparser::ast;

use crate::bind::query::Binder;
use crate::context::PlanContext;
use crate::error::Result;
use crate::rel::{Column, size};

/// The columns of a query; CREATE VIEW is checked by it.
pub(crate) fn query_schema(context: &PlanContext<'_>, query: &ast::Query) -> Result<Vec<Column>> {
    let rel = context.timestampadd.with_fallback(|| {
        let mut binder = Binder::new(context);
        binder.ignores_order = true;
        binder.query(query)
    })?;
    // Refuses a view that no query could use.
    size::spend_on_rewrites(&rel)?;
    Ok(rel.columns.clone())
}
