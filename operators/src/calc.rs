//! Filter, then projection: stateless, keeps the kinds of rows.

use arrow::array::{Array, BooleanArray};
use arrow::datatypes::Schema;
use std::sync::Arc;

use datafusion_physical_expr::PhysicalExpr;
use weir_dataflow::{Batch, Context, Error, KeyedState, OpenContext, Operator, Result};
use weir_expr::eval::{Projector, Selection};
use weir_proto::v1;

/// `WHERE` and `SELECT` over the columns of one input.
pub struct CalcOperator {
    spec: v1::Calc,
    watermark_ms: i64,
    step: Step,
}

/// What is done with a batch.
enum Step {
    /// WHERE and SELECT.
    Both(Selection),
    Select(Projector),
    /// Columns pass as they are.
    Where(Arc<dyn PhysicalExpr>),
    Nothing,
}

impl CalcOperator {
    /// An empty projection passes the columns as they are.
    pub fn new(spec: v1::Calc) -> Self {
        Self {
            spec,
            watermark_ms: i64::MIN,
            step: Step::Nothing,
        }
    }
}

/// An expression of the graph, ready to evaluate over `schema`.
pub(crate) fn decode(expr: &v1::Expr, schema: &Schema) -> Result<Arc<dyn PhysicalExpr>> {
    weir_expr::codec::decode(expr, schema).map_err(|error| {
        Error::Config(format!("cannot read the expression {}: {error}", expr.text))
    })
}

fn decode_all(exprs: &[v1::NamedExpr], input: &Schema) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
    let decoded = exprs.iter().map(|named| {
        let expr = named
            .expr
            .as_ref()
            .ok_or_else(|| Error::Config(format!("column '{}' has no expression", named.name)))?;
        decode(expr, input)
    });
    decoded.collect()
}

/// Named expressions of the graph as one projector onto `output`.
pub(crate) fn decode_projection(
    exprs: &[v1::NamedExpr],
    input: &Schema,
    output: &Schema,
) -> Result<Projector> {
    Projector::new(decode_all(exprs, input)?, Arc::new(output.clone())).map_err(expression_error)
}

pub(crate) fn expression_error(error: weir_expr::ExprError) -> Error {
    Error::Expression(error.to_string())
}

/// Keeps the rows for which the filter is true. The same batch comes back, without a copy, if that is all of them.
pub(crate) fn apply_filter(filter: &Arc<dyn PhysicalExpr>, batch: Batch) -> Result<Batch> {
    let mask = weir_expr::eval::evaluate_predicate(filter.as_ref(), batch.data())
        .map_err(expression_error)?;
    keep(batch, &mask)
}

fn keep(batch: Batch, mask: &BooleanArray) -> Result<Batch> {
    if mask.null_count() == 0 && mask.true_count() == mask.len() {
        return Ok(batch);
    }
    batch.filter(mask)
}

impl Operator for CalcOperator {
    fn open(&mut self, context: OpenContext, _: &mut dyn KeyedState) -> Result<()> {
        let Some(input) = context.input_schemas.first() else {
            return Err(Error::Internal("a calc without an input".to_owned()));
        };
        let filter = self.spec.filter.as_ref();
        let filter = filter.map(|expr| decode(expr, input)).transpose()?;
        let projection = match self.spec.projection.as_slice() {
            [] => None,
            exprs => Some(decode_all(exprs, input)?),
        };
        let output = context.output_schema;
        self.step = match (filter, projection) {
            (Some(filter), Some(exprs)) => {
                Step::Both(Selection::new(filter, exprs, output).map_err(expression_error)?)
            }
            (None, Some(exprs)) => {
                Step::Select(Projector::new(exprs, output).map_err(expression_error)?)
            }
            (Some(filter), None) => Step::Where(filter),
            (None, None) => Step::Nothing,
        };
        Ok(())
    }

    fn process(&mut self, _: usize, batch: Batch, context: &mut Context<'_>) -> Result<()> {
        weir_expr::functions::set_watermark(self.watermark_ms);
        let result = match &self.step {
            Step::Both(selection) => {
                let selected = selection.select(batch.data());
                let (mask, rows) = selected.map_err(expression_error)?;
                let kept = keep(batch.with_data(rows)?, &mask)?;
                if kept.num_rows() == 0 {
                    return Ok(());
                }
                let data = selection.project(kept.data()).map_err(expression_error)?;
                kept.with_data(data)?
            }
            Step::Select(projector) => {
                batch.with_data(projector.apply(batch.data()).map_err(expression_error)?)?
            }
            Step::Where(filter) => apply_filter(filter, batch)?,
            Step::Nothing => batch,
        };
        match result.num_rows() {
            0 => Ok(()),
            _ => context.out.emit(result),
        }
    }

    fn watermark(&mut self, watermark_ms: i64, _: &mut Context<'_>) -> Result<i64> {
        self.watermark_ms = watermark_ms;
        Ok(watermark_ms)
    }
}
