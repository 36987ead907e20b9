//! Moves computed columns that can fail to the operator that uses them.
//!
//! Flink merges a table's computed columns and a view's projection into the query, so a WHERE or
//! CASE there protects them. Weir's planner keeps separate operators, because savepoints identify
//! state by the plan. The task manager therefore rewrites each chain before it opens it; the
//! operators, their identities and the output of the chain stay the same.

mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use weir_dataflow::Result;
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_expr::codec::edit;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::calc::{decode, expression_of};

/// The graph as it is executed. A pair of operators that cannot be rewritten is left as it is, and
/// reports its own errors when it is opened.
pub fn for_execution(mut graph: v1::JobGraph) -> v1::JobGraph {
    let mut last_inputs = Vec::with_capacity(graph.vertices.len());
    for vertex in &mut graph.vertices {
        let edge = graph.edges.iter().find(|it| it.target_vertex == vertex.id);
        let mut input = edge.map(|edge| edge.schema.clone()).unwrap_or_default();
        for index in 1..vertex.chain.len() {
            if let [lower, upper] = &mut vertex.chain[index - 1..=index] {
                if let Ok(Some(rewritten)) = rewrite(lower, upper, &input) {
                    (*lower, *upper) = rewritten;
                }
                input.clone_from(&lower.output_schema);
            }
        }
        last_inputs.push(input);
    }
    for (index, input) in last_inputs.iter().enumerate() {
        if let Ok(Some(guarded)) = shared::guard(&graph, &graph.vertices[index], input)
            && let Some(last) = graph.vertices[index].chain.last_mut()
        {
            *last = guarded;
        }
    }
    graph
}

fn rewrite(
    lower: &v1::Operator,
    upper: &v1::Operator,
    input: &[u8],
) -> Result<Option<(v1::Operator, v1::Operator)>> {
    let Some(Kind::Calc(calc)) = &upper.kind else {
        return Ok(None);
    };
    let output = decode_schema(&lower.output_schema)?;
    let (kind, schema, calc) = match &lower.kind {
        Some(Kind::Source(source)) => {
            let Some((source, deferred)) = split_source(source, &output)? else {
                return Ok(None);
            };
            let calc = deferred.merged_into(calc, &output)?;
            (Kind::Source(source), deferred.schema, calc)
        }
        Some(Kind::Calc(first)) => {
            let input = decode_schema(input)?;
            let Some(mut deferred) = split(&first.projection, &input, &output, &upsert_key(upper))?
            else {
                return Ok(None);
            };
            let test = first.provisional.as_ref();
            let provisional = test.map(|test| deferred.pass_on(test));
            let first = v1::Calc {
                projection: deferred.early.clone(),
                ..first.clone()
            };
            let calc = v1::Calc {
                provisional,
                ..deferred.merged_into(calc, &output)?
            };
            (Kind::Calc(first), deferred.schema, calc)
        }
        Some(Kind::Unnest(unnest)) if !calc.projection.is_empty() && unnest.condition.is_none() => {
            let schema = without_unread(calc, &output, decode_schema(input)?.fields().len())?;
            (Kind::Unnest(unnest.clone()), schema, calc.clone())
        }
        _ => return Ok(None),
    };
    // Merging can exceed the limit on nesting.
    for expr in expressions(&calc) {
        decode(expr, &schema)?;
    }
    let (mut lower, mut upper) = (lower.clone(), upper.clone());
    (lower.kind, lower.output_schema) = (Some(kind), encode_schema(&schema));
    upper.kind = Some(Kind::Calc(calc));
    Ok(Some((lower, upper)))
}

/// The input columns by which an operator finds the rows that it holds.
fn upsert_key(operator: &v1::Operator) -> BTreeSet<usize> {
    let keys = operator.holding.iter().flat_map(|it| &it.upsert_key);
    let columns = keys.flat_map(|key| &key.columns);
    columns.map(|column| *column as usize).collect()
}

/// A projection in two steps.
pub(crate) struct Deferred {
    /// The columns that cannot fail, in their places, followed by the inputs of the others.
    early: Vec<v1::NamedExpr>,
    /// The output of `early`.
    pub schema: SchemaRef,
    /// The columns that can fail, over `schema`.
    late: BTreeMap<usize, v1::Expr>,
    /// A source's filter that reads one of them, over the original columns.
    filter: Option<v1::Expr>,
}

impl Deferred {
    /// `calc`, which reads the original `columns`, as an operator over [`Self::schema`].
    pub fn merged_into(&self, calc: &v1::Calc, columns: &Schema) -> Result<v1::Calc> {
        let inline = |expr: &v1::Expr| edit::substitute(expr, &|index| self.late.get(&index));
        let filter = match (&self.filter, &calc.filter) {
            (Some(first), Some(second)) => Some(edit::and(first, second)?),
            (first, second) => first.clone().or_else(|| second.clone()),
        };
        let mut projection = calc.projection.clone();
        if projection.is_empty() {
            let all = columns.fields().iter().enumerate();
            projection.extend(all.map(|(index, field)| reference(index, field)));
        }
        for column in &mut projection {
            column.expr = Some(inline(expression_of(column)?)?);
        }
        Ok(v1::Calc {
            filter: filter.as_ref().map(inline).transpose()?,
            projection,
            ..calc.clone()
        })
    }

