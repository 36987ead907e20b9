//! Searched CASE over scalar types.
//!
//! DataFusion filters its input for every WHEN. Here a condition or result that costs little is
//! evaluated for all rows, and the results are merged once.

use std::fmt;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BooleanBufferBuilder, PrimitiveArray,
    RecordBatch, downcast_primitive, new_null_array,
};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, Schema};
use datafusion_common::Result;
use datafusion_expr::ColumnarValue;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::CaseExpr;
use itertools::chain;

use super::build::literal;
use super::{Expr, guard, is_conjunction};

#[derive(Debug, PartialEq, Eq, Hash)]
struct Case {
    definition: Arc<CaseExpr>,
    data_type: DataType,
}

/// The node that evaluates a CASE.
pub(crate) fn node(definition: CaseExpr, input: &Schema) -> Expr {
    let definition = Arc::new(definition);
    match supported_type(&definition, input) {
        Some(data_type) => Arc::new(Case {
            definition,
            data_type,
        }),
        None => definition,
    }
}

/// The definition of a CASE, whichever node evaluates it.
pub(crate) fn definition(expr: &Expr) -> Option<&CaseExpr> {
    match expr.downcast_ref::<Case>() {
        Some(case) => Some(&case.definition),
        None => expr.downcast_ref(),
    }
}

fn supported_type(case: &CaseExpr, input: &Schema) -> Option<DataType> {
    let data_type = case.data_type(input).ok()?;
    let has_type =
        |expr: &Expr, wanted: &DataType| expr.data_type(input).is_ok_and(|it| it == *wanted);
    let branches = case.when_then_expr();
    let results = || chain(branches.iter().map(|(_, then)| then), case.else_expr());
    // DataFusion has a kernel for the choice between two constants, but a NULL does not end an AND there.
    let is_choice = matches!(branches, [(when, _)] if !is_conjunction(when))
        && results().all(|result| literal(result).is_some());
    let is_supported = case.expr().is_none()
        && !is_choice
        && (data_type.is_primitive() || matches!(data_type, DataType::Utf8 | DataType::Boolean))
        && branches
            .iter()
            .all(|(when, _)| has_type(when, &DataType::Boolean))
        && results().all(|result| has_type(result, &data_type));
    is_supported.then_some(data_type)
}

/// The result of one branch.
struct Part {
    rows: BooleanBuffer,
    values: ArrayRef,
    layout: Layout,
}

/// Which rows a part has values for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Constant,
    AllRows,
    OwnRows,
}

impl Part {
    fn evaluate(result: &Expr, batch: &RecordBatch, rows: BooleanBuffer) -> Result<Self> {
        // If it overflows, that may be in rows of other branches.
        let (value, layout) = if guard::is_cheap(result)
            && let Ok(value) = result.evaluate(batch)
        {
            (value, Layout::AllRows)
        } else {
            let own = guard::only_rows(result, batch, &rows)?;
            (result.evaluate(&own)?, Layout::OwnRows)
        };
        let (values, layout) = match value {
            ColumnarValue::Array(values) => (values, layout),
            ColumnarValue::Scalar(value) => (value.to_array()?, Layout::Constant),
        };
        Ok(Self {
            rows,
            values,
            layout,
        })
    }

    /// Calls `each` with every row of the part and the index of its value.
    #[inline]
    fn visit(&self, mut each: impl FnMut(usize, usize)) {
        let rows = self.rows.set_indices();
        match self.layout {
            Layout::Constant => rows.for_each(|row| each(row, 0)),
            Layout::AllRows => rows.for_each(|row| each(row, row)),
            Layout::OwnRows => rows.enumerate().for_each(|(index, row)| each(row, index)),
        }
    }

