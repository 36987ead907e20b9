//! The keys by which a temporal or lookup join finds the rows of its table.
//!
//! An equality between the two inputs is a key as it is written. If those do not suffice, keys are derived from the other equalities. Deriving
//! them always would change the operators of queries that have savepoints.

use std::sync::Arc;

use datafusion_expr::{BinaryExpr, Expr, Operator, TryCast};
use weir_dataflow::nested::is_nested;
use weir_dataflow::types::{LogicalField, LogicalType};

use super::expr::coerce;
use super::join::equality;
use crate::context::PlanContext;
use crate::error::{Result, SqlError};
use crate::rel::expr::{column, type_of};
use crate::rel::inputs::{all_inputs, as_input_ref, input_ref, replace_inputs};
use crate::rel::join::{Key, Sides};
use crate::rel::keys::preserved_column;
use crate::rel::{Rel, RelOp, Scan, expr_schema, guard, table};

/// The inputs of a join, whose conditions are over left columns ++ the table's.
pub(super) struct Inputs<'a> {
    context: &'a PlanContext<'a>,
    left: &'a Rel,
    right: &'a Rel,
}

impl<'a> Inputs<'a> {
    pub fn new(context: &'a PlanContext<'a>, left: &'a Rel, right: &'a Rel) -> Self {
        Self {
            context,
            left,
            right,
        }
    }

    /// Joins on all columns of one of the table's `keys`, of which there is at least one.
    pub fn by_primary_key(&self, keys: &[Vec<usize>], conditions: &[Expr]) -> Result<Sides> {
        let mut missing = None;
        for derives in [false, true] {
            for key in keys {
                let is_wanted = |found: &Key, sides: &Sides| {
                    let column = preserved_column(&found.right);
                    column.is_some_and(|at| key.contains(&at) && !has_key(sides, at))
                };
                let sides = self.sides(conditions, derives, is_wanted)?;
                match key.iter().find(|column| !has_key(&sides, **column)) {
                    None => return Ok(sides),
                    Some(column) if derives => missing = Some(*column),
                    Some(_) => {}
                }
            }
        }
        let column = &self.right.columns[missing.unwrap_or_default()];
        let name = &column.name;
        let own = &column.field.logical_type;
        Err(SqlError::new(format!(
            "the ON clause of a temporal join must determine the full primary key: no equality \
             condition on '{name}' selects one of its values"
        ))
        .hint(format!(
            "compare '{name}' itself with a constant or a value of the left table, and CAST that \
             to {own} if it has another type"
        )))
    }

    /// Joins on the columns that the other system can be asked by.
    pub fn by_lookup(&self, conditions: &[Expr]) -> Result<Sides> {
        let RelOp::Scan(scan) = &self.right.op else {
            return Err(SqlError::new("internal error: the lookup has no table"));
        };
        let is_stored = |key: &Key| !key.null_safe && stored_column(scan, key).is_some();
        let written = self.sides(conditions, false, |key, _| is_stored(key))?;
        if !written.keys.is_empty() && self.can_look_up(scan, &written)? {
            return Ok(written);
        }
        let sides = self.sides(conditions, true, |key, sides| {
            is_stored(key) && sides.keys.iter().all(|other| other.right != key.right)
        })?;
        if sides.keys.is_empty() {
            return Err(SqlError::new(
                "a lookup join requires an equality condition on a column of the lookup table \
                 that selects one of its stored values",
            )
            .hint(
                "in the ON clause, compare a column that is neither computed nor metadata with a \
                 constant or a value of the left table, using =, and CAST that to the column's type",
            ));
        }
        Ok(sides)
    }

    fn can_look_up(&self, scan: &Scan, sides: &Sides) -> Result<bool> {
        let keys = Vec::from_iter(sides.keys.iter().filter_map(|key| stored_column(scan, key)));
        let connector = table::connector(&scan.table)?;
        let options = &scan.table.options;
        let schema = table::read_schema(&scan.read);
        let connectors = self.context.connectors();
        Ok(connectors
            .describe_lookup(connector, options, &schema, &keys)
            .is_ok())
    }