    /// Computes a condition in the first step. Returns its column.
    fn pass_on(&mut self, condition: &v1::Expr) -> v1::Expr {
        let field = Field::new(&condition.text, DataType::Boolean, true);
        self.early.push(v1::NamedExpr {
            name: condition.text.clone(),
            expr: Some(condition.clone()),
        });
        let fields = [&self.schema.fields()[..], &[Arc::new(field)]].concat();
        self.schema = Arc::new(Schema::new(fields));
        edit::column(self.early.len() - 1, &condition.text)
    }
}

/// The source without its columns that can fail, except those that its watermark needs.
pub(crate) fn split_source(
    source: &v1::Source,
    output: &Schema,
) -> Result<Option<(v1::Source, Deferred)>> {
    let needed = watermark_columns(source)?;
    let read = decode_schema(source.projection_input())?;
    let Some(mut deferred) = split(&source.projection, &read, output, &needed)? else {
        return Ok(None);
    };
    let mut source = source.clone();
    source.projection.clone_from(&deferred.early);
    if let Some(filter) = &source.filter {
        let read = edit::columns_read(filter)?;
        let mut late = read.iter().filter_map(|index| deferred.late.get(index));
        let is_arithmetic = |expr: &v1::Expr| {
            decode(expr, &deferred.schema).is_ok_and(|expr| weir_expr::can_only_overflow(&expr))
        };
        // Arithmetic is cheap to repeat, and a connector needs the filter to skip files.
        if late.all(is_arithmetic) {
            let inlined = edit::substitute(filter, &|index| deferred.late.get(&index))?;
            source.filter = Some(inlined);
        } else {
            deferred.filter = source.filter.take();
        }
    }
    Ok(Some((source, deferred)))
}

fn watermark_columns(source: &v1::Source) -> Result<BTreeSet<usize>> {
    let dated = source.deletion_times.iter();
    let mut needed = BTreeSet::from_iter(dated.map(|times| times.time_column as usize));
    if let Some(watermark) = &source.watermark {
        needed.insert(watermark.time_column as usize);
        if let Some(expr) = &watermark.expr {
            needed.extend(edit::columns_read(expr)?);
        }
    }
    Ok(needed)
}

/// `None` if no column can be deferred. A volatile one cannot, because each use would evaluate it.
fn split(
    projection: &[v1::NamedExpr],
    input: &Schema,
    output: &Schema,
    needed: &BTreeSet<usize>,
) -> Result<Option<Deferred>> {
    let mut early = projection.to_vec();
    let mut fields = output.fields().to_vec();
    let mut passed: BTreeMap<usize, v1::Expr> = BTreeMap::new();
    let mut late = BTreeMap::new();
    for (index, (column, field)) in projection.iter().zip(output.fields()).enumerate() {
        let expr = expression_of(column)?;
        let decoded = decode(expr, input)?;
        let can_wait = !needed.contains(&index)
            && weir_expr::can_fail(&decoded)
            && !weir_expr::is_volatile(&decoded)
            && decoded.data_type(input).ok().as_ref() == Some(field.data_type());
        if !can_wait {
            continue;
        }
        for read in edit::columns_read(expr)? {
            if let Some(field) = input.fields().get(read)
                && !passed.contains_key(&read)
            {
                passed.insert(read, edit::column(fields.len(), field.name()));
                early.push(reference(read, field));
                fields.push(Arc::clone(field));
            }
        }
        late.insert(index, edit::substitute(expr, &|read| passed.get(&read))?);
        early[index].expr = Some(edit::null()?);
        fields[index] = placeholder(field);
    }
    Ok((!late.is_empty()).then(|| Deferred {
        early,
        schema: Arc::new(Schema::new(fields)),
        late,
        filter: None,
    }))
}

/// UNNEST copies its `input_columns` for each element, the collection itself included. It skips
/// those that have the type NULL.
fn without_unread(calc: &v1::Calc, columns: &Schema, input_columns: usize) -> Result<SchemaRef> {
    let mut read = BTreeSet::new();
    for expr in expressions(calc) {
        read.extend(edit::columns_read(expr)?);
    }
    let mut fields = columns.fields().to_vec();
    for (index, field) in fields.iter_mut().enumerate().take(input_columns) {
        if !read.contains(&index) {
            *field = placeholder(field);
        }
    }
    Ok(Arc::new(Schema::new(fields)))
}

fn expressions(calc: &v1::Calc) -> impl Iterator<Item = &v1::Expr> {
    let columns = calc.projection.iter().flat_map(|column| &column.expr);
    calc.filter.iter().chain(columns)
}

fn reference(index: usize, field: &Field) -> v1::NamedExpr {
    v1::NamedExpr {
        name: field.name().clone(),
        expr: Some(edit::column(index, field.name())),
    }
}

fn placeholder(field: &Field) -> Arc<Field> {
    Arc::new(Field::new(field.name(), DataType::Null, true))
}