    /// Those of its rows that are not NULL.
    fn valid_rows(&self) -> BooleanBuffer {
        match self.values.nulls() {
            None => self.rows.clone(),
            Some(valid) if self.layout == Layout::AllRows => &self.rows & valid.inner(),
            Some(valid) => {
                let mut rows = BooleanBufferBuilder::new(self.rows.len());
                rows.advance(self.rows.len());
                self.visit(|row, index| rows.set_bit(row, valid.is_valid(index)));
                rows.finish()
            }
        }
    }
}

impl Case {
    fn merge(&self, parts: &[Part], rows: usize) -> Result<ArrayRef> {
        macro_rules! primitives {
            ($type:ty) => {
                Ok(merge_primitives::<$type>(parts, rows, &self.data_type))
            };
        }
        downcast_primitive! {
            self.data_type => (primitives),
            _ => {
                let null = new_null_array(&self.data_type, 1);
                let mut sources: Vec<&dyn Array> = parts.iter().map(|it| it.values.as_ref()).collect();
                if parts.iter().map(|part| part.rows.count_set_bits()).sum::<usize>() < rows {
                    sources.push(&null);
                }
                let mut places = vec![(parts.len(), 0); rows];
                for (source, part) in parts.iter().enumerate() {
                    part.visit(|row, index| places[row] = (source, index));
                }
                Ok(interleave(&sources, &places)?)
            }
        }
    }
}

fn merge_primitives<T: ArrowPrimitiveType>(
    parts: &[Part],
    rows: usize,
    data_type: &DataType,
) -> ArrayRef {
    // The largest part that has a value for every row is copied whole.
    let whole = parts.iter().filter(|part| part.layout == Layout::AllRows);
    let base = whole.max_by_key(|part| part.rows.count_set_bits());
    let mut merged = match base {
        Some(base) => base.values.as_primitive::<T>().values().to_vec(),
        None => vec![T::Native::default(); rows],
    };
    let mut valid = BooleanBuffer::new_unset(rows);
    for part in parts {
        valid = &valid | &part.valid_rows();
        if !base.is_some_and(|base| std::ptr::eq(base, part)) {
            let values = part.values.as_primitive::<T>().values();
            part.visit(|row, index| merged[row] = values[index]);
        }
    }
    let nulls = Some(NullBuffer::new(valid)).filter(|nulls| nulls.null_count() > 0);
    Arc::new(PrimitiveArray::<T>::new(merged.into(), nulls).with_data_type(data_type.clone()))
}

impl PhysicalExpr for Case {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(self.data_type.clone())
    }

    fn nullable(&self, input: &Schema) -> Result<bool> {
        self.definition.nullable(input)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let rows = batch.num_rows();
        if rows == 0 {
            return self.definition.evaluate(batch);
        }
        let branches = self.definition.when_then_expr().iter();
        let branches = branches.map(|(when, then)| (Some(when), then));
        let otherwise = self.definition.else_expr().map(|result| (None, result));
        let mut undecided = BooleanBuffer::new_set(rows);
        let mut parts = Vec::new();
        for (when, result) in branches.chain(otherwise) {
            let taken = match when {
                Some(when) => guard::true_rows(when, batch, &undecided)?,
                None => undecided.clone(),
            };
            match taken.count_set_bits() {
                0 => continue,
                count if count == rows => return result.evaluate(batch),
                _ => undecided = &undecided ^ &taken,
            }
            parts.push(Part::evaluate(result, batch, taken)?);
        }
        self.merge(&parts, rows).map(ColumnarValue::Array)
    }

    fn children(&self) -> Vec<&Expr> {
        self.definition.children()
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Expr>) -> Result<Expr> {
        let (branches, otherwise) = children.as_chunks::<2>();
        let branches = branches
            .iter()
            .map(|[when, then]| (when.clone(), then.clone()));
        let definition = CaseExpr::try_new(None, branches.collect(), otherwise.first().cloned())?;
        Ok(Arc::new(Self {
            definition: Arc::new(definition),
            data_type: self.data_type.clone(),
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.definition.fmt_sql(f)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.definition.fmt(f)
    }
}
