//! What each kind of operator does to rows: the definitions of its output columns.

use std::collections::BTreeSet;

use arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use prost::Message as _;
use weir_dataflow::Result;
use weir_dataflow::agg::stored_name;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::{LogicalType, METADATA_KEY};
use weir_expr::width::{declared_if_wide, declared_type};
use weir_layout::tables::{PACKED_ROW, kind_text};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use crate::definition::{Definition, Op, Past, field, of_expression, settled};
use crate::fingerprint::fingerprint;

/// Whether snapshots describe the operator: it is a source or a sink, or has keyed state.
pub(crate) fn is_described(kind: &Kind) -> bool {
    let is_stateless = matches!(
        kind,
        Kind::Calc(_)
            | Kind::Unnest(_)
            | Kind::LookupJoin(_)
            | Kind::PythonCalc(_)
            | Kind::PythonCorrelate(_)
            | Kind::Hosted(_)
            | Kind::ChangelogConversion(_)
            | Kind::WindowAssign(_)
    );
    !is_stateless && local_keys(kind).is_none()
}

/// Whether a sink only shows or discards its rows.
pub(crate) fn keeps_no_rows(sink: &v1::Sink) -> bool {
    ["print", "blackhole", "collect"].contains(&sink.connector.as_str())
}

/// The key columns, if the operator is the LOCAL phase of an aggregation.
pub(crate) fn local_keys(kind: &Kind) -> Option<&[u32]> {
    match kind {
        Kind::GroupAggregate(spec) if spec.phase() == Phase::Local => Some(&spec.key_columns),
        Kind::WindowAggregate(spec) if spec.phase() == Phase::Local => Some(&spec.key_columns),
        _ => None,
    }
}

pub(crate) fn at(input: &[Definition], column: u32) -> Definition {
    input.get(column as usize).cloned().unwrap_or_default()
}

pub(crate) fn all_at(input: &[Definition], columns: &[u32]) -> Vec<Definition> {
    columns.iter().map(|column| at(input, *column)).collect()
}

fn project(input: &[Definition], projection: &[v1::NamedExpr]) -> Vec<Definition> {
    let items = projection.iter();
    items
        .map(|item| of_expression(item.expr.as_ref(), input))
        .collect()
}

/// One definition for each field, with its type.
pub(crate) fn fitted(mut columns: Vec<Definition>, schema: &Schema) -> Vec<Definition> {
    columns.resize(schema.fields().len(), Definition::default());
    let pairs = columns.into_iter().zip(schema.fields());
    pairs
        .map(|(column, field)| as_declared(column, field))
        .collect()
}

/// Leaves out the width in which a number travels, which changes no value.
fn as_declared(column: Definition, field: &Field) -> Definition {
    let is_widened = declared_if_wide(field).is_some_and(|it| column.data_type() != Some(&it));
    let column = match (column.op(), column.operands()) {
        (Op::Convert, [number]) if is_widened => number.clone(),
        _ => column,
    };
    column.or_of_type(declared_type(field))
}

/// The columns that a connector delivers.
pub(crate) fn read_columns(table: &str, schema: &Schema, is_looked_up: bool) -> Vec<Definition> {
    let read = |field: &FieldRef| {
        let key = field.metadata().get(METADATA_KEY);
        let op = Op::Read {
            name: key.unwrap_or(field.name()).clone(),
            is_metadata: key.is_some(),
            is_looked_up,
        };
        let text = format!("{table}.{}", field.name());
        Definition::new(op, Vec::new(), LogicalType::from_field(field), &text)
    };
    schema.fields().iter().map(read).collect()
}

pub(crate) fn source_columns(source: &v1::Source, read: &[Definition]) -> Result<Vec<Definition>> {
    if source.projection.is_empty() {
        return Ok(read.to_vec());
    }
    let mut columns = read.to_vec();
    for step in &source.python_steps {
        if let Some(kind) = &step.kind {
            columns = passed(kind, &columns, &*decode(&step.output_schema)?, &[])?.0;
        }
    }
    Ok(project(&columns, &source.projection))
}

