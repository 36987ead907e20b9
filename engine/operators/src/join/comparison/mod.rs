//! The part of a join condition by which the rows of a large key are sorted: one comparison of a left and a right value, or the
//! equalities of NOT IN.
//!
//! A value is compared as a cell of bytes: NULL, an unordered NaN, or a tag and Arrow's row format. The operator finds the comparison
//! itself, so the plans of earlier releases have it too.

mod written;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, NullArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Schema, SchemaRef};
use arrow::row::{RowConverter, SortField};
use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::Result;
use weir_dataflow::key::KeyEncoder;
use weir_dataflow::row_problems::bisect;
use weir_expr::coerce::{KNOWN_AS, OF_DECIMAL};
use weir_expr::eval::evaluate;
use weir_proto::v1;

use super::schemas::{joined_schema, only_used};
use crate::calc::decode;
use crate::rank::order::comparable;
use crate::state::{NONE, NULL_CELL, Places, Sortable, rows_of};
use written::{Pair, Relation, Tree, Written};

pub const NAN_CELL: &[u8] = &[1];
/// The start of every other cell.
const ORDERED: &[u8] = &[2];
const AFTER_ALL: &[u8] = &[3];

/// The cell of each compared column of a row. `None` if one of them cannot be computed.
pub type Cells = Option<Vec<Sortable>>;

/// See the module.
pub struct Comparison {
    relation: Relation,
    /// A NULL on either side fulfils it.
    pub null_matches: bool,
    /// The condition has nothing else.
    pub is_whole: bool,
    /// The rest of the condition can fail.
    pub rest_can_fail: bool,
    columns: Vec<Column>,
    inputs: [Input; 2],
}

/// The columns that the operands of an input read.
struct Input {
    /// Its columns among those of a pair.
    range: Range<usize>,
    /// For each column of a pair. The others have the type NULL in `schema`.
    used: Vec<bool>,
    schema: SchemaRef,
}

struct Column {
    /// The operand of each input as the evaluator compares it, which can be in a wider type.
    operands: [Arc<dyn PhysicalExpr>; 2],
    /// NaN is the greatest value, as in a comparison with a DECIMAL.
    orders_nan: bool,
}

