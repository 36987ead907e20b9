//! What each kind of operator does to rows: the definitions of its output columns.

use std::collections::BTreeSet;

use arrow::datatypes::{Schema, SchemaRef};
use weir_dataflow::Result;
use weir_dataflow::agg::stored_name;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::METADATA_KEY;
use weir_layout::tables::kind_text;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use crate::definition::{Definition, Past, call, named, of_expression};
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

/// The columns that a connector delivers.
pub(crate) fn read_columns(table: &str, schema: &Schema) -> Vec<Definition> {
    let fields = schema.fields().iter();
    let texts = fields.map(|field| match field.metadata().get(METADATA_KEY) {
        Some(key) => format!("{table}.METADATA('{key}')"),
        None => format!("{table}.{}", field.name()),
    });
    texts
        .zip(schema.fields())
        .map(|(text, field)| named(&text).of_type(field.data_type()))
        .collect()
}

pub(crate) fn source_columns(source: &v1::Source, read: &[Definition]) -> Vec<Definition> {
    if source.projection.is_empty() {
        read.to_vec()
    } else {
        let steps = source.python_steps.iter().flat_map(|step| &step.kind);
        let extended = steps.fold(read.to_vec(), |input, kind| match kind {
            Kind::Calc(_) | Kind::PythonCalc(_) => stateless_output(kind, &input, usize::MAX),
            _ => input,
        });
        project(&extended, &source.projection)
    }
}

/// What a lookup reads, and the columns that it makes of that.
fn looked_up(spec: &v1::LookupJoin) -> [Vec<Definition>; 2] {
    let Some((source, Ok(schema))) = spec
        .table
        .as_ref()
        .map(|source| (source, decode_schema(&source.read_schema)))
    else {
        return Default::default();
    };
    let read = read_columns(&source.table, &schema);
    let columns = source_columns(source, &read);
    [read, columns]
}

/// The definition of an operator without state that adds or removes rows, other than by a filter.
pub(crate) fn step(kind: &Kind, input: &[Definition]) -> Option<Definition> {
    let step = match kind {
        Kind::WindowAssign(spec) => {
            let window = spec.window.unwrap_or_default();
            let sizes = [window.size_ms, window.slide_ms, window.offset_ms];
            let name = format!(
                "{} {sizes:?} {}",
                window.kind().as_str_name(),
                spec.time_zone
            );
            call(&name, [at(input, window.time_column)])
        }
        Kind::Unnest(spec) => {
            let condition = spec.condition.as_ref().map(|condition| {
                let output = stateless_output(kind, input, columns_needed(condition));
                of_expression(Some(condition), &output)
            });
            call(
                if spec.outer { "LEFT UNNEST" } else { "UNNEST" },
                [at(input, spec.collection)].into_iter().chain(condition),
            )
        }
        Kind::PythonCorrelate(spec) => {
            let name = if spec.outer {
                "LEFT LATERAL"
            } else {
                "LATERAL"
            };
            call(
                name,
                spec.call.iter().map(|function| python(input, function)),
            )
        }
        Kind::LookupJoin(spec) => {
            let [read, found] = looked_up(spec);
            let filter = spec.table.iter().filter_map(|table| table.filter.as_ref());
            let mut parts = [
                all_at(input, &spec.left_keys),
                all_at(&read, &spec.table_keys),
            ]
            .concat();
            parts.extend(filter.map(|filter| of_expression(Some(filter), &found)));
            let both = [input, &found].concat();
            parts.extend(
                spec.condition
                    .iter()
                    .map(|condition| of_expression(Some(condition), &both)),
            );
            call(&format!("{} LOOKUP", kind_text(spec.kind())), parts)
        }
        Kind::ChangelogConversion(spec) => {
            let codes = spec
                .codes
                .iter()
                .map(|code| named(&format!("{}={}", code.code, code.row_kind)));
            let column = spec.from_codes.then(|| at(input, spec.code_column));
            call("CHANGELOG", column.into_iter().chain(codes))
        }
        _ => return None,
    };
    Some(step)
}

