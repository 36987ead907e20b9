//! GROUPING SETS, ROLLUP and CUBE: the input once for each set, with NULL in the keys that the set has not, and the number of the set as one more key.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion_common::ScalarValue;
use datafusion_expr::Expr;
use itertools::Itertools;
use sqlparser::ast;
use weir_dataflow::types::{LogicalField, LogicalType};
use weir_expr::coerce::case;

use super::call::implicit_cast;
use super::expr::index_of;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::parse::group_by;
use crate::rel::expr::{column, literal_expr};
use crate::rel::inputs::input_ref;
use crate::rel::{Column, Rel, RelOp, RelRef, exceeding, expr_schema};

/// CUBE of more columns has too many sets.
const SETS_MAX: usize = 64;

/// A GROUP BY: its key expressions, and the sets of them by place.
pub(super) struct Grouping {
    pub keys: Vec<ast::Expr>,
    /// `None`: all keys are one set.
    pub sets: Option<Vec<Vec<usize>>>,
}

impl Grouping {
    /// Of what stands behind GROUP BY: the product of its elements.
    pub fn of(group_by: &[ast::Expr]) -> Result<Self> {
        // GROUP BY (a, b) is GROUP BY a, b.
        let mut written = flat(group_by);
        written.retain(|expr| !is_no_key(expr));
        let is_distinct = group_by.iter().any(group_by::is_distinct);
        let group_by = &written;
        let has_sets = group_by.iter().any(|expr| elements(expr).is_some());
        if !has_sets {
            return Ok(Self {
                keys: group_by.to_vec(),
                sets: None,
            });
        }
        let mut keys: Vec<ast::Expr> = Vec::new();
        let mut sets: Vec<Vec<usize>> = vec![Vec::new()];
        for expr in group_by {
            let element = elements(expr).unwrap_or_else(|| vec![vec![expr.clone()]]);
            let mut product = Vec::with_capacity(sets.len() * element.len());
            for (set, more) in sets.iter().cartesian_product(&element) {
                let mut joined = set.clone();
                for key in more {
                    index_of(&mut joined, index_of(&mut keys, key.clone()));
                }
                product.push(joined);
            }
            if product.len() > SETS_MAX {
                return Err(SqlError::new(format!(
                    "GROUP BY has more than {SETS_MAX} grouping sets"
                ))
                .at(expr));
            }
            sets = product;
        }
        if is_distinct {
            let mut seen = BTreeSet::new();
            sets.retain(|set| seen.insert(BTreeSet::from_iter(set.clone())));
        }
        Ok(Self {
            keys,
            sets: Some(sets),
        })
    }
}

/// The numbers of the sets without keys, which have a row even for no input.
pub(super) fn empty_sets(sets: Option<&[Vec<usize>]>) -> Vec<i32> {
    let numbered = (0..).zip(sets.unwrap_or_default());
    let empty = numbered.filter(|(_, set)| set.is_empty());
    empty.map(|(number, _)| number).collect()
}

/// Whether an element of GROUP BY is `()` or DISTINCT.
pub(super) fn is_no_key(element: &ast::Expr) -> bool {
    group_by::is_distinct(element) || matches!(element, ast::Expr::Tuple(keys) if keys.is_empty())
}

/// The sets of one element; `None` if it is a plain expression.
fn elements(expr: &ast::Expr) -> Option<Vec<Vec<ast::Expr>>> {
    match expr {
        ast::Expr::GroupingSets(sets) => Some(sets.iter().map(|set| flat(set)).collect()),
        ast::Expr::Rollup(parts) => Some(
            (0..=parts.len())
                .rev()
                .map(|length| flat(&parts[..length].concat()))
                .collect(),
        ),
        ast::Expr::Cube(parts) => {
            let subsets = 0..1u64 << parts.len().min(SETS_MAX.ilog2() as usize + 1);
            let subset = |bits: u64| {
                let chosen = parts.iter().enumerate();
                let chosen = chosen.filter(|(place, _)| bits & (1 << place) != 0);
                flat(&chosen.flat_map(|(_, part)| part.clone()).collect_vec())
            };
            Some(subsets.rev().map(subset).collect())
        }
        _ => None,
    }
}

