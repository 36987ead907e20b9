//! Sub-expressions that occur more than once in a projection, to be computed once a batch.
//!
//! Invariant: only what is computed for every row anyway is taken out. A branch of CASE and the right side of AND and OR may be there to
//! keep an error away (`CASE WHEN x <> 0 THEN 1 / x END`), so an occurrence there counts only for functions that can't fail.
//!
//! Fields of ROW columns are taken out wherever rows may be skipped, so that skipping rows copies the field instead of the whole ROW.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{Field, FieldRef, Schema};
use datafusion_expr::Operator;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::{BinaryExpr, Column, Literal};
use itertools::Itertools;

use crate::column::batch_of;
use crate::error::Result;
use crate::{eval, exec};

type Expr = Arc<dyn PhysicalExpr>;

/// The parts, smaller ones first; a later one may read the columns of earlier ones. Their columns stand behind the first `width` of the input.
#[derive(Debug, Default)]
pub(crate) struct CommonParts {
    /// Each with the number of leading columns that it needs.
    parts: Vec<(Expr, usize)>,
    width: usize,
}

impl CommonParts {
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.parts.len()
    }

    /// The batch with the parts' columns, or `None` if there are no parts.
    pub(crate) fn extend(&self, batch: &RecordBatch) -> Result<Option<RecordBatch>> {
        if self.parts.is_empty() {
            return Ok(None);
        }
        let width = self.width.min(batch.num_columns());
        let mut fields = batch.schema_ref().fields()[..width].to_vec();
        let mut columns = batch.columns()[..width].to_vec();
        let (mut input, mut available) = (batch.clone(), width);
        for (part, needed) in &self.parts {
            if *needed > available {
                input = assemble(&fields, &columns, batch.num_rows())?;
                available = columns.len();
            }
            let column = eval::evaluate(part.as_ref(), &input)?;
            fields.push(Arc::new(Field::new("", column.data_type().clone(), true)));
            columns.push(column);
        }
        assemble(&fields, &columns, batch.num_rows()).map(Some)
    }
}

fn assemble(fields: &[FieldRef], columns: &[ArrayRef], rows: usize) -> Result<RecordBatch> {
    let schema = Arc::new(Schema::new(fields.to_vec()));
    Ok(batch_of(schema, columns.to_vec(), rows)?)
}

/// Splits `exprs` into common parts and expressions that read the parts as columns behind the input's.
pub(crate) fn extract(exprs: Vec<Expr>) -> Result<(Vec<Expr>, CommonParts)> {
    let mut seen: HashMap<Expr, Seen> = HashMap::new();
    let mut width = 0;
    for expr in &exprs {
        count(expr, true, &mut seen);
        width = width.max(columns_read(expr));
    }
    take_out(exprs, width, Seen::is_repeated, seen)
}

/// The same for a condition and what is computed of the rows that fulfil it: the parts that the condition shares, to be computed in front of it.
/// The condition comes first in the result.
pub(crate) fn extract_shared(filter: Expr, exprs: Vec<Expr>) -> Result<(Vec<Expr>, CommonParts)> {
    let mut seen: HashMap<Expr, Seen> = HashMap::new();
    count(&filter, true, &mut seen);
    // A later conjunct may exclude the rows on which the first one fails.
    if exec::is_conjunction(&filter) {
        for (part, seen) in &mut seen {
            seen.always &= !exec::can_fail(part);
        }
    }
    let mut width = columns_read(&filter);
    for expr in &exprs {
        find_again(expr, &mut seen);
        width = width.max(columns_read(expr));
    }
    let all = std::iter::once(filter).chain(exprs).collect();
    take_out(all, width, |seen| seen.above || seen.is_repeated(), seen)
}

/// Marks what the condition has, wherever it stands in `expr`: there it costs nothing more.
fn find_again(expr: &Expr, seen: &mut HashMap<Expr, Seen>) {
    if exec::is_field(expr) {
        count(expr, false, seen);
    }
    if let Some(known) = seen.get_mut(expr)
        && (known.always || can_not_fail(expr))
    {
        known.above = true;
        return;
    }
    for child in expr.children() {
        find_again(child, seen);
    }
}

fn take_out(
    exprs: Vec<Expr>,
    width: usize,
    is_wanted: impl Fn(&Seen) -> bool,
    seen: HashMap<Expr, Seen>,
) -> Result<(Vec<Expr>, CommonParts)> {
    let mut found: Vec<(Expr, usize)> = seen
        .into_iter()
        .filter(|(_, seen)| is_wanted(seen))
        .map(|(expr, seen)| (expr, seen.size))
        .collect();
    if found.is_empty() {
        return Ok((exprs, CommonParts::default()));
    }
    found.sort_by_key(|(expr, size)| (*size, expr.to_string()));
    let mut places = HashMap::new();
    let mut parts = Vec::with_capacity(found.len());
    for (part, _) in found {
        let rewritten = replace_children(part.clone(), &places)?;
        places.insert(part, width + parts.len());
        let needed = columns_read(&rewritten);
        parts.push((rewritten, needed));
    }
    let exprs = exprs.into_iter().map(|expr| replace(expr, &places));
    let exprs = exprs.try_collect()?;
    Ok((exprs, CommonParts { parts, width }))
}