/// The number of columns up to the last one that an expression reads.
fn columns_needed(expr: &v1::Expr) -> usize {
    let nodes = expr
        .expression
        .iter()
        .flat_map(|expression| &expression.nodes);
    let read = nodes.filter_map(|node| match &node.kind {
        Some(v1::expression_node::Kind::Column(column)) => Some(column.index as usize + 1),
        _ => None,
    });
    read.max().unwrap_or(0)
}

/// The output columns of an operator without state, at most `width`.
pub(crate) fn stateless_output(kind: &Kind, input: &[Definition], width: usize) -> Vec<Definition> {
    let appended = |more: &mut dyn Iterator<Item = Definition>| {
        input.iter().cloned().chain(more).take(width).collect()
    };
    let unnested = |rows: Definition| {
        let part = |number: u32| call("UNNEST", [rows.clone(), named(&number.to_string())]);
        appended(&mut (1..).map(part))
    };
    match kind {
        Kind::Calc(calc) => project(input, &calc.projection),
        Kind::WindowAssign(spec) => {
            let time = at(input, spec.window.unwrap_or_default().time_column);
            let properties = ["window_start", "window_end", "window_time"].into_iter();
            appended(&mut properties.map(|name| call(name, [time.clone()])))
        }
        Kind::Unnest(spec) => unnested(at(input, spec.collection)),
        Kind::LookupJoin(spec) => {
            let ([_, found], keys) = (looked_up(spec), all_at(input, &spec.left_keys));
            appended(
                &mut found
                    .into_iter()
                    .map(|column| column.qualified(keys.clone())),
            )
        }
        Kind::PythonCalc(spec) => {
            appended(&mut spec.calls.iter().map(|function| python(input, function)))
        }
        Kind::PythonCorrelate(spec) => unnested(
            spec.call
                .as_ref()
                .map(|function| python(input, function))
                .unwrap_or_default(),
        ),
        Kind::ChangelogConversion(spec) => converted(input, spec),
        _ => input.to_vec(),
    }
}

/// The output columns of a source or a stateful operator. It may give more than the operator emits.
pub(crate) fn stage_output(
    kind: &Kind,
    inputs: &[Vec<Definition>],
    calls: &[Past],
) -> Vec<Definition> {
    let input = inputs.first().map_or(&[][..], Vec::as_slice);
    let numbered = |partition: &[u32]| {
        let number = Definition::only_canonical("ROW_NUMBER").qualified(all_at(input, partition));
        [input, &[number]].concat()
    };
    match kind {
        Kind::Source(source) => source_columns(source, input),
        Kind::GroupAggregate(spec) => aggregated(input, &spec.key_columns, &spec.aggregates, calls),
        Kind::WindowAggregate(spec) => {
            let mut columns = aggregated(input, &spec.key_columns, &spec.aggregates, calls);
            columns.extend(spec.window_properties.iter().map(|name| named(name)));
            columns
        }
        Kind::OverAggregate(spec) => {
            let result = |over: &v1::OverCall| {
                let frame = named(&format!(
                    "{} {} {}",
                    spec.rows,
                    spec.preceding.unwrap_or(-1),
                    over.offset
                ));
                let order = at(
                    input,
                    spec.order.map_or(spec.time_column, |order| order.column),
                );
                let result = over
                    .call
                    .as_ref()
                    .map(|call| aggregate(input, call))
                    .unwrap_or_default();
                result.qualified(
                    all_at(input, &spec.partition_columns)
                        .into_iter()
                        .chain([order, frame]),
                )
            };
            input
                .iter()
                .cloned()
                .chain(spec.calls.iter().map(result))
                .collect()
        }
        Kind::Rank(spec) => numbered(&spec.partition_columns),
        Kind::WindowRank(spec) => numbered(&spec.partition_columns),
        Kind::MatchRecognize(spec) => {
            let values = match_values(input, spec);
            [
                all_at(input, &spec.partition_columns),
                project(&values, &spec.measures),
            ]
            .concat()
        }
        // Joins concatenate their inputs, and the others pass theirs on.
        _ => side_by_side(inputs),
    }
}

