//! The order of a result with ORDER BY and LIMIT. Its job emits updates to the first rows as they arrive, so a client has to sort them.

use arrow::compute::SortOptions;
use sqlparser::ast::{Query, SetExpr};

use crate::rel::{RelOp, RelRef};

/// How a client sorts the rows that remain of a changelog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResultOrder {
    /// Columns of the result. Empty if the order of arrival is the result's.
    pub keys: Vec<(usize, SortOptions)>,
    /// The last columns are sort keys that the query does not select.
    pub hidden_columns: usize,
}

/// If `wanted`, the relation of `query` with all its sort keys as columns, and their order.
pub(super) fn expose(rel: RelRef, query: &Query, wanted: bool) -> (RelRef, ResultOrder) {
    let sorted = match &rel.op {
        // ORDER BY adds this projection only to remove sort keys.
        RelOp::Calc(input, ..) => input,
        _ => &rel,
    };
    let RelOp::Rank(rank) = &sorted.op else {
        return (rel, ResultOrder::default());
    };
    if !wanted || !has_order(query) {
        return (rel, ResultOrder::default());
    }
    let keys = rank.order.iter().map(|key| {
        let options = SortOptions::new(key.descending, key.nulls_first);
        (key.column, options)
    });
    let order = ResultOrder {
        keys: keys.collect(),
        hidden_columns: sorted.columns.len().saturating_sub(rel.columns.len()),
    };
    (sorted.clone(), order)
}

fn has_order(query: &Query) -> bool {
    query.order_by.is_some() || matches!(&*query.body, SetExpr::Query(inner) if has_order(inner))
}
