//! Reduces any correlation to equalities.
//!
//! The domain of a subquery is the distinct values of the outer columns that it reads. The subquery is joined with its domain and evaluated once
//! for each value. Outer rows then find their result by these values, with NULL equal to NULL.

use std::collections::BTreeSet;

use datafusion_common::ScalarValue;
use datafusion_expr::{Expr, Operator};
use weir_proto::v1::JoinKind;

use super::{Named, Sub, aligned, joined, marker};
use crate::bind::join;
use crate::bind::query::distinct;
use crate::bind::scope::Naming;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{self, binary};
use crate::rel::inputs::{as_input_ref, input_ref, read_by, replace_inputs};
use crate::rel::{Column, Rel, RelOp, RelRef, constant, extended};

/// The distinct values of some outer columns.
pub(super) struct Domain {
    rel: RelRef,
    /// The outer column behind each column of `rel`, in ascending order.
    pub columns: Vec<usize>,
    /// The number of outer columns.
    outside: usize,
}

impl Domain {
    /// For the outer columns in `wanted` and in `conditions`, which are over the outer columns ++ the subquery's.
    pub fn new(outer: &RelRef, conditions: &[Expr], mut wanted: BTreeSet<usize>) -> Self {
        let outside = outer.columns.len();
        wanted.extend(read_by(conditions));
        let columns: Vec<usize> = wanted.range(..outside).copied().collect();
        let (source, places) = origin(outer, columns.clone());
        let mut values: Vec<(Expr, Column)> = places
            .into_iter()
            .map(|at| (input_ref(at), source.columns[at].clone()))
            .collect();
        if values.is_empty() {
            values.push(marker("$row"));
        }
        let (projection, fields) = values.into_iter().unzip();
        Self {
            rel: distinct(Rel::calc(source.clone(), None, projection, fields)),
            columns,
            outside,
        }
    }

    /// Appends the domain to the FROM clause of a subquery, and replaces the correlation `conditions` with equalities on it. The outer columns
    /// in `named` keep their names, so that the other clauses of the subquery can use them.
    pub fn attach(
        &self,
        context: &PlanContext<'_>,
        (input, inner): Named,
        conditions: &mut Vec<Expr>,
        (outer, named): (&Named, &BTreeSet<usize>),
    ) -> Result<Named> {
        let first = input.columns.len();
        let moved = self.moved(conditions, first, 0);
        let rel = join::join(
            context,
            JoinKind::Inner,
            input,
            self.rel.clone(),
            moved,
            [None; 2],
        )?;
        let (rel, mut scope) = aligned((rel, inner));
        let mut columns = rel.columns.clone();
        for (place, column) in self.columns.iter().enumerate() {
            let source = &outer.1.columns[*column];
            let (own, added) = scope.columns.split_at_mut(first);
            let entry = &mut added[place];
            if named.contains(column) {
                let is_shadowed = own
                    .iter()
                    .any(|it| it.naming != Naming::Hidden && it.column.name == source.column.name);
                entry.column.name.clone_from(&source.column.name);
                entry.qualifier.clone_from(&source.qualifier);
                entry.naming = match is_shadowed {
                    true => Naming::Qualified,
                    false => source.naming,
                };
            } else {
                entry.column.name = format!("$domain{place}");
                entry.naming = Naming::Free;
            }
            columns[first + place] = entry.column.clone();
        }
        *conditions = self.equalities(self.outside + first);
        Ok((Rel::leading(rel, None, columns), scope))
    }

    /// Joins the outer rows with a column that is NULL unless a row of `rel` satisfies `conditions`, and returns the index of that column.
    pub fn mark(
        &self,
        context: &PlanContext<'_>,
        outer: Named,
        rel: &RelRef,
        conditions: &[Expr],
    ) -> Result<(Named, usize)> {
        let width = self.rel.columns.len();
        let conditions = self.moved(conditions, 0, width);
        let (domain, rel) = (self.rel.clone(), rel.clone());
        let found = join::join(context, JoinKind::Semi, domain, rel, conditions, [None; 2])?;
        let first = outer.0.columns.len();
        let sub = Sub {
            conditions: self.equalities(first),
            ..Sub::uncorrelated(extended(found, vec![marker("$found")]), true)
        };
        Ok((joined(context, JoinKind::Left, outer, sub)?, first + width))
    }

    /// Conditions over the outer columns ++ the subquery's, for a row that has the domain at `domain` and the subquery's columns at `inner`.
    fn moved(&self, conditions: &[Expr], domain: usize, inner: usize) -> Vec<Expr> {
        let place = |index: usize| match index.checked_sub(self.outside) {
            Some(index) => inner + index,
            None => domain + self.columns.partition_point(|column| *column < index),
        };
        let moved = |condition| replace_inputs(condition, |index| input_ref(place(index)));
        conditions.iter().map(moved).collect()
    }

    /// Equates the outer columns with the columns from `first` on.
    fn equalities(&self, first: usize) -> Vec<Expr> {
        let equal = |(place, column): (usize, &usize)| {
            let (outer, own) = (input_ref(*column), input_ref(first + place));
            binary(outer, Operator::IsNotDistinctFrom, own)
        };
        self.columns.iter().enumerate().map(equal).collect()
    }
}

/// The lowest relation with the same values in `columns`. This skips the joins of earlier subqueries, which would otherwise run twice.
fn origin(mut rel: &RelRef, mut columns: Vec<usize>) -> (&RelRef, Vec<usize>) {
    loop {
        match &rel.op {
            RelOp::Join(join)
                if join.kind == JoinKind::Left
                    && columns.iter().all(|at| *at < join.left.columns.len()) =>
            {
                rel = &join.left;
            }
            RelOp::Calc(input, None, projection) if !columns.is_empty() => {
                let below = columns.iter().map(|at| as_input_ref(&projection[*at]));
                match below.collect() {
                    Some(below) => (rel, columns) = (input, below),
                    None => return (rel, columns),
                }
            }
            _ => return (rel, columns),
        }
    }
}

/// A relation with these columns, to resolve the names and types of a subquery before the outer relation exists.
pub(in crate::bind) fn stand_in(columns: Vec<Column>) -> Result<RelRef> {
    let projection = columns.iter().map(null_of).collect::<Result<_>>()?;
    Ok(Rel::calc(constant::one_row(), None, projection, columns))
}

/// NULL of a column's type.
pub(super) fn null_of(column: &Column) -> Result<Expr> {
    let logical_type = &column.field.logical_type;
    let null = ScalarValue::try_new_null(&logical_type.to_arrow()).map_err(SqlError::of)?;
    Ok(expr::exact(null, logical_type.clone()))
}
