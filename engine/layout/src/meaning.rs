//! Records what the state of each operator means: what a source reads, and how the columns that
//! other operators store are computed. Operator UIDs and state schemas know columns only by name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use weir_dataflow::schema::decode_schema;
use weir_dataflow::types::METADATA_KEY;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::window_aggregate::Phase;

use crate::definition::{Definition, call, named, of_expression};
use crate::origin::origins;

/// The columns that flow between two operators.
#[derive(Debug, Clone, Default)]
struct Stream {
    names: Vec<String>,
    definitions: Vec<Definition>,
    /// Set after the LOCAL phase of an aggregation: its key columns. The stream then stands for the
    /// input of that phase, to which the calls of the GLOBAL phase refer.
    local_keys: Option<Vec<u32>>,
}

impl Stream {
    fn at(&self, column: u32) -> Definition {
        self.definitions.get(column as usize)?.clone()
    }

    fn all_at<'a>(&'a self, columns: &'a [u32]) -> impl Iterator<Item = Definition> + 'a {
        columns.iter().map(|column| self.at(*column))
    }

    fn project(&self, projection: &[v1::NamedExpr]) -> Vec<Definition> {
        let of = |item: &v1::NamedExpr| of_expression(item.expr.as_ref()?, &|at| self.at(at));
        projection.iter().map(of).collect()
    }

    fn keys<'a>(&'a self, own: &'a [u32]) -> &'a [u32] {
        self.local_keys.as_deref().unwrap_or(own)
    }
}

/// Fills in `origins` and `definitions`.
pub(crate) fn record(graph: &v1::JobGraph, descriptions: &mut [v1::OperatorDescription]) {
    let mut by_uid: HashMap<String, &mut v1::OperatorDescription> = descriptions
        .iter_mut()
        .map(|description| (description.operator_uid.clone(), description))
        .collect();
    let mut outputs: BTreeMap<u32, Stream> = BTreeMap::new();
    for vertex in &graph.vertices {
        let mut inputs = inputs_of(graph, vertex.id, &outputs);
        for operator in &vertex.chain {
            let Some(kind) = &operator.kind else { continue };
            match (by_uid.get_mut(&operator.uid), kind) {
                (None, _) | (_, Kind::Sink(_)) => {}
                (Some(description), Kind::Source(source)) => description.origins = origins(source),
                (Some(description), _) => description.definitions = stored(kind, &inputs),
            }
            inputs = vec![output(operator, kind, inputs)];
        }
        outputs.extend(inputs.pop().map(|stream| (vertex.id, stream)));
    }
}

fn inputs_of(graph: &v1::JobGraph, vertex: u32, outputs: &BTreeMap<u32, Stream>) -> Vec<Stream> {
    let mut inputs: BTreeMap<u32, Vec<&Stream>> = BTreeMap::new();
    for edge in graph.edges.iter().filter(|e| e.target_vertex == vertex) {
        let branches = inputs.entry(edge.target_input).or_default();
        branches.extend(outputs.get(&edge.source_vertex));
    }
    inputs.values().map(|branches| union(branches)).collect()
}

fn union(branches: &[&Stream]) -> Stream {
    let mut merged = branches.first().copied().cloned().unwrap_or_default();
    for (column, definition) in (0..).zip(&mut merged.definitions) {
        let distinct: BTreeSet<Definition> = branches.iter().map(|it| it.at(column)).collect();
        if distinct.len() > 1 {
            *definition = call("UNION", branches.iter().map(|it| it.at(column)));
        }
    }
    merged
}

/// The definitions of the input columns that the operator's state depends on.
fn stored(kind: &Kind, inputs: &[Stream]) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for (number, input) in (1..).zip(inputs) {
        let used = used_columns(kind, input);
        let mut occurrences: HashMap<&str, usize> = HashMap::new();
        for (column, name) in (0..).zip(&input.names) {
            if used.as_ref().is_some_and(|used| !used.contains(&column)) {
                continue;
            }
            let occurrence = occurrences.entry(name).or_default();
            *occurrence += 1;
            let mut label = match *occurrence {
                1 => format!("'{name}'"),
                later => format!("'{name} #{later}'"),
            };
            if inputs.len() > 1 {
                label.push_str(&format!(" of input {number}"));
            }
            found.extend(input.at(column).map(|text| (label, text.to_string())));
        }
    }
    found
}