#[derive(Default)]
struct Seen {
    times: usize,
    /// One of the occurrences is computed for every row.
    always: bool,
    /// It is in the condition and in what is computed behind it.
    above: bool,
    /// It is a field that is read for only some rows.
    is_guarded_field: bool,
    size: usize,
}

impl Seen {
    fn is_repeated(&self) -> bool {
        (self.always && self.times > 1) || self.is_guarded_field
    }
}

/// Counts the occurrences below `expr`; returns the number of nodes, or `None` if the expression may differ from call to call.
fn count(expr: &Expr, always: bool, seen: &mut HashMap<Expr, Seen>) -> Option<usize> {
    if is_leaf(expr) {
        return Some(1);
    }
    let mut size = Some(1);
    let evaluated = always_evaluated(expr);
    for (index, child) in expr.children().into_iter().enumerate() {
        let child_size = count(child, always && index < evaluated, seen);
        size = size.zip(child_size).map(|(a, b)| a + b);
    }
    let size = size.filter(|_| !expr.is_volatile_node())?;
    // A column of its type could not hold what its consumers can take.
    if crate::can_exceed(expr) || exec::long::can_be_long(expr) {
        return Some(size);
    }
    let entry = seen.entry(Arc::clone(expr)).or_default();
    entry.size = size;
    entry.times += 1;
    entry.always |= always;
    entry.is_guarded_field |= !always && exec::is_field(expr);
    Some(size)
}

/// Functions that have a value, or NULL, for all values of their arguments.
const TOTAL: [&str; 15] = [
    "LOWER",
    "UPPER",
    "BTRIM",
    "CHAR_LENGTH",
    "SUBSTRING",
    "SPLIT_INDEX",
    "REPLACE",
    "__field",
    "HOUR",
    "MINUTE",
    "SECOND",
    "YEAR",
    "MONTH",
    "DAYOFMONTH",
    "MD5",
];

fn can_not_fail(expr: &Expr) -> bool {
    match exec::function_name(expr) {
        Some(name) => TOTAL.contains(&name) && expr.children().into_iter().all(can_not_fail),
        None => is_leaf(expr),
    }
}

fn is_leaf(expr: &Expr) -> bool {
    expr.downcast_ref::<Column>().is_some() || expr.downcast_ref::<Literal>().is_some()
}

/// How many of the first children are evaluated for each row.
fn always_evaluated(expr: &Expr) -> usize {
    if exec::case::definition(expr).is_some() {
        return 1;
    }
    if let Some(binary) = expr.downcast_ref::<BinaryExpr>() {
        return match binary.op() {
            Operator::And | Operator::Or => 1,
            _ => 2,
        };
    }
    exec::unconditional_operands(expr).unwrap_or(usize::MAX)
}

/// The same expressions over only the columns that they read, and which these are.
pub(crate) fn narrow(exprs: Vec<Expr>) -> Result<(Vec<Expr>, Vec<usize>)> {
    let mut columns = Vec::new();
    exprs.iter().for_each(|expr| collect(expr, &mut columns));
    let read = Vec::from_iter(columns.iter().map(|(_, index)| *index).sorted().dedup());
    let places = columns.into_iter().filter_map(|(column, index)| {
        let place = read.binary_search(&index).ok()?;
        Some((column, place))
    });
    let places = places.collect();
    let exprs = exprs.into_iter().map(|expr| replace(expr, &places));
    Ok((exprs.collect::<Result<_>>()?, read))
}

fn collect(expr: &Expr, columns: &mut Vec<(Expr, usize)>) {
    if let Some(column) = expr.downcast_ref::<Column>() {
        columns.push((Arc::clone(expr), column.index()));
    }
    for child in expr.children() {
        collect(child, columns);
    }
}

fn columns_read(expr: &Expr) -> usize {
    let own = expr
        .downcast_ref::<Column>()
        .map_or(0, |column| column.index() + 1);
    expr.children()
        .into_iter()
        .map(columns_read)
        .fold(own, usize::max)
}

fn replace(expr: Expr, places: &HashMap<Expr, usize>) -> Result<Expr> {
    match places.get(&expr) {
        Some(place) => Ok(Arc::new(Column::new("", *place))),
        None => replace_children(expr, places),
    }
}

fn replace_children(expr: Expr, places: &HashMap<Expr, usize>) -> Result<Expr> {
    let children = expr.children();
    if children.is_empty() {
        return Ok(expr);
    }
    let replaced = |child| replace(Arc::clone(child), places);
    let children = children.into_iter().map(replaced).try_collect()?;
    Ok(expr.with_new_children(children)?)
}
