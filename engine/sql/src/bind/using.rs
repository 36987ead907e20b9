//! JOIN ... USING and NATURAL JOIN: columns of the same name on both sides are equal, and one of them stands for both.

use datafusion_expr::{Expr, Operator};
use itertools::Itertools;
use sqlparser::ast::{JoinConstraint, ObjectName};
use weir_proto::v1::JoinKind;

use super::expr::coerce;
use super::scope::{Naming, Scope, ScopeColumn};
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{self, binary, column};
use crate::rel::inputs::input_ref;
use crate::rel::{Column, RelRef, expr_schema, extended};
use crate::statement::relation_name;

/// The columns that a constraint names, by their places in the left side and behind it. `width`: that of the left side.
fn pairs(constraint: &JoinConstraint, scope: &Scope, width: usize) -> Result<Vec<(usize, usize)>> {
    match constraint {
        JoinConstraint::Using(columns) => columns
            .iter()
            .map(|column| pair(column, scope, width))
            .collect(),
        JoinConstraint::Natural => {
            let (left, right) = scope.columns.split_at(width);
            let mut pairs = Vec::new();
            for (at, entry) in right.iter().enumerate() {
                let name = &entry.column.name;
                match places_of(name, left).at_most_one() {
                    Ok(first) => pairs.extend(first.map(|first| (first, width + at))),
                    Err(_) => return Err(ambiguous(name)),
                }
            }
            Ok(pairs)
        }
        JoinConstraint::UsingAlias(_, alias) => Err(SqlError::new(format!(
            "the alias '{alias}' after USING is not part of Flink SQL"
        ))),
        JoinConstraint::On(_) | JoinConstraint::None => Ok(Vec::new()),
    }
}

fn pair(column: &ObjectName, scope: &Scope, width: usize) -> Result<(usize, usize)> {
    let name = relation_name(column)?;
    let (left, right) = scope.columns.split_at(width);
    let find = |side: &[ScopeColumn]| match places_of(&name.value, side).at_most_one() {
        Ok(Some(at)) => Ok(at),
        Ok(None) => {
            let known = side.iter().map(|entry| entry.column.name.as_str());
            Err(SqlError::unknown("column", name, known))
        }
        Err(_) => Err(ambiguous(&name.value).at_name(name)),
    };
    Ok((find(left)?, width + find(right)?))
}

/// The columns that a name without a qualifier can mean.
fn places_of(name: &str, side: &[ScopeColumn]) -> impl Iterator<Item = usize> {
    use Naming::{Common, Explicit, Free};
    side.iter().positions(move |entry| {
        entry.column.name == name && matches!(entry.naming, Free | Common | Explicit)
    })
}

fn ambiguous(name: &str) -> SqlError {
    SqlError::new(format!("column '{name}' in USING is ambiguous"))
        .hint("use an ON condition instead")
}

/// What USING or NATURAL says of a join.
#[derive(Default)]
pub(super) struct Using {
    pub conditions: Vec<Expr>,
    /// Of a full join, where each side may be missing: the pairs that a column behind both sides stands for.
    pairs: Vec<(usize, usize)>,
}

/// From now on one column stands for both sides.
///
/// # Errors
/// If a name is not that of one column on each side, or the types can't be compared.
pub(super) fn apply(
    context: &PlanContext<'_>,
    kind: JoinKind,
    constraint: &JoinConstraint,
    scope: &mut Scope,
    width: usize,
) -> Result<Using> {
    let mut pairs = pairs(constraint, scope, width)?;
    if pairs.is_empty() {
        return Ok(Using::default());
    }
    let row = scope.row();
    let schema = expr_schema(&row)?;
    let mut conditions = Vec::with_capacity(pairs.len());
    for (left, right) in &pairs {
        let equal = binary(input_ref(*left), Operator::Eq, input_ref(*right));
        conditions.push(coerce(context, equal, &schema)?.0);
        scope.columns[*left].naming = Naming::Qualified;
        scope.columns[*right].naming = Naming::Qualified;
        let stands = match kind {
            JoinKind::Full => continue,
            JoinKind::Right => *right,
            _ => *left,
        };
        scope.columns[stands].naming = Naming::Common;
    }
    if kind != JoinKind::Full {
        pairs.clear();
    }
    if matches!(constraint, JoinConstraint::Natural) {
        pairs.sort_unstable();
    }
    for pair in &pairs {
        let (_, column) = either(context, *pair, &row)?;
        scope.columns.push(ScopeColumn::new(column, Naming::Common));
    }
    Ok(Using { conditions, pairs })
}

/// The value of the side that is there.
fn either(
    context: &PlanContext<'_>,
    (left, right): (usize, usize),
    row: &[Column],
) -> Result<(Expr, Column)> {
    let value = expr::scalar("COALESCE", vec![input_ref(left), input_ref(right)])?;
    let (value, field) = coerce(context, value, &expr_schema(row)?)?;
    Ok((value, column(&row[left].name, field)))
}

impl Using {
    /// The joined relation with the columns that stand for both sides.
    pub(super) fn complete(&self, context: &PlanContext<'_>, joined: RelRef) -> Result<RelRef> {
        if self.pairs.is_empty() {
            return Ok(joined);
        }
        let pairs = self.pairs.iter();
        let common = pairs
            .map(|pair| either(context, *pair, &joined.columns))
            .try_collect()?;
        Ok(extended(joined, common))
    }
}
