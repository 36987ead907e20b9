//! Fields of ROW columns that nobody needs are not read: a scan delivers `bid.price` instead of `bid`, and reads a `bid` that has only that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use weir_dataflow::types::LogicalType;
use weir_expr::tree;

use crate::error::Result;
use crate::rel::expr::{FIELD_ACCESS, column, type_of};
use crate::rel::inputs::{as_input_ref, input_ref, replace_inputs};
use crate::rel::walk::{self, Rewritten};
use crate::rel::{Column, Rel, RelOp, RelRef, Scan, expr_schema, text};

/// Where a projection stands on a scan, fields that it takes from ROW columns become columns of the scan.
pub(super) fn flatten(rel: &RelRef) -> Result<RelRef> {
    walk::try_bottom_up(rel, flatten_calc)
}

fn flatten_calc(rel: RelRef) -> Result<RelRef> {
    let RelOp::Calc(input, filter, projection) = &rel.op else {
        return Ok(rel);
    };
    let (RelOp::Scan(scan), filter) = (&input.op, filter.as_ref()) else {
        return Ok(rel);
    };
    let watermark = scan.watermark.as_ref();
    let readers = projection
        .iter()
        .chain(filter)
        .chain(&scan.filter)
        .chain(watermark.map(|watermark| &watermark.expr));
    let mut fields = FieldUses::default();
    readers.for_each(|expr| fields.collect(expr));
    if let Some(watermark) = watermark {
        fields.whole.insert(watermark.column);
    }
    let schema = expr_schema(&input.columns)?;
    let mut places = BTreeMap::new();
    let mut columns = input.columns.clone();
    let mut scan = scan.clone();
    for (base, path) in fields.paths.into_values() {
        if fields.whole.contains(&base) {
            continue;
        }
        let source = scan.projection[base].clone();
        let name = text::expr(&path, &input.columns);
        columns.push(column(&name, type_of(&path, &schema)?));
        scan.projection
            .push(replace_inputs(&path, |_| source.clone()));
        places.insert(path.to_string(), columns.len() - 1);
    }
    if places.is_empty() {
        return Ok(rel.clone());
    }
    let replaced = |expr: &Expr| replace_paths(expr, &places);
    scan.filter = scan.filter.as_ref().map(replaced);
    if let Some(watermark) = &mut scan.watermark {
        watermark.expr = replaced(&watermark.expr);
    }
    let scan = Arc::new(Rel {
        op: RelOp::Scan(scan),
        columns,
        window: input.window,
        updating: input.updating,
    });
    let (filter, projection) = (filter.map(replaced), projection.iter().map(replaced));
    Ok(Rel::calc(
        scan,
        filter,
        projection.collect(),
        rel.columns.clone(),
    ))
}

/// How columns are read: whole, or by their fields.
#[derive(Default)]
struct FieldUses {
    whole: BTreeSet<usize>,
    /// By text, for a fixed order: column and the outermost access.
    paths: BTreeMap<String, (usize, Expr)>,
}

impl FieldUses {
    fn collect(&mut self, expr: &Expr) {
        for node in tree::nodes_within(expr, |node| field_path(node).is_none()) {
            if let Some(index) = as_input_ref(node) {
                self.whole.insert(index);
            } else if let Some((index, _)) = field_path(node) {
                self.paths.insert(node.to_string(), (index, node.clone()));
            }
        }
    }
}

/// `#3.a.b`: the column and its first field.
fn field_path(expr: &Expr) -> Option<(usize, &str)> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let (FIELD_ACCESS, [value, Expr::Literal(ScalarValue::Utf8(Some(name)), _)]) =
        (call.func.name(), call.args.as_slice())
    else {
        return None;
    };
    match as_input_ref(value) {
        Some(index) => Some((index, name)),
        None => field_path(value),
    }
}

fn replace_paths(expr: &Expr, places: &BTreeMap<String, usize>) -> Expr {
    tree::replace(expr.clone(), |node| {
        let place = field_path(node).and_then(|_| places.get(&node.to_string()))?;
        Some(input_ref(*place))
    })
}

/// Scans read only those fields of ROW columns that they use.
pub(crate) fn narrow(rels: &mut [RelRef]) {
    let mut narrowed = Rewritten::default();
    for rel in rels {
        *rel = narrowed.bottom_up(rel, narrow_scan);
    }
}

fn narrow_scan(rel: RelRef) -> RelRef {
    // Only whole columns come from a jar. A history compares whole rows to find repeated ones.
    let RelOp::Scan(
        scan @ Scan {
            jar: None,
            history: None,
            ..
        },
    ) = &rel.op
    else {
        return rel;
    };
    let mut uses = FieldUses::default();
    scan.projection.iter().for_each(|expr| uses.collect(expr));
    let mut used: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
    for (base, field) in uses.paths.values().filter_map(|(_, path)| field_path(path)) {
        used.entry(base).or_default().insert(field);
    }
    let mut scan = scan.clone();
    for (index, (read, _)) in scan.read.iter_mut().enumerate() {
        if let Some(used) = used.get(&index).filter(|_| !uses.whole.contains(&index)) {
            keep_fields(read, used);
        }
    }
    rel.with_op(RelOp::Scan(scan))
}

fn keep_fields(column: &mut Column, used: &BTreeSet<&str>) {
    if let LogicalType::Row(fields) = &mut column.field.logical_type {
        fields.retain(|(name, _)| used.contains(name.as_str()));
    }
}
