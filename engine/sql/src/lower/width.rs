//! Lets sums and other exact numbers that can exceed their type travel between operators in a wider one.
//!
//! It runs on the finished operators, so it affects neither their identities nor the declared types. An expression reads such a
//! column through a cast to its declared type, which fails only if nothing around that cast takes a wide number.
//!
//! The width in which an operator stores a column does not depend on the operators after it, so editing those keeps the state.

mod columns;

use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion_physical_expr::expressions::Column;
use itertools::izip;
use weir_dataflow::agg::{self, Variance};
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_expr::codec::{decode, edit};
use weir_expr::width::{Width, declared_if_wide, has_room};
use weir_proto::v1;
use weir_proto::v1::match_value::Pick;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use super::forward;
use super::identity::meaning;
use crate::error::{Result, SqlError};
use crate::rel::operator::{Node, NodeId};

/// Gives the operators wide columns, and adds a Calc wherever a consumer needs other widths than its input has.
pub(super) fn settle(nodes: Vec<Node>) -> Result<Vec<Node>> {
    let wanted = wanted_widths(&nodes)?;
    let mut settled = Vec::with_capacity(nodes.len());
    let mut places = Vec::with_capacity(nodes.len());
    for (mut node, wanted) in nodes.into_iter().zip(wanted) {
        for input in &mut node.inputs {
            input.from = places[input.from];
        }
        let input = adapt_inputs(&mut node, &mut settled)?;
        if !node.schema.is_empty() {
            let mut output = fields(&node.schema)?;
            widen_output(&mut node, &input, &mut output, &wanted, &settled)?;
            node.schema = encode_schema(&Schema::new(output));
        }
        places.push(settled.len());
        settled.push(node);
    }
    Ok(settled)
}

fn fields(schema: &[u8]) -> Result<Vec<Field>> {
    if schema.is_empty() {
        return Ok(Vec::new());
    }
    let schema = decode_schema(schema).map_err(SqlError::of)?;
    Ok(fields_of(&schema))
}

fn fields_of(schema: &Schema) -> Vec<Field> {
    Vec::from_iter(schema.fields().iter().map(|field| Field::clone(field)))
}

/// Finds for each column of each node the most that one of its consumers has a use for.
fn wanted_widths(nodes: &[Node]) -> Result<Vec<Vec<Width>>> {
    let declared = |node: &Node| Ok(vec![Width::Declared; fields(&node.schema)?.len()]);
    let mut wanted = nodes.iter().map(declared).collect::<Result<Vec<_>>>()?;
    for (id, node) in nodes.iter().enumerate().rev() {
        for input in &node.inputs {
            let own = match &node.kind {
                Kind::Calc(calc) => {
                    let schema = nodes[input.from].decoded_schema()?;
                    wanted_by_calc(calc, &schema, &wanted[id])?
                }
                other => columns::capacities(other, input.target, wanted[input.from].len()),
            };
            for (width, own) in wanted[input.from].iter_mut().zip(own) {
                *width = own.max(*width);
            }
        }
    }
    Ok(wanted)
}

/// A column that is only passed on for every row needs no more than the Calc's own consumers do.
fn wanted_by_calc(calc: &v1::Calc, input: &SchemaRef, output: &[Width]) -> Result<Vec<Width>> {
    if calc.filter.is_some() {
        return Ok(vec![Width::Full; input.fields().len()]);
    }
    let mut wanted = vec![Width::Declared; input.fields().len()];
    for (column, width) in calc.projection.iter().zip(output) {
        let Some(expr) = &column.expr else { continue };
        let read = edit::columns_read(expr).map_err(SqlError::of)?;
        if !read.iter().any(|at| has_room(input.field(*at).data_type())) {
            continue;
        }
        let decoded = decode(expr, input).map_err(SqlError::of)?;
        match decoded.downcast_ref::<Column>().map(Column::index) {
            Some(at) => wanted[at] = wanted[at].max(*width),
            None => read.into_iter().for_each(|at| wanted[at] = Width::Full),
        }
    }
    Ok(wanted)
}