/// `None` for operators that store whole rows.
fn used_columns(kind: &Kind, input: &Stream) -> Option<BTreeSet<u32>> {
    let of_aggregation = |keys: &[u32], calls: &[v1::AggregateCall]| {
        let read = calls
            .iter()
            .flat_map(|it| it.arguments.iter().chain(&it.filter));
        input
            .keys(keys)
            .iter()
            .chain(read)
            .copied()
            .collect::<BTreeSet<u32>>()
    };
    match kind {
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

fn time_column(spec: &v1::WindowAggregate) -> Option<u32> {
    let assigned = spec.window.as_ref().filter(|it| !it.processing_time);
    spec.window_end_column.or(assigned.map(|it| it.time_column))
}

fn output(operator: &v1::Operator, kind: &Kind, mut inputs: Vec<Stream>) -> Stream {
    if let Some(keys) = local_keys(kind) {
        return Stream {
            local_keys: Some(keys.to_vec()),
            ..inputs.pop().unwrap_or_default()
        };
    }
    let names: Vec<String> = match decode_schema(&operator.output_schema) {
        Ok(schema) => schema.fields().iter().map(|it| it.name().clone()).collect(),
        Err(_) => Vec::new(),
    };
    let mut definitions = definitions(kind, &inputs, names.len());
    definitions.resize(names.len(), None);
    Stream {
        names,
        definitions,
        local_keys: None,
    }
}

/// The key columns, if the operator is the LOCAL phase of an aggregation.
pub(crate) fn local_keys(kind: &Kind) -> Option<&[u32]> {
    match kind {
        Kind::GroupAggregate(spec) if spec.phase() == Phase::Local => Some(&spec.key_columns),
        Kind::WindowAggregate(spec) if spec.phase() == Phase::Local => Some(&spec.key_columns),
        _ => None,
    }
}

/// The output columns of an operator. The caller cuts or pads them to `width`.
fn definitions(kind: &Kind, inputs: &[Stream], width: usize) -> Vec<Definition> {
    let none = Stream::default();
    let input = inputs.first().unwrap_or(&none);
    let appended = |more: &mut dyn Iterator<Item = Definition>| {
        let all = input.definitions.iter().cloned().chain(more);
        all.take(width).collect::<Vec<_>>()
    };
    let unnested = |rows: Definition| {
        let part = |number: u32| call("UNNEST", [rows.clone(), named(&number.to_string())]);
        appended(&mut (1..).map(part))
    };
    match kind {
        Kind::Source(source) => source_columns(source),
        Kind::Calc(calc) => input.project(&calc.projection),
        Kind::GroupAggregate(spec) => aggregated(input, &spec.key_columns, &spec.aggregates),
        Kind::WindowAggregate(spec) => {
            let mut columns = aggregated(input, &spec.key_columns, &spec.aggregates);
            columns.extend(spec.window_properties.iter().map(|name| named(name)));
            columns
        }
        Kind::WindowAssign(spec) => {
            let time = spec.window.as_ref().and_then(|it| input.at(it.time_column));
            let properties = ["window_start", "window_end", "window_time"].into_iter();
            appended(&mut properties.map(|name| call(name, [time.clone()])))
        }
        Kind::OverAggregate(spec) => appended(
            &mut spec
                .calls
                .iter()
                .map(|it| aggregate(input, it.call.as_ref()?)),
        ),
        Kind::Unnest(spec) => unnested(input.at(spec.collection)),
        Kind::LookupJoin(spec) => appended(&mut spec.table.iter().flat_map(source_columns)),
        Kind::PythonCalc(spec) => appended(&mut spec.calls.iter().map(|it| python(input, it))),
        Kind::PythonCorrelate(spec) => {
            unnested(spec.call.as_ref().and_then(|it| python(input, it)))
        }
        Kind::ChangelogConversion(spec) => converted(input, spec),
        Kind::MatchRecognize(spec) => matched(input, spec),
        // Joins concatenate their inputs, and the others pass theirs on.
        _ => side_by_side(inputs),
    }
}

fn source_columns(source: &v1::Source) -> Vec<Definition> {
    let Ok(schema) = decode_schema(&source.read_schema) else {
        return Vec::new();
    };
    let table = &source.table;
    let read = schema.fields().iter().map(|field| {
        named(&match field.metadata().get(METADATA_KEY) {
            Some(key) => format!("{table}.METADATA('{key}')"),
            None => format!("{table}.{}", field.name()),
        })
    });
    let read = Stream {
        definitions: read.collect(),
        ..Stream::default()
    };
    match source.projection.is_empty() {
        true => read.definitions,
        false => read.project(&source.projection),
    }
}

fn aggregated(input: &Stream, keys: &[u32], calls: &[v1::AggregateCall]) -> Vec<Definition> {
    let results = calls.iter().map(|it| aggregate(input, it));
    input.all_at(input.keys(keys)).chain(results).collect()
}

fn aggregate(input: &Stream, spec: &v1::AggregateCall) -> Definition {
    let distinct = if spec.distinct { "_DISTINCT" } else { "" };
    let function = format!("{}{distinct}", spec.function);
    let result = call(&function, input.all_at(&spec.arguments));
    match spec.filter {
        Some(filter) => call("FILTER", [result, input.at(filter)]),
        None => result,
    }
}

/// A function is identified by its name, so that a change to its code keeps the state.
fn python(input: &Stream, spec: &v1::PythonCall) -> Definition {
    call(&spec.function.as_ref()?.name, input.all_at(&spec.arguments))
}

/// Later inputs are marked, to tell apart the sides of a self-join.
fn side_by_side(inputs: &[Stream]) -> Vec<Definition> {
    let mut columns = Vec::new();
    for (number, input) in (1..).zip(inputs) {
        columns.extend(input.definitions.iter().map(|column| match number {
            1 => column.clone(),
            _ => call(&format!("INPUT_{number}"), [column.clone()]),
        }));
    }
    columns
}

fn converted(input: &Stream, spec: &v1::ChangelogConversion) -> Vec<Definition> {
    let columns = (0..).zip(input.definitions.iter().cloned());
    let kept = columns.filter(|(at, _)| !(spec.from_codes && *at == spec.code_column));
    let code = (!spec.from_codes).then(|| named("ROW_KIND"));
    code.into_iter().chain(kept.map(|(_, it)| it)).collect()
}

fn matched(input: &Stream, spec: &v1::MatchRecognize) -> Vec<Definition> {
    let value = |value: &v1::MatchValue| {
        let variable = value.variable.and_then(|at| spec.pattern.get(at as usize));
        let function = match value.function.as_str() {
            "" => value.pick().as_str_name().trim_start_matches("PICK_"),
            function => function,
        };
        let rows = named(variable.map_or("*", |it| it.name.as_str()));
        let place = [rows, named(&value.offset.to_string())];
        call(function, input.all_at(&value.columns).chain(place))
    };
    let values = Stream {
        definitions: spec.values.iter().map(value).collect(),
        ..Stream::default()
    };
    let partition = input.all_at(&spec.partition_columns);
    partition.chain(values.project(&spec.measures)).collect()
}
