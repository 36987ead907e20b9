//! Filter, then projection: stateless, keeps the kinds of rows.

use std::sync::Arc;

use arrow::array::BooleanArray;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::Column;
use datafusion_physical_expr::utils::collect_columns;
use weir_dataflow::held::HeldRows;
use weir_dataflow::row_problems::Bisected;
use weir_dataflow::schema::rows_of;
use weir_dataflow::{Batch, Error, OpenContext, OperatorInfo, Output, Result, RowKind};
use weir_expr::ExprError;
use weir_expr::eval::{
    Projector, Selection, conform, evaluate, evaluate_predicate, with_fitting_rows,
};
use weir_proto::v1;

use crate::backlog::{Backlog, Producer};
use crate::defer;
use crate::failed_rows::FailedRows;
use crate::holding::{Change, Failing};
use crate::input::schemas;
use crate::page::Page;
use crate::placeholders::placeholders;
use crate::postponed::Postponing;

/// Longer lists of expressions are cut off in messages.
const DESCRIBED_CHARS: usize = 200;

/// `WHERE` and `SELECT` over the columns of one input.
pub(crate) struct Calc {
    step: Step,
    description: String,
    failed: FailedRows,
    /// What CURRENT_WATERMARK returns. A source sets that itself.
    watermark_ms: Option<i64>,
    /// See [`v1::Calc::provisional`].
    is_provisional: Option<Arc<dyn PhysicalExpr>>,
    /// Empty if the columns pass as they are.
    columns: Vec<Arc<dyn PhysicalExpr>>,
    output: SchemaRef,
}

/// The result for some rows, if any pass the filter.
type Part = Result<Option<Batch>>;

/// What is done with a batch.
enum Step {
    /// WHERE and SELECT.
    Both(Selection),
    Select(Projector),
    /// Columns pass as they are.
    Where(Arc<dyn PhysicalExpr>),
    /// An optional WHERE, and a SELECT that postpones failures.
    Postponing(Option<Arc<dyn PhysicalExpr>>, Postponing),
    Nothing,
}

/// A batch that is evaluated in slices if its results are too large.
pub(crate) struct Slices {
    batch: Batch,
    start: usize,
    rows: usize,
}

impl Calc {
    fn new(
        spec: &v1::Calc,
        input: &Schema,
        output: SchemaRef,
        info: &OperatorInfo,
    ) -> Result<Self> {
        let filter = decode_optional(spec.filter.as_ref(), input)?;
        let exprs = decode_all(&spec.projection, input)?;
        let computed = exprs.iter().filter(|expr| !expr.children().is_empty());
        let computed: Vec<String> = computed.map(ToString::to_string).collect();
        let description = computed.join(", ").chars().take(DESCRIBED_CHARS).collect();
        let columns = exprs.clone();
        let schema = Arc::clone(&output);
        let step = match (filter, exprs.is_empty()) {
            (filter, _) if !spec.postponed.is_empty() => {
                Step::Postponing(filter, Postponing::new(&exprs, &spec.postponed, schema)?)
            }
            (Some(filter), false) => Step::Both(Selection::new(filter, exprs, schema)?),
            (None, false) => Step::Select(Projector::new(exprs, schema)?),
            (Some(filter), true) => Step::Where(filter),
            (None, true) => Step::Nothing,
        };
        Ok(Self {
            step,
            description,
            failed: FailedRows::new(info),
            watermark_ms: None,
            is_provisional: decode_optional(spec.provisional.as_ref(), input)?,
            columns,
            output,
        })
    }

    fn set_watermark(&self) {
        if let Some(watermark_ms) = self.watermark_ms {
            weir_expr::functions::set_watermark(watermark_ms);
        }
    }

    /// The outer error is that of an expression, after which fewer rows may be tried.
    fn apply(&self, batch: &Batch) -> weir_expr::Result<Part> {
        let filtered = |filter: &Arc<dyn PhysicalExpr>| {
            evaluate_predicate(filter.as_ref(), batch.data()).map(|mask| keep(batch.clone(), &mask))
        };
        Ok(match &self.step {
            Step::Both(selection) => {
                let (mask, rows) = selection.select(batch.data())?;
                match batch.with_data(rows).and_then(|rows| keep(rows, &mask)) {
                    Ok(Some(kept)) => kept.with_data(selection.project(kept.data())?).map(Some),
                    other => other,
                }
            }
            Step::Select(projector) => {
                let data = projector.apply_whole(batch.data())?;
                batch.with_data(data).map(Some)
            }
            Step::Where(filter) => filtered(filter)?,
            Step::Postponing(filter, projection) => {
                let kept = match filter {
                    Some(filter) => filtered(filter)?,
                    None => Ok(Some(batch.clone())),
                };
                match kept {
                    Ok(Some(kept)) => kept.with_data(projection.apply(kept.data())?).map(Some),
                    other => other,
                }
            }
            Step::Nothing => Ok(Some(batch.clone())),
        })
    }

