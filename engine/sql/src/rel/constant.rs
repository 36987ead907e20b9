//! Relations whose rows are known without reading a table.

use std::collections::BTreeMap;

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::expr::{column, conjuncts};
use super::inputs::input_ref;
use super::{Rel, RelOp, RelRef, Scan};
use crate::catalog::{Column, ColumnKind, Table};

/// No identifier that anybody writes.
pub(crate) const ROW: &str = "#row";

/// Whether a constant condition rules out every row.
pub(crate) fn is_empty(mut rel: &Rel) -> bool {
    while let RelOp::Calc(input, filter, _) = &rel.op {
        let mut conditions = filter.iter().flat_map(conjuncts);
        if conditions.any(|condition| is_never_true(&condition)) {
            return true;
        }
        rel = input;
    }
    false
}

fn is_never_true(condition: &Expr) -> bool {
    matches!(
        condition,
        Expr::Literal(ScalarValue::Boolean(Some(false) | None), _)
    )
}

/// A relation of one row, for a SELECT that reads nothing. Nothing of it can be named.
pub(crate) fn one_row() -> RelRef {
    numbers(1)
}

/// If the source stands for VALUES and not for a table: how many row numbers, from 0, it delivers.
pub fn values_row_count(source: &weir_proto::v1::Source) -> Option<i32> {
    source.options.get("fields.#row.kind")?;
    source.options.get("number-of-rows")?.parse().ok()
}

/// 0, 1 ... up to `count` - 1.
pub(crate) fn numbers(count: usize) -> RelRef {
    let field = LogicalField::not_null(LogicalType::Int);
    let options = [
        ("connector", "datagen".to_owned()),
        ("number-of-rows", count.to_string()),
        ("fields.#row.kind", "sequence".to_owned()),
        ("fields.#row.start", "0".to_owned()),
        ("fields.#row.end", count.saturating_sub(1).to_string()),
    ];
    let table = Table {
        name: "VALUES".to_owned(),
        temporary: true,
        columns: vec![Column {
            name: ROW.to_owned(),
            kind: ColumnKind::Physical(field.clone()),
            comment: None,
        }],
        options: BTreeMap::from(options.map(|(key, value)| (key.to_owned(), value))),
        ..Table::default()
    };
    let number = column(ROW, field);
    let scan = Scan::new(table, vec![(number.clone(), None)], vec![input_ref(0)]);
    Rel::new(RelOp::Scan(scan), vec![number], None)
}