fn aggregated(
    input: &[Definition],
    keys: &[u32],
    calls: &[v1::AggregateCall],
    past: &[Past],
) -> Vec<Definition> {
    let results = calls.iter().enumerate().map(|(number, spec)| {
        let mut result = aggregate(input, spec);
        match all_at(input, &spec.arguments).pop() {
            // The row that a materializer emits is one of those that it got.
            Some(mut row) if row.fields().is_some() && calls.len() == 1 && is_pick(spec) => {
                row.literal = result.literal;
                row
            }
            _ => {
                let own = past.get(number).filter(|past| **past != Past::Computed);
                result.past = own.copied().unwrap_or(result.past);
                result
            }
        }
    });
    all_at(input, keys).into_iter().chain(results).collect()
}

fn is_pick(spec: &v1::AggregateCall) -> bool {
    spec.name == weir_layout::tables::PACKED_ROW
}

pub(crate) fn aggregate(input: &[Definition], spec: &v1::AggregateCall) -> Definition {
    let distinct = if spec.distinct { "_DISTINCT" } else { "" };
    let function = format!("{}{distinct}", stored_name(&spec.function));
    let result = call(&function, all_at(input, &spec.arguments));
    match spec.filter {
        Some(filter) => call("FILTER", [result, at(input, filter)]),
        None => result,
    }
}

/// A function is identified by its name, so that a change to its code keeps the state.
fn python(input: &[Definition], spec: &v1::PythonCall) -> Definition {
    let Some(function) = &spec.function else {
        return Definition::default();
    };
    let mut result = call(&function.name, all_at(input, &spec.arguments));
    result.functions.extend(fingerprint(function));
    result
}

/// Later inputs are marked, to tell apart the sides of a self-join. So are the marked columns of the first input, to tell apart
/// two joins with one table.
fn side_by_side(inputs: &[Vec<Definition>]) -> Vec<Definition> {
    const INPUT: &str = "INPUT_";
    let mut columns = Vec::new();
    for (number, input) in (1..).zip(inputs) {
        columns.extend(input.iter().map(|column| match number {
            1 if inputs.len() > 1 && column.may_be_marked(INPUT) => {
                column.clone().marked_canonically(&format!("{INPUT}1"))
            }
            1 => column.clone(),
            _ => column.marked(&format!("{INPUT}{number}")),
        }));
    }
    columns
}

fn converted(input: &[Definition], spec: &v1::ChangelogConversion) -> Vec<Definition> {
    let columns = (0..).zip(input.iter().cloned());
    let kept = columns.filter(|(at, _)| !(spec.from_codes && *at == spec.code_column));
    let code = (!spec.from_codes).then(|| named("ROW_KIND"));
    code.into_iter()
        .chain(kept.map(|(_, column)| column))
        .collect()
}

/// The values over which the conditions and measures of a pattern are expressions.
pub(crate) fn match_values(input: &[Definition], spec: &v1::MatchRecognize) -> Vec<Definition> {
    let value = |value: &v1::MatchValue| {
        let variable = value.variable.and_then(|at| spec.pattern.get(at as usize));
        let function = match value.function.as_str() {
            "" => value.pick().as_str_name().trim_start_matches("PICK_"),
            function => function,
        };
        let rows = named(variable.map_or("*", |variable| variable.name.as_str()));
        let place = [rows, named(&value.offset.to_string())];
        call(
            function,
            all_at(input, &value.columns).into_iter().chain(place),
        )
    };
    spec.values.iter().map(value).collect()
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