    /// As [`Self::apply`], without the rows that fail.
    fn apply_tolerantly(&self, batch: &Batch) -> weir_expr::Result<Part> {
        let Some(held) = self.failed.held() else {
            return self
                .failed
                .isolate_joined(batch, |rows| self.apply(rows), join);
        };
        let found = self.failed.split_changes(batch.num_rows(), |rows| {
            Ok((
                rows.start,
                self.apply(&batch.slice(rows.start, rows.len()))?,
            ))
        })?;
        Ok(self.hold(held, batch, found))
    }

    /// `found` has each part with the index of its first row.
    fn hold(
        &self,
        held: &HeldRows,
        batch: &Batch,
        found: Bisected<(usize, Part), ExprError>,
    ) -> Part {
        let failing = Failing::new(batch.data(), &found.failures);
        let mut parts = found.results;
        if let Some(key) = held.upsert_key() {
            for row in failing.hold_by_key(held, key, batch)? {
                parts.push((row, self.deletion(&batch.slice(row, 1), key)));
            }
            parts.sort_by_key(|(start, _)| *start);
        } else if !failing.errors.is_empty() {
            let test = self.is_provisional.as_deref();
            let provisional = test.map(|test| evaluate_predicate(test, batch.data()));
            let provisional = provisional.transpose()?;
            failing.hold_by_row(held, |row| Change {
                is_provisional: provisional.as_ref().is_some_and(|mask| mask.value(row)),
                ..Change::of(batch.kind(row))
            })?;
        }
        join(parts.into_iter().map(|(_, part)| part).collect())
    }

    /// Deletes the key of a failing row. Nothing was emitted for a key that makes a column fail by itself.
    fn deletion(&self, row: &Batch, key: &[u32]) -> Part {
        let mut columns = Vec::with_capacity(self.columns.len());
        for (expr, field) in self.columns.iter().zip(self.output.fields()) {
            let value = evaluate(expr.as_ref(), row.data()).and_then(|value| conform(value, field));
            let is_in_key = |column: &Column| key.contains(&(column.index() as u32));
            columns.push(match value {
                Ok(value) => value,
                Err(_) if collect_columns(expr).iter().all(is_in_key) => return Ok(None),
                Err(_) => placeholders(field.data_type(), field.is_nullable(), 1)?,
            });
        }
        let rows = if columns.is_empty() {
            row.data().clone()
        } else {
            rows_of(&self.output, columns, 1)?
        };
        Batch::with_kinds(rows, vec![RowKind::Delete]).map(Some)
    }
}

fn join(mut parts: Vec<Part>) -> Part {
    if parts.len() == 1 {
        return parts.remove(0);
    }
    let parts = parts.into_iter().filter_map(Result::transpose);
    let parts: Vec<Batch> = parts.collect::<Result<_>>()?;
    (!parts.is_empty())
        .then(|| Batch::concat(&parts))
        .transpose()
}

impl Producer for Calc {
    type Spec = v1::Calc;
    type Input = Slices;

    /// An empty projection passes the columns as they are.
    fn open(spec: &Self::Spec, context: &OpenContext) -> Result<Self> {
        let [input] = schemas(context)?;
        let output = Arc::clone(&context.output_schema);
        Ok(Self {
            watermark_ms: Some(i64::MIN),
            ..Self::new(spec, input, output, &context.info)?
        })
    }

    fn input(&mut self, batch: Batch, _: i64) -> Result<Slices> {
        Ok(Slices {
            start: 0,
            rows: batch.num_rows(),
            batch,
        })
    }