/// Brings all edges of each input to the widths that the node can take. Returns the columns of its inputs side by side.
fn adapt_inputs(node: &mut Node, settled: &mut Vec<Node>) -> Result<Vec<Field>> {
    let edges = node.inputs.iter();
    let edges = edges.map(|input| fields(&settled[input.from].schema));
    let edges = edges.collect::<Result<Vec<_>>>()?;
    let count = node.inputs.iter().map(|input| input.target + 1).max();
    let mut given = vec![Vec::new(); count.unwrap_or(0) as usize];
    for (input, edge) in node.inputs.iter().zip(&edges) {
        let widths = &mut given[input.target as usize];
        widths.resize(edge.len(), Width::Declared);
        for (width, field) in widths.iter_mut().zip(edge) {
            *width = Width::of(field).max(*width);
        }
    }
    let taken = columns::taken(&node.kind, given);
    let mut inputs = vec![Vec::new(); taken.len()];
    for (input, edge) in node.inputs.iter_mut().zip(edges) {
        let widths = edge.iter().zip(&taken[input.target as usize]);
        let adapted = Vec::from_iter(widths.map(|(field, width)| width.field(field)));
        if adapted != edge {
            settled.push(adapter(settled, input.from, &edge, &adapted)?);
            input.from = settled.len() - 1;
        }
        inputs[input.target as usize] = adapted;
    }
    Ok(inputs.concat())
}

/// A Calc that gives the columns of a node other widths.
fn adapter(nodes: &[Node], from: NodeId, input: &[Field], output: &[Field]) -> Result<Node> {
    let mut projection = Vec::with_capacity(input.len());
    for (index, given, wanted) in izip!(0.., input, output) {
        let mut expr = edit::column(index, given.name());
        if given != wanted {
            expr = edit::cast(&expr, wanted.data_type()).map_err(SqlError::of)?;
        }
        projection.push(v1::NamedExpr {
            name: given.name().clone(),
            expr: Some(expr),
        });
    }
    let calc = Kind::Calc(v1::Calc {
        projection,
        ..Default::default()
    });
    let before = &nodes[from];
    Ok(Node {
        schema: encode_schema(&Schema::new(output.to_vec())),
        inputs: forward(&[from]),
        single: before.single,
        own_parallelism: before.own_parallelism,
        updating: before.updating,
        every_change: before.every_change,
        bounded: before.bounded,
        ..Node::new(calc, "Calc".to_owned(), meaning::WIDTH.to_owned())
    })
}

/// Gives the node's columns their widths, and adapts its expressions to them and to those of its `input`.
fn widen_output(
    node: &mut Node,
    input: &[Field],
    output: &mut Vec<Field>,
    wanted: &[Width],
    settled: &[Node],
) -> Result<()> {
    let schema = || Schema::new(input.to_vec());
    // The calls of a GLOBAL phase name the input columns of the LOCAL one.
    let arguments = |phase: Phase| match phase {
        Phase::Global => {
            let local = &settled[node.inputs[0].from];
            fields(&settled[local.inputs[0].from].schema)
        }
        _ => Ok(input.to_vec()),
    };
    match &mut node.kind {
        Kind::Source(source) => widen_source(source, output, wanted)?,
        Kind::Calc(calc) => {
            for condition in calc.filter.iter_mut().chain(&mut calc.provisional) {
                read_declared(condition, input)?;
            }
            widen_projection(&mut calc.projection, input, output, wanted)?;
        }
        Kind::GroupAggregate(spec) if spec.phase() == Phase::Local => {
            let partial = agg::group_local_output_schema(spec, &schema());
            *output = fields_of(&partial.map_err(SqlError::of)?);
        }
        Kind::WindowAggregate(spec) if spec.phase() == Phase::Local => {
            let partial = agg::local_output_schema(spec, &schema());
            *output = fields_of(&partial.map_err(SqlError::of)?);
        }
        Kind::GroupAggregate(spec) => {
            let first = spec.key_columns.len();
            let keys = spec.key_columns.iter().map(|key| &input[*key as usize]);
            pass_on(keys, output);
            let arguments = arguments(spec.phase())?;
            widen_results(
                &spec.aggregates,
                &arguments,
                &mut output[first..],
                &wanted[first..],
            );
        }
        Kind::WindowAggregate(spec) => {
            let first = spec.key_columns.len();
            let arguments = arguments(spec.phase())?;
            widen_results(
                &spec.aggregates,
                &arguments,
                &mut output[first..],
                &wanted[first..],
            );
        }
        Kind::OverAggregate(spec) => {
            let first = input.len();
            let calls = spec.calls.iter().flat_map(|over| &over.call);
            pass_on(input, output);
            widen_results(calls, input, &mut output[first..], &wanted[first..]);
        }
        Kind::MatchRecognize(spec) => {
            let first = spec.partition_columns.len();
            widen_pattern(spec, &mut output[first..], &wanted[first..])?;
        }
        other => {
            pass_on(input, output);
            if let Some(condition) = columns::condition(other) {
                read_declared(condition, input)?;
            }
        }
    }
    Ok(())
}