/// `((a, b))` is `(a, b)`.
fn flat(set: &[ast::Expr]) -> Vec<ast::Expr> {
    let mut out = Vec::with_capacity(set.len());
    for expr in set {
        match expr {
            ast::Expr::Tuple(inner) => out.extend(inner.iter().cloned()),
            ast::Expr::Nested(inner) => out.push(inner.as_ref().clone()),
            other => out.push(other.clone()),
        }
    }
    out
}

/// The input once for each set. Behind its columns: a column for each of `keys` that some set has not, and the number of the set.
pub(super) struct Expanded {
    pub rel: RelRef,
    /// Where each key is; its own expression if all sets have it.
    pub keys: Vec<Option<usize>>,
    /// Where the number of the set is.
    pub set: usize,
}

pub(super) fn expand(
    context: &PlanContext<'_>,
    input: &RelRef,
    keys: &[(&Expr, &Column)],
    sets: &[Vec<usize>],
) -> Result<Expanded> {
    let width = input.columns.len();
    let some: Vec<usize> = (0..keys.len())
        .filter(|key| !sets.iter().all(|set| set.contains(key)))
        .collect();
    let mut columns = input.columns.clone();
    for key in &some {
        let mut nullable = keys[*key].1.without_time();
        nullable.field.nullable = true;
        columns.push(nullable);
    }
    let number = LogicalField::not_null(LogicalType::Int);
    columns.push(column("$set", number));
    let schema = expr_schema(&input.columns)?;
    let mut inputs = Vec::with_capacity(sets.len());
    for (number, set) in sets.iter().enumerate() {
        let mut projection: Vec<Expr> = (0..width).map(input_ref).collect();
        for key in &some {
            let (expr, column) = keys[*key];
            projection.push(if set.contains(key) {
                expr.clone()
            } else {
                let null = literal_expr(ScalarValue::Null);
                let nullable = LogicalField::nullable(column.field.logical_type.clone());
                implicit_cast(context, null, &nullable, &schema)?
            });
        }
        projection.push(number_of(number));
        inputs.push(Rel::calc(input.clone(), None, projection, columns.clone()));
    }
    let op = RelOp::Union { inputs };
    exceeding::note(&op, &mut columns);
    let place = |key: usize| some.iter().position(|other| *other == key);
    Ok(Expanded {
        keys: (0..keys.len())
            .map(|key| Some(width + place(key)?))
            .collect(),
        set: width + some.len(),
        rel: Arc::new(Rel {
            columns,
            window: input.window,
            updating: input.updating,
            op,
        }),
    })
}

fn number_of(set: usize) -> Expr {
    literal_expr(ScalarValue::Int32(i32::try_from(set).ok()))
}

/// GROUPING(a, b): a bit for each argument, the first one highest; 1 if the set of the row has it not.
pub(super) fn grouping(arguments: &[usize], sets: Option<&[Vec<usize>]>, set: &Expr) -> Expr {
    by_set(sets, set, |sets, number| {
        let is_missing = |key| i64::from(!sets[number].contains(key));
        arguments
            .iter()
            .fold(0, |bits, key| bits << 1 | is_missing(key))
    })
}

/// GROUP_ID(): how many earlier sets have the same keys as the set of the row.
pub(super) fn group_id(sets: Option<&[Vec<usize>]>, set: &Expr) -> Expr {
    by_set(sets, set, |sets, number| {
        let own = BTreeSet::from_iter(&sets[number]);
        let is_equal = |other| i64::from(BTreeSet::from_iter(other) == own);
        sets[..number].iter().map(is_equal).sum()
    })
}

/// A value that depends on the number of the row's set. It is 0 without grouping sets.
fn by_set(
    sets: Option<&[Vec<usize>]>,
    set: &Expr,
    value: impl Fn(&[Vec<usize>], usize) -> i64,
) -> Expr {
    let Some(sets) = sets.filter(|sets| !sets.is_empty()) else {
        return literal_expr(ScalarValue::Int64(Some(0)));
    };
    let literal = |number| literal_expr(ScalarValue::Int64(Some(value(sets, number))));
    let last = sets.len() - 1;
    if last == 0 {
        return literal(last);
    }
    let branches = (0..last).map(|number| (set.clone().eq(number_of(number)), literal(number)));
    case(branches.collect(), Some(literal(last)))
}
