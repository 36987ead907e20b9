//! The columns that hold the keys of a join. A key is computed without its partner, so it can fail on rows that the condition excludes.

use datafusion_expr::Expr;
use weir_dataflow::types::LogicalType;
use weir_expr::cast::is_cast;
use weir_expr::functions::attempt::or_null;
use weir_proto::v1::JoinKind;

use super::expr::{column, conjunction, type_of, without_sizing};
use super::failure::{can_fail, is_arithmetic};
use super::inputs::{all_inputs, as_input_ref, input_ref, replace_inputs};
use super::join::{JoinShape, Key};
use super::{Projection, RelRef, expr_schema, guard, python};
use crate::error::Result;

/// A join before its keys are columns.
pub(super) struct Unkeyed<'a> {
    pub kind: JoinKind,
    pub shape: &'a JoinShape,
    pub inputs: [&'a RelRef; 2],
    pub keys: &'a [Key],
    pub residual: &'a [Expr],
}

impl Unkeyed<'_> {
    /// An input with a column for each key, and their positions. Keys that are columns already need none.
    pub fn keyed(&self, input: usize) -> Result<(RelRef, Vec<usize>)> {
        let rel = self.inputs[input];
        let mut projection = Projection::of(rel);
        let schema = expr_schema(&rel.columns)?;
        let mut positions: Vec<usize> = Vec::new();
        for key in self.keys {
            let written = key.of(input);
            let mut earlier = self.keys.iter().zip(&positions);
            let known = earlier.find(|(other, _)| other.of(input) == written);
            if let Some(at) = as_input_ref(written).or(known.map(|(_, at)| *at)) {
                positions.push(at);
                continue;
            }
            // A column that is cast to its own length keeps its name, by which the join finds its state.
            let name = match as_input_ref(without_sizing(written)) {
                Some(at) => rel.columns[at].name.clone(),
                None => format!("$key{}", projection.exprs.len()),
            };
            let value = self.value(key, input, &type_of(written, &schema)?.logical_type);
            let column = column(&name, type_of(&value, &schema)?);
            positions.push(projection.push(value, column));
        }
        Ok((projection.extending(rel.clone()), positions))
    }

    /// One side of a key, which is NULL where it fails on a row that the rest of the condition may exclude.
    fn value(&self, key: &Key, input: usize, logical_type: &LogicalType) -> Expr {
        use LogicalType as T;
        let value = key.of(input).clone();
        let columns = &self.inputs[input].columns;
        let has_exact_value = |number: &Expr| !can_fail(&number.clone().is_null(), columns);
        // These joins take the result of arithmetic as a BIGINT.
        let travels_wide = matches!(logical_type, T::TinyInt | T::SmallInt | T::Int)
            && matches!(self.shape, JoinShape::Regular | JoinShape::Interval(_));
        if !can_fail(&value, columns) || (travels_wide && has_exact_value(&value)) {
            return value;
        }
        // A number beyond the range of its partners equals none of them.
        let other = 1 - input;
        if key.is_early
            && has_exact_value(without_narrowing(without_sizing(&value)))
            && !can_fail(key.of(other), &self.inputs[other].columns)
        {
            return or_null(value, None);
        }
        if key.is_early && *self.shape == JoinShape::Regular && self.has_other_test_of_pairs() {
            return guard::beside(value);
        }
        match self.guard(input) {
            Some(guard) => or_null(value, Some(guard)),
            None => value,
        }
    }

    fn has_other_test_of_pairs(&self) -> bool {
        let width = self.inputs[0].columns.len();
        self.keys.len() > 1 || self.residual.iter().any(|it| reads_both(it, width))
    }

    /// What the rest of the condition asks of an input whose unmatched rows the join keeps. Any other input is filtered ahead of its keys.
    fn guard(&self, input: usize) -> Option<Expr> {
        let is_kept = match self.kind {
            JoinKind::Left | JoinKind::Anti => input == 0,
            JoinKind::Right => input == 1,
            kind => kind == JoinKind::Full,
        };
        let first = input * self.inputs[0].columns.len();
        let columns = &self.inputs[input].columns;
        let is_own = |condition: &&Expr| {
            is_kept
                && all_inputs(condition, |at| (first..first + columns.len()).contains(&at))
                && !condition.is_volatile()
                && !python::is_called(condition)
        };
        let moved = |condition: &Expr| replace_inputs(condition, |index| input_ref(index - first));
        let own = self.residual.iter().filter(is_own).map(moved).collect();
        conjunction(guard::all_in_two(own, columns).0)
    }
}

/// The operand, if the expression casts something other than text.
fn without_narrowing(expr: &Expr) -> &Expr {
    match expr {
        Expr::ScalarFunction(call) if is_cast(call.name()) && is_arithmetic(expr) => {
            call.args.first().unwrap_or(expr)
        }
        _ => expr,
    }
}

/// The rest of a join's condition without the checks of its keys, which have not failed in any pair that they find. The left input has
/// `width` columns. The early part of a check on one input may be ahead of the join already.
pub(super) fn without_their_checks(residual: Vec<Expr>, width: usize) -> Vec<Expr> {
    let early = residual.iter().filter(|it| guard::is_early(it));
    let early = Vec::from_iter(early.map(guard::written).cloned());
    let is_of_key = |it: &Expr| {
        guard::is_check(it) && reads_both(it, width) && !early.contains(guard::written(it))
    };
    residual.into_iter().filter(|it| !is_of_key(it)).collect()
}

/// Whether a condition reads columns before `width` and from there on.
pub(crate) fn reads_both(condition: &Expr, width: usize) -> bool {
    !all_inputs(condition, |index| index < width) && !all_inputs(condition, |index| index >= width)
}