/// The output of an operator without state, and its *step* if it adds or removes rows other than by a filter. The columns that a
/// step appends are defined by it, and by the number of equal steps among the `earlier` ones.
pub(crate) fn passed(
    kind: &Kind,
    input: &[Definition],
    output: &Schema,
    earlier: &[Definition],
) -> Result<(Vec<Definition>, Option<Definition>)> {
    let extended = |more: Vec<Definition>| fitted([input, &more].concat(), output);
    let (step, parts) = match kind {
        Kind::Calc(calc) => return Ok((fitted(project(input, &calc.projection), output), None)),
        Kind::PythonCalc(spec) => {
            let results = spec.calls.iter().map(|call| user_call(input, call));
            return Ok((extended(results.collect()), None));
        }
        Kind::ChangelogConversion(spec) => {
            let (columns, step) = converted(input, spec);
            return Ok((fitted(columns, output), Some(step)));
        }
        Kind::WindowAssign(spec) => windowed(input, spec),
        Kind::LookupJoin(spec) => looked_up(input, spec)?,
        Kind::PythonCorrelate(spec) => correlated(input, spec, output),
        Kind::Unnest(spec) => {
            let parts = elements(&at(input, spec.collection), spec);
            let condition = of_expression(spec.condition.as_ref(), &extended(parts.clone()));
            let name = if spec.outer { "LEFT UNNEST" } else { "UNNEST" };
            let operands = vec![at(input, spec.collection), condition];
            (Definition::list(name, operands).shown_as(name), parts)
        }
        _ => return Ok((fitted(input.to_vec(), output), None)),
    };
    let twins = earlier.iter().filter(|other| other.shape() == step.shape());
    let op = Op::Part(format!("of step {}", twins.count()));
    let appended = parts.into_iter().map(|part| {
        let text = part.text().to_owned();
        Definition::new(op.clone(), vec![step.clone(), part], None, &text)
    });
    Ok((extended(appended.collect()), Some(step)))
}

/// A value without operands.
pub(crate) fn constant(name: &str) -> Definition {
    Definition::own(name, Vec::new(), Vec::new())
}

fn windowed(input: &[Definition], spec: &v1::WindowAssign) -> (Definition, Vec<Definition>) {
    let (mut rest, mut window) = (spec.clone(), spec.window.unwrap_or_default());
    let time = at(input, std::mem::take(&mut window.time_column));
    window.skips_null_times = false;
    (rest.window, rest.rank) = (Some(window), None);
    let properties = ["window_start", "window_end", "window_time"].map(constant);
    (
        Definition::own("WINDOW", rest.encode_to_vec(), vec![time]),
        properties.into(),
    )
}

/// The step of a lookup, and the columns that it makes of what it finds.
fn looked_up(input: &[Definition], spec: &v1::LookupJoin) -> Result<(Definition, Vec<Definition>)> {
    let Some(table) = &spec.table else {
        return Ok(Default::default());
    };
    let read = read_columns(&table.table, &*decode(&table.read_schema)?, true);
    let found = source_columns(table, &read)?;
    let equality = |(left, right): (&u32, &u32)| {
        Definition::own(
            "EQUALS",
            Vec::new(),
            vec![at(input, *left), at(&read, *right)],
        )
    };
    let keys = spec.left_keys.iter().zip(&spec.table_keys).map(equality);
    let filter = of_expression(table.filter.as_ref(), &found);
    let condition = of_expression(spec.condition.as_ref(), &[input, &found].concat());
    let tests = [filter.conjuncts(), condition.conjuncts()].concat();
    let all = keys.chain(settled(&tests, &condition.checked()));
    let name = format!("{} LOOKUP {}", kind_text(spec.kind()), table.table);
    let operands = vec![Definition::set(" AND ", all.collect())];
    Ok((Definition::own(&name, Vec::new(), operands), found))
}