impl Comparison {
    /// The most selective comparison of a condition that has been decoded before, if it has any.
    pub fn find(condition: Option<&v1::Expr>, inputs: &[SchemaRef]) -> Result<Option<Self>> {
        let whole = condition.and_then(|condition| condition.expression.as_ref());
        let (Some(whole), [left, _]) = (whole, inputs) else {
            return Ok(None);
        };
        let joined = joined_schema(inputs);
        let width = left.fields().len();
        let conjuncts = Tree(&whole.nodes).conjuncts();
        let can_fail = |tree: &Tree<'_>| -> Result<bool> {
            let conjunct = decode(&tree.detached(whole), &joined)?;
            Ok(weir_expr::can_fail(&conjunct))
        };
        let fallible: Vec<bool> = conjuncts.iter().map(can_fail).collect::<Result<_>>()?;
        let failures = fallible.iter().filter(|can_fail| **can_fail).count();
        let mut found = Vec::new();
        for (conjunct, can_fail) in conjuncts.iter().zip(fallible) {
            let early = conjunct.within_early();
            if let Some(written) = early.unwrap_or(*conjunct).comparison(width as u32)
                && let Some(mut comparison) = Self::new(&written, whole, &joined, width)?
            {
                comparison.is_whole = conjuncts.len() == 1 && early.is_none();
                comparison.rest_can_fail = failures > usize::from(can_fail);
                found.push(comparison);
            }
            // A later comparison would hide the failures of this conjunct, and only in large keys.
            if can_fail {
                break;
            }
        }
        let breadth = |comparison: &Self| {
            u8::from(comparison.relation.less) + u8::from(comparison.relation.greater)
        };
        Ok(found.into_iter().min_by_key(breadth))
    }

    /// `None` if the order of cells might differ from that of the evaluator.
    fn new(
        written: &Written<'_>,
        whole: &v1::Expression,
        joined: &Schema,
        width: usize,
    ) -> Result<Option<Self>> {
        if written.pairs.len() > u32::BITS as usize {
            return Ok(None);
        }
        let mut columns = Vec::new();
        for pair in &written.pairs {
            match Column::new(pair, written.relation, whole, joined)? {
                Some(column) => columns.push(column),
                None => return Ok(None),
            }
        }
        let input = |range: Range<usize>| {
            let mut used = vec![false; joined.fields().len()];
            for column in written.pairs.iter().flat_map(|pair| pair.tree.columns()) {
                used[column as usize] = range.contains(&(column as usize));
            }
            let schema = only_used(joined, &used);
            Input {
                range,
                used,
                schema,
            }
        };
        Ok(Some(Self {
            relation: written.relation,
            null_matches: written.null_matches,
            is_whole: false,
            rest_can_fail: true,
            columns,
            inputs: [input(0..width), input(width..joined.fields().len())],
        }))
    }

    pub fn is_equality(&self) -> bool {
        self.relation == Relation::EQUAL
    }

    /// A bit for each compared column.
    pub fn all_columns(&self) -> u32 {
        u32::MAX >> (u32::BITS as usize - self.columns.len())
    }

    /// The cells of an input's encoded rows.
    pub fn of_encoded(
        &self,
        input: usize,
        encoder: &KeyEncoder,
        rows: &[&[u8]],
    ) -> Result<Vec<Cells>> {
        let Input { range, used, .. } = &self.inputs[input];
        self.of_columns(input, &encoder.decode_only(rows, &used[range.clone()])?)
    }

    /// The cells of an input's rows. A failure is not reported, because the condition itself decides whether it counts.
    pub fn of_columns(&self, input: usize, columns: &[ArrayRef]) -> Result<Vec<Cells>> {
        let own = &self.inputs[input];
        let count = columns.first().map_or(0, |column| column.len());
        let column = |(index, is_used): (usize, &bool)| -> ArrayRef {
            if *is_used {
                Arc::clone(&columns[index - own.range.start])
            } else {
                Arc::new(NullArray::new(count))
            }
        };
        let columns = own.used.iter().enumerate().map(column).collect();
        let rows = rows_of(&own.schema, columns, count)?;
        let attempt = |part: Range<usize>| -> weir_expr::Result<(usize, Vec<ArrayRef>)> {
            let rows = rows.slice(part.start, part.len());
            let operands = self.columns.iter().map(|column| &column.operands[input]);
            let arrays = operands.map(|operand| evaluate(operand.as_ref(), &rows));
            Ok((part.start, arrays.collect::<weir_expr::Result<_>>()?))
        };
        let mut all: Vec<Cells> = vec![None; rows.num_rows()];
        for (start, arrays) in bisect(rows.num_rows(), attempt, |_, _| true)?.results {
            for (column, array) in self.columns.iter().zip(&arrays) {
                for (own, cell) in all[start..].iter_mut().zip(column.cells(array)?) {
                    own.get_or_insert_default().push(cell);
                }
            }
        }
        Ok(all)
    }

    /// Where the partners of a row of `input` are in a view of the other input. Only an equality is limited to the `times`.
    pub fn ranges(
        &self,
        (input, cells): (usize, &[Sortable]),
        (view, null_patterns): (u32, impl Iterator<Item = u32>),
        times: (i64, i64),
    ) -> Vec<Places> {
        let nulls = self.all_columns() & !known_columns(cells);
        if nulls != 0 && !self.null_matches {
            return Vec::new();
        }
        if view == 0 {
            return vec![during(&[], times)];
        }
        if nulls & view != 0 {
            return everywhere();
        }
        if !self.is_equality() {
            return self.ranges_by_order(input, &cells[0]);
        }
        let equal_or_null = |pattern: u32| {
            let mut value = Vec::new();
            for (column, cell) in cells.iter().enumerate() {
                match (view & (1 << column) != 0, pattern & (1 << column) != 0) {
                    (false, _) => {}
                    (true, true) => value.extend_from_slice(NULL_CELL),
                    (true, false) if **cell == *NAN_CELL => return None,
                    (true, false) => value.extend_from_slice(cell),
                }
            }
            Some(during(&value, times))
        };
        let patterns = null_patterns.filter(|pattern| *pattern == 0 || self.null_matches);
        patterns.filter_map(equal_or_null).collect()
    }

    fn ranges_by_order(&self, input: usize, cell: &[u8]) -> Vec<Places> {
        let relation = [self.relation.mirrored(), self.relation][input];
        let differs = relation.less && relation.greater;
        let mut ranges = Vec::new();
        ranges.extend(self.null_matches.then(|| point(NULL_CELL)));
        ranges.extend(differs.then(|| point(NAN_CELL)));
        if cell == NAN_CELL {
            ranges.extend(differs.then(ordered));
            return ranges;
        }
        let (before, after) = point(cell).into_inner();
        let (least, greatest) = ordered().into_inner();
        let (up_to, from) = if relation.equal {
            (after, before)
        } else {
            (before, after)
        };
        ranges.extend(relation.less.then_some(least..=up_to));
        ranges.extend(relation.greater.then_some(from..=greatest));
        ranges
    }
}