    /// The size of a result is not known in advance, so its limit is that of [`with_fitting_rows`].
    fn next_part(&self, input: &mut Slices, _: Page) -> Result<(Option<Batch>, bool)> {
        self.set_watermark();
        let Slices { batch, start, rows } = input;
        *rows = (*rows).min(batch.num_rows() - *start);
        let part = with_fitting_rows(rows, |rows| match rows {
            0 => Ok(Ok(None)),
            _ if rows == batch.num_rows() => self.apply_tolerantly(batch),
            _ => self.apply_tolerantly(&batch.slice(*start, rows)),
        })??;
        *start += *rows;
        Ok((part, *start == batch.num_rows()))
    }

    fn describe(&self) -> &str {
        &self.description
    }

    fn watermark(&mut self, watermark_ms: i64) -> Result<i64> {
        self.watermark_ms = Some(watermark_ms);
        Ok(watermark_ms)
    }
}

/// Keeps the rows for which the mask is true, without a copy if that is all of them.
fn keep(batch: Batch, mask: &BooleanArray) -> Result<Option<Batch>> {
    match mask.true_count() {
        0 => Ok(None),
        kept if kept == mask.len() => Ok(Some(batch)),
        _ => {
            let rows = weir_expr::filter_rows(batch.data(), mask)?;
            if batch.kinds().is_none() {
                return Ok(Some(Batch::inserts(rows)));
            }
            let kinds = batch.with_data(batch.data().project(&[])?)?.filter(mask)?;
            kinds.with_data(rows).map(Some)
        }
    }
}

/// An expression of the graph, ready to evaluate over `schema`.
pub(crate) fn decode(expr: &v1::Expr, schema: &Schema) -> Result<Arc<dyn PhysicalExpr>> {
    weir_expr::codec::decode(expr, schema).map_err(|error| {
        Error::Config(format!("cannot read the expression {}: {error}", expr.text))
    })
}

pub(crate) fn decode_optional(
    expr: Option<&v1::Expr>,
    schema: &Schema,
) -> Result<Option<Arc<dyn PhysicalExpr>>> {
    expr.map(|expr| decode(expr, schema)).transpose()
}

pub(crate) fn expression_of(column: &v1::NamedExpr) -> Result<&v1::Expr> {
    let missing = || Error::Config(format!("column '{}' has no expression", column.name));
    column.expr.as_ref().ok_or_else(missing)
}

fn decode_all(exprs: &[v1::NamedExpr], input: &Schema) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
    let decoded = exprs.iter().map(|it| decode(expression_of(it)?, input));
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

/// The expressions of a source, on either side of its watermark.
#[derive(Default)]
pub(crate) struct SourceSteps {
    /// The columns that are computed for every row.
    pub projector: Option<Projector>,
    /// The watermark, over the output of `projector`.
    pub watermark: Option<Arc<dyn PhysicalExpr>>,
    pub finish: SourceFinish,
}

/// A source's filter, and the columns that are computed only for the rows that pass it.
#[derive(Default)]
pub(crate) struct SourceFinish(Option<Backlog<Calc>>);

impl SourceSteps {
    pub fn new(source: &v1::Source, read: &Schema, context: &OpenContext) -> Result<Self> {
        let output = &context.output_schema;
        let only_filter = |source: &v1::Source| v1::Calc {
            filter: source.filter.clone(),
            ..v1::Calc::default()
        };
        let (finish, projected, source) = match defer::split_source(source, output)? {
            Some((source, deferred)) => {
                let finish = deferred.merged_into(&only_filter(&source), output)?;
                (finish, deferred.schema, source)
            }
            None => (only_filter(source), Arc::clone(output), source.clone()),
        };
        let projector = match source.projection.as_slice() {
            [] => None,
            exprs => Some(decode_projection(exprs, read, &projected)?),
        };
        let watermark = source.watermark.and_then(|watermark| watermark.expr);
        let watermark = watermark.map(|expr| decode(&expr, &projected));
        let finish = Calc::new(&finish, &projected, Arc::clone(output), &context.info)?;
        let finish = Some(finish).filter(|calc| !matches!(calc.step, Step::Nothing));
        Ok(Self {
            projector,
            watermark: watermark.transpose()?,
            finish: SourceFinish(finish.map(|calc| Backlog::new(calc, context))),
        })
    }
}

impl SourceFinish {
    pub fn emit(&mut self, batch: Batch, out: &mut dyn Output) -> Result<()> {
        let Some(backlog) = &mut self.0 else {
            return out.emit(batch);
        };
        backlog.push(batch, 0, out)?;
        backlog.emit_all(out)
    }
}