/// The columns of a table function go by position, so its result type is a part of the step.
fn correlated(
    input: &[Definition],
    spec: &v1::PythonCorrelate,
    output: &Schema,
) -> (Definition, Vec<Definition>) {
    let call = spec.call.clone().unwrap_or_default();
    let rows = user_call(input, &call);
    let columns = (1..=output.fields().len().saturating_sub(input.len()))
        .map(|number| constant(&format!("column {number}")))
        .collect();
    let name = if spec.outer {
        "LEFT LATERAL"
    } else {
        "LATERAL"
    };
    let result_type = call.function.unwrap_or_default().result_type;
    (
        Definition::own(name, result_type.into_bytes(), vec![rows]),
        columns,
    )
}

/// The columns that UNNEST appends. The fields of a ROW go by name.
fn elements(collection: &Definition, spec: &v1::Unnest) -> Vec<Definition> {
    let part = |name: &str| {
        let text = format!("{name} of {}", collection.text());
        constant(name).shown_as(&text)
    };
    let element = match collection.data_type() {
        Some(LogicalType::Array(element) | LogicalType::Multiset(element)) => Some(element),
        Some(LogicalType::Map(element, _)) if spec.multiset => Some(element),
        _ => None,
    };
    let mut columns = match element.map(|element| &element.logical_type) {
        Some(LogicalType::Row(fields)) => {
            let row = part("element");
            Vec::from_iter(fields.iter().map(|(name, _)| field(&row, name, None)))
        }
        Some(_) => vec![part("element")],
        None if collection.data_type() == Some(&LogicalType::BigInt) => Vec::new(),
        None => vec![part("key"), part("value")],
    };
    columns.push(part("position"));
    columns
}

fn converted(
    input: &[Definition],
    spec: &v1::ChangelogConversion,
) -> (Vec<Definition>, Definition) {
    let (mut rest, mut columns) = (spec.clone(), input.to_vec());
    let code_column = std::mem::take(&mut rest.code_column) as usize;
    let is_read = spec.from_codes && code_column < columns.len();
    let codes = is_read.then(|| columns.remove(code_column));
    let step = Definition::own("CHANGELOG", rest.encode_to_vec(), Vec::from_iter(codes));
    if !spec.from_codes {
        // Wrapping the others tells this code from that of an earlier conversion.
        let wrapped = |column: Definition| {
            let (text, data_type) = (column.text().to_owned(), column.data_type().cloned());
            Definition::new(
                Op::Part("changed".to_owned()),
                vec![column],
                data_type,
                &text,
            )
        };
        columns = [step.clone()]
            .into_iter()
            .chain(columns.into_iter().map(wrapped))
            .collect();
    }
    (columns, step)
}

/// The output columns of a source or a stateful operator. It may give more than the operator emits.
///
/// They are compared only with those of the operator that it continues, so its keys, windows and frames need not appear in them.
pub(crate) fn stage_output(
    kind: &Kind,
    inputs: &[Vec<Definition>],
    calls: &[Past],
) -> Result<Vec<Definition>> {
    let input = inputs.first().map_or(&[][..], Vec::as_slice);
    Ok(match kind {
        Kind::Source(source) => source_columns(source, input)?,
        Kind::GroupAggregate(spec) => aggregated(input, &spec.key_columns, &spec.aggregates, calls),
        Kind::WindowAggregate(spec) => {
            let mut columns = aggregated(input, &spec.key_columns, &spec.aggregates, calls);
            columns.extend(spec.window_properties.iter().map(|name| constant(name)));
            columns
        }
        Kind::OverAggregate(spec) => {
            let results = spec.calls.iter().map(|over| over_call(input, over));
            input.iter().cloned().chain(results).collect()
        }
        Kind::Rank(_) | Kind::WindowRank(_) => [input, &[constant("ROW_NUMBER")]].concat(),
        Kind::MatchRecognize(spec) => [
            all_at(input, &spec.partition_columns),
            project(&match_values(input, spec)?, &spec.measures),
        ]
        .concat(),
        // Joins concatenate their inputs, and the others pass theirs on.
        _ => inputs.concat(),
    })
}