impl Column {
    fn new(
        pair: &Pair<'_>,
        relation: Relation,
        whole: &v1::Expression,
        joined: &Schema,
    ) -> Result<Option<Self>> {
        let compared = decode(&pair.tree.detached(whole), joined)?;
        let [first, second] = compared.children()[..] else {
            return Ok(None);
        };
        let mut operands = [first, second].map(Arc::clone);
        operands.rotate_left(pair.is_mirrored.into());
        let calls = |function| {
            pair.tree
                .operands()
                .iter()
                .any(|operand| operand.calls(function))
        };
        let (Ok(left), Ok(right)) = (first.data_type(joined), second.data_type(joined)) else {
            return Ok(None);
        };
        let is_sortable = compare_as_cells(&left, &right, relation == Relation::EQUAL)
            && !weir_expr::is_volatile(&compared)
            && !calls(KNOWN_AS);
        Ok(is_sortable.then(|| Self {
            operands,
            orders_nan: calls(OF_DECIMAL),
        }))
    }

    fn cells(&self, array: &ArrayRef) -> Result<Vec<Sortable>> {
        let array = if array.data_type().is_floating() {
            comparable(&cast(array, &DataType::Float64)?)
        } else {
            Arc::clone(array)
        };
        let converter = RowConverter::new(vec![SortField::new(array.data_type().clone())])?;
        let rows = converter.convert_columns(std::slice::from_ref(&array))?;
        let floats = array.as_primitive_opt::<Float64Type>();
        let floats = floats.filter(|_| !self.orders_nan);
        let cell = |row: usize| -> Sortable {
            if array.is_null(row) {
                NULL_CELL.into()
            } else if floats.is_some_and(|floats| floats.value(row).is_nan()) {
                NAN_CELL.into()
            } else {
                [ORDERED, rows.row(row).data()].concat().into()
            }
        };
        Ok((0..array.len()).map(cell).collect())
    }
}

/// Whether the cells of two types compare as their values do. Rows are only tested for equality, in which NULL fields are equal.
fn compare_as_cells(left: &DataType, right: &DataType, is_equality: bool) -> bool {
    match (left, right) {
        (DataType::Decimal128(_, left), DataType::Decimal128(_, right)) => left == right,
        (DataType::Struct(left), DataType::Struct(right)) if is_equality => {
            let mut fields = left.iter().zip(right.iter());
            left.len() == right.len()
                && fields.all(|(left, right)| {
                    !left.data_type().is_floating()
                        && compare_as_cells(left.data_type(), right.data_type(), true)
                })
        }
        _ => {
            let is_flat = left.is_primitive()
                || matches!(left, DataType::Boolean | DataType::Utf8 | DataType::Binary);
            is_flat && left == right
        }
    }
}

/// A bit for each cell that is not NULL.
pub fn known_columns(cells: &[Sortable]) -> u32 {
    let bit = |(column, cell): (usize, &Sortable)| u32::from(**cell != *NULL_CELL) << column;
    cells.iter().enumerate().map(bit).sum()
}

pub fn is_ordered(cell: &[u8]) -> bool {
    cell.starts_with(ORDERED)
}

/// The places with a value between two times.
pub fn during(value: &[u8], (first_ms, last_ms): (i64, i64)) -> Places {
    (value.into(), first_ms, 0)..=(value.into(), last_ms, NONE)
}

/// The places with a value.
pub fn point(value: &[u8]) -> Places {
    during(value, (i64::MIN, i64::MAX))
}

/// The places whose first cell is neither NULL nor NaN.
pub fn ordered() -> Places {
    (ORDERED.into(), 0, 0)..=(AFTER_ALL.into(), 0, 0)
}

/// All places of a view that has columns, by the kind of their first cell.
pub fn everywhere() -> Vec<Places> {
    let starting = |start: &[u8], next: &[u8]| -> Places {
        (start.into(), i64::MIN, 0)..=(next.into(), i64::MIN, 0)
    };
    vec![
        starting(NULL_CELL, NAN_CELL),
        starting(NAN_CELL, ORDERED),
        ordered(),
    ]
}