/// Gives the first columns of an output the widths of these.
fn pass_on<'a>(columns: impl IntoIterator<Item = &'a Field>, output: &mut [Field]) {
    for (field, given) in output.iter_mut().zip(columns) {
        *field = Width::of(given).field(field);
    }
}

fn widen_results<'a>(
    calls: impl IntoIterator<Item = &'a v1::AggregateCall>,
    input: &[Field],
    results: &mut [Field],
    wanted: &[Width],
) {
    for (call, result, wanted) in izip!(calls, results, wanted) {
        let argument = call.arguments.first().map(|at| &input[*at as usize]);
        let width = growth(&call.function).map(|most| most.min(*wanted));
        // Any other number lies among the arguments, so it needs their width.
        let width = width.or(argument.map(Width::of)).unwrap_or_default();
        *result = width.field(result);
    }
}

/// The most that the result of an aggregate function can have, if it can exceed all its arguments.
fn growth(function: &str) -> Option<Width> {
    match function {
        "SUM" => Some(Width::Full),
        // As a DECIMAL, the variance of integers would be rounded in another way.
        _ => Variance::of(function).map(|_| Width::Stored),
    }
}

fn widen_source(source: &mut v1::Source, output: &mut [Field], wanted: &[Width]) -> Result<()> {
    let mut wanted = wanted.to_vec();
    let watermark = source.watermark.as_ref().and_then(|it| it.expr.as_ref());
    for (reader, width) in [
        (source.filter.as_ref(), Width::Full),
        (watermark, Width::Declared),
    ] {
        let read = reader.map(edit::columns_read).transpose();
        for column in read.map_err(SqlError::of)?.unwrap_or_default() {
            wanted[column] = width;
        }
    }
    let last_step = source.python_steps.last();
    let read = fields(last_step.map_or(&source.read_schema, |step| &step.output_schema))?;
    widen_projection(&mut source.projection, &read, output, &wanted)?;
    let mut filter = source.filter.iter_mut();
    filter.try_for_each(|filter| read_declared(filter, output))
}

fn widen_pattern(
    spec: &mut v1::MatchRecognize,
    measures: &mut [Field],
    wanted: &[Width],
) -> Result<()> {
    let mut values = fields(&spec.value_schema)?;
    for (field, value) in values.iter_mut().zip(&spec.values) {
        if let Some(width) = growth(&value.function).filter(|_| value.pick() == Pick::Aggregate) {
            *field = width.field(field);
        }
    }
    for condition in spec.pattern.iter_mut().flat_map(|it| &mut it.condition) {
        read_declared(condition, &values)?;
    }
    widen_projection(&mut spec.measures, &values, measures, wanted)?;
    spec.value_schema = encode_schema(&Schema::new(values));
    Ok(())
}

fn widen_projection(
    projection: &mut [v1::NamedExpr],
    input: &[Field],
    output: &mut [Field],
    wanted: &[Width],
) -> Result<()> {
    let schema = Schema::new(input.to_vec());
    for (column, field, wanted) in izip!(projection, output, wanted) {
        let Some(expr) = &mut column.expr else {
            continue;
        };
        let passed = edit::as_column(expr).map(|at| &input[at as usize]);
        if passed.is_some_and(|given| Width::of(given) <= *wanted) {
            pass_on(passed, std::slice::from_mut(field));
            continue;
        }
        read_declared(expr, input)?;
        let wide = wanted.field(field);
        if wide != *field && weir_expr::can_exceed(&decode(expr, &schema).map_err(SqlError::of)?) {
            *expr = edit::cast(expr, wide.data_type()).map_err(SqlError::of)?;
            *field = wide;
        }
    }
    Ok(())
}

/// Makes an expression see the declared types of the columns that it reads.
fn read_declared(expr: &mut v1::Expr, input: &[Field]) -> Result<()> {
    let declared = |at: usize| Some(declared_if_wide(input.get(at)?)?.to_arrow());
    *expr = edit::cast_columns(expr, declared).map_err(SqlError::of)?;
    Ok(())
}