fn aggregated(
    input: &[Definition],
    keys: &[u32],
    calls: &[v1::AggregateCall],
    past: &[Past],
) -> Vec<Definition> {
    let results = calls.iter().enumerate().map(|(number, spec)| {
        match all_at(input, &spec.arguments).pop() {
            // The row that a materializer emits is one of those that it got.
            Some(row) if row.is_row() && calls.len() == 1 && spec.name == PACKED_ROW => row,
            _ => {
                let mut result = aggregate(input, spec);
                let own = past.get(number).filter(|past| **past != Past::Computed);
                result.past = own.copied().unwrap_or(result.past);
                result
            }
        }
    });
    all_at(input, keys).into_iter().chain(results).collect()
}

pub(crate) fn aggregate(input: &[Definition], spec: &v1::AggregateCall) -> Definition {
    let over = v1::OverCall {
        call: Some(spec.clone()),
        offset: 0,
    };
    over_call(input, &over)
}

/// The first field of its argument identifies a Python aggregate.
fn over_call(input: &[Definition], over: &v1::OverCall) -> Definition {
    let mut rest = over.clone();
    let call = rest.call.get_or_insert_default();
    let mut operands = all_at(input, &std::mem::take(&mut call.arguments));
    operands.extend((call.filter.as_mut()).map(|filter| at(input, std::mem::take(filter))));
    let distinct = if call.distinct { "_DISTINCT" } else { "" };
    let name = format!("{}{distinct}", stored_name(&call.function));
    (call.function, call.name, call.python, call.unique_keys) = Default::default();
    Definition::own(&name, rest.encode_to_vec(), operands)
}

/// A function is identified by its name, so that a change to its code keeps the state.
fn user_call(input: &[Definition], spec: &v1::PythonCall) -> Definition {
    let Some(function) = &spec.function else {
        return Definition::default();
    };
    let (name, arguments) = (&function.name, all_at(input, &spec.arguments));
    let mut result = Definition::call(Op::UserCall(name.clone()), name, arguments);
    result.functions.extend(fingerprint(function));
    result
}

/// The values over which the conditions and measures of a pattern are expressions. Variables go by position.
pub(crate) fn match_values(
    input: &[Definition],
    spec: &v1::MatchRecognize,
) -> Result<Vec<Definition>> {
    let value = |value: &v1::MatchValue| {
        let mut rest = value.clone();
        let operands = all_at(input, &std::mem::take(&mut rest.columns));
        let name = match value.function.as_str() {
            "" => value.pick().as_str_name().trim_start_matches("PICK_"),
            function => function,
        };
        Definition::own(name, rest.encode_to_vec(), operands)
    };
    let values = spec.values.iter().map(value).collect();
    Ok(fitted(values, &*decode(&spec.value_schema)?))
}

pub(crate) fn time_column(spec: &v1::WindowAggregate) -> Option<u32> {
    let assigned = spec
        .window
        .as_ref()
        .filter(|window| !window.processing_time);
    spec.window_end_column
        .or(assigned.map(|window| window.time_column))
}

/// The input columns that the state depends on; `None` for operators that store whole rows.
pub(crate) fn used_columns(kind: &Kind) -> Option<BTreeSet<u32>> {
    let of_aggregation = |keys: &[u32], calls: &[v1::AggregateCall]| {
        let read = calls
            .iter()
            .flat_map(|call| call.arguments.iter().chain(&call.filter));
        keys.iter().chain(read).copied().collect::<BTreeSet<u32>>()
    };
    match kind {
        Kind::Source(_) | Kind::Sink(_) => Some(BTreeSet::new()),
        Kind::GroupAggregate(spec) => Some(of_aggregation(&spec.key_columns, &spec.aggregates)),
        Kind::WindowAggregate(spec) => {
            let mut used = of_aggregation(&spec.key_columns, &spec.aggregates);
            used.extend(time_column(spec));
            Some(used)
        }
        // It emits the first row at once and remembers only its key.
        Kind::Deduplicate(spec) if !spec.keep_last && spec.time_column.is_none() => {
            Some(spec.key_columns.iter().copied().collect())
        }
        _ => None,
    }
}

/// None at all is the schema without columns.
pub(crate) fn decode(schema: &[u8]) -> Result<SchemaRef> {
    if schema.is_empty() {
        Ok(SchemaRef::new(Schema::empty()))
    } else {
        decode_schema(schema)
    }
}