    /// Takes the written keys that are wanted, and then the derived ones.
    fn sides(
        &self,
        conditions: &[Expr],
        derives: bool,
        is_wanted: impl Fn(&Key, &Sides) -> bool,
    ) -> Result<Sides> {
        let mut sides = Sides::default();
        let mut others = Vec::new();
        for condition in conditions {
            match equality(condition, self.left, self.right)? {
                Some(key) if is_wanted(&key, &sides) => sides.keys.push(key),
                _ => others.push(condition),
            }
        }
        for condition in others {
            if derives
                && let Some((key, is_equivalent)) = self.derived(condition)?
                && is_wanted(&key, &sides)
            {
                sides.keys.push(key);
                if is_equivalent {
                    continue;
                }
            }
            sides.residual.push(condition.clone());
        }
        Ok(sides)
    }

    /// The key of an equality with a constant or a value of a wider type, and whether it can replace the equality. A wider value is cast
    /// to the column's type. If the column cannot hold it, that gives NULL, or a neighbor that the equality rejects.
    fn derived(&self, condition: &Expr) -> Result<Option<(Key, bool)>> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = guard::written(condition) else {
            return Ok(None);
        };
        let width = self.left.columns.len();
        let is_given = |operand: &Expr| all_inputs(operand, |index| index < width);
        let (value, compared) = if is_given(left) {
            (left, right)
        } else {
            (right, left)
        };
        if !matches!(op, Operator::Eq | Operator::IsNotDistinctFrom)
            || guard::is_check(condition)
            || !is_given(value)
            || !all_inputs(compared, |index| index >= width)
        {
            return Ok(None);
        }
        let compared = replace_inputs(compared, |index| input_ref(index - width));
        let Some(at) = self.widened_column(&compared)? else {
            return Ok(None);
        };
        let own = &self.right.columns[at].field.logical_type;
        if is_nested(&own.to_arrow()) {
            return Ok(None);
        }
        let null_safe = *op == Operator::IsNotDistinctFrom;
        let key = Key {
            left: self.narrowed(value, own)?,
            right: input_ref(at),
            null_safe,
            is_early: guard::is_early(condition) && !null_safe,
        };
        let is_equivalent = as_input_ref(&compared).is_some() && key.left == **value;
        Ok(Some((key, is_equivalent)))
    }

    /// The table's column that an expression converts without loss.
    fn widened_column(&self, compared: &Expr) -> Result<Option<usize>> {
        use LogicalType as T;
        if let Some(at) = preserved_column(compared) {
            return Ok(Some(at));
        }
        let operand = match compared {
            Expr::Cast(cast) => Some(cast.expr.as_ref()),
            Expr::ScalarFunction(call) if ["__cast", "__implicit_cast"].contains(&call.name()) => {
                call.args.first()
            }
            _ => None,
        };
        let wider = type_of(compared, &expr_schema(&self.right.columns)?)?.logical_type;
        Ok(operand.and_then(as_input_ref).filter(|at| {
            matches!(
                (&self.right.columns[*at].field.logical_type, &wider),
                (T::TinyInt | T::SmallInt, T::Float | T::Double) | (T::Int | T::Float, T::Double)
            )
        }))
    }

    fn narrowed(&self, value: &Expr, own: &LogicalType) -> Result<Expr> {
        let given = type_of(value, &expr_schema(&self.left.columns)?)?;
        if given.logical_type.to_arrow() == own.to_arrow() {
            return Ok(value.clone());
        }
        // The value is coerced already, so a column stands for it meanwhile.
        let target = Arc::new(LogicalField::nullable(own.clone()).to_field("cast"));
        let cast = Expr::TryCast(TryCast::new_from_field(Box::new(input_ref(0)), target));
        let (cast, _) = coerce(self.context, cast, &expr_schema(&[column("value", given)])?)?;
        Ok(replace_inputs(&cast, |_| value.clone()))
    }
}

fn has_key(sides: &Sides, column: usize) -> bool {
    let mut keys = sides.keys.iter();
    keys.any(|key| preserved_column(&key.right) == Some(column))
}

/// The key's place among the columns that are read, if the other system has that column.
fn stored_column(scan: &Scan, key: &Key) -> Option<usize> {
    let read = as_input_ref(&scan.projection[as_input_ref(&key.right)?])?;
    scan.read[read].1.is_none().then_some(read)
}
