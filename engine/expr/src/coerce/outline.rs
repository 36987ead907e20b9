//! Keeps the typing of large expressions linear.
//!
//! DataFusion types a node by printing and retyping everything below it, which is cubic for a chain
//! of operators and exponential for nested CASE. An outline replaces each large subtree by a
//! variable of the same type, so DataFusion only ever sees small trees.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion_common::tree_node::{Transformed, TreeNode};
use datafusion_common::{DFSchema, Result};
use datafusion_expr::{BinaryExpr, Expr, ExprSchemable, Operator};

use crate::tree;

/// Heavier subtrees are replaced.
const WEIGHT: usize = 64;
/// Each level of CASE doubles DataFusion's work, so only a few may be nested.
const CASE_WEIGHT: usize = 8;

#[derive(Default)]
pub(super) struct Outline {
    /// The replaced subtrees, each with its number of nodes when fully expanded.
    parts: Vec<(Expr, usize)>,
    /// Equal subtrees get the same variable, because the nullability of CASE depends on equality.
    numbers: HashMap<Expr, usize>,
}

impl Outline {
    /// The expression, or a variable if it is large. Its operands must be shortened already.
    pub fn shorten(&mut self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        // DataFusion looks inside these to find that a branch of CASE is not NULL.
        if matches!(expr, Expr::IsNotNull(_) | Expr::Cast(_)) || is_light(&expr) {
            return Ok(expr);
        }
        let (_, mut field) = expr.to_field(schema)?;
        if let Some(test) = as_distinct_test(&expr) {
            let is_nullable = test.left.nullable(schema)? || test.right.nullable(schema)?;
            Arc::make_mut(&mut field).set_nullable(is_nullable);
        }
        let nodes = self.nodes(&expr);
        let number = *self.numbers.entry(expr).or_insert_with_key(|expr| {
            self.parts.push((expr.clone(), nodes));
            self.parts.len() - 1
        });
        Ok(Expr::ScalarVariable(field, vec![number.to_string()]))
    }

    /// The number of nodes after [`Self::expand`].
    pub fn nodes(&self, expr: &Expr) -> usize {
        sum(expr, |node| self.part(node).map_or(1, |(_, nodes)| *nodes))
    }

    /// Puts the subtrees back.
    pub fn expand(&self, expr: Expr) -> Result<Expr> {
        if self.parts.is_empty() {
            return Ok(expr);
        }
        let expanded = expr.transform_down(|node| {
            Ok(match self.part(&node) {
                Some((part, _)) => Transformed::yes(part.clone()),
                None => Transformed::no(node),
            })
        });
        Ok(expanded?.data)
    }

    fn part(&self, expr: &Expr) -> Option<&(Expr, usize)> {
        let Expr::ScalarVariable(_, names) = expr else {
            return None;
        };
        self.parts.get(names.first()?.parse::<usize>().ok()?)
    }
}

/// The type of a coerced expression, in time proportional to its size.
///
/// # Errors
/// If the expression is not well typed.
pub fn field_of(expr: &Expr, schema: &DFSchema) -> Result<FieldRef> {
    if is_light(expr) {
        return Ok(expr.to_field(schema)?.1);
    }
    let mut outline = Outline::default();
    let shorten = |node| outline.shorten(node, schema).map(Transformed::yes);
    let short = expr.clone().transform_up(shorten)?.data;
    Ok(short.to_field(schema)?.1)
}

/// Stored plans and written schemas have its result nullable if an operand is, which DataFusion does not.
fn as_distinct_test(expr: &Expr) -> Option<&BinaryExpr> {
    let operators = [Operator::IsDistinctFrom, Operator::IsNotDistinctFrom];
    match expr {
        Expr::BinaryExpr(test) if operators.contains(&test.op) => Some(test),
        _ => None,
    }
}

fn is_light(expr: &Expr) -> bool {
    let weight = |node: &Expr| match node {
        Expr::Case(_) => CASE_WEIGHT,
        _ if as_distinct_test(node).is_some() => WEIGHT,
        _ => 1,
    };
    sum(expr, weight) <= WEIGHT
}

fn sum(expr: &Expr, of_node: impl Fn(&Expr) -> usize) -> usize {
    tree::nodes(expr)
        .map(of_node)
        .fold(0, usize::saturating_add)
}
