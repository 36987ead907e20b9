//! Runs the graph of a job or a replay from one checkpoint to the next.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;
use weir_dataflow::state::{COMMITTABLES_LIST, FIRST_SPLITS_LIST, SPLITS_LIST};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::sink_gate::Mode;

use super::connector::CONNECTORS;
use super::design::{LETTERS, SINKS, TOTALS};

const COUNTS_LIST: &str = "counts";

/// A record with its offset, a position, or a count. The count 0 deletes its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    pub stream: char,
    pub value: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Route {
    pub stream: char,
    pub sink: &'static str,
}

/// The streams and the sinks.
#[derive(Clone, Default)]
pub struct Tables {
    /// Of every stream.
    pub length: u64,
    pub backfills: u64,
    /// A restore has said that the records before this offset may be written again.
    pub repeatable_below: u64,
    rows: BTreeMap<String, Vec<Row>>,
    /// Those of completed checkpoints, by their IDs. A commit takes the rows.
    transactions: Vec<(String, Vec<Row>)>,
}

impl Tables {
    pub fn uncommitted(&self) -> Vec<&str> {
        let open = self
            .transactions
            .iter()
            .filter(|(_, rows)| !rows.is_empty());
        open.map(|(sink, _)| sink.as_str()).collect()
    }

    pub fn repeated(&self) -> Vec<(&str, Row)> {
        let mut seen = BTreeSet::new();
        let all = self
            .rows
            .iter()
            .flat_map(|(sink, rows)| rows.iter().map(move |row| (sink.as_str(), *row)));
        all.filter(|(sink, row)| {
            if *sink == TOTALS {
                row.value > self.length
            } else {
                !seen.insert((*sink, *row)) && row.value >= self.repeatable_below
            }
        })
        .collect()
    }

    /// The keys of [`TOTALS`] that have not been deleted.
    pub fn totals(&self) -> BTreeMap<char, u64> {
        let mut totals = last_values(self.rows.get(TOTALS).map_or(&[], Vec::as_slice));
        totals.retain(|_, count| *count > 0);
        totals
    }

    /// The job fails before its checkpoint, when only [`TOTALS`] has received its rows.
    pub fn attempt(&mut self, graph: &v1::JobGraph, restored: &v1::Manifest) {
        let mut after = self.clone();
        run(graph, restored, &mut after, false);
        self.rows.extend(after.rows.remove_entry(TOTALS));
    }

    pub fn missing(&self, route: &Route, optional: &BTreeSet<Row>) -> u64 {
        let (stream, rows) = (
            route.stream,
            self.rows.get(route.sink).cloned().unwrap_or_default(),
        );
        let required = (0..self.length)
            .map(|value| Row { stream, value })
            .filter(|row| !optional.contains(row));
        if route.sink == TOTALS {
            let count = last_values(&rows).get(&stream).copied().unwrap_or(0);
            return (required.count() as u64).saturating_sub(count);
        }
        let rows = BTreeSet::from_iter(rows);
        required.filter(|row| !rows.contains(row)).count() as u64
    }

    /// Commits the output of all sinks, or of those of a job that restores it.
    pub fn commit(&mut self, manifest: &v1::Manifest, graph: &v1::JobGraph) {
        for operator in graph.vertices.iter().flat_map(|vertex| &vertex.chain) {
            if matches!(&operator.kind, Some(Kind::Sink(sink)) if CONNECTORS.is_transactional(sink))
            {
                for id in decode(&items(manifest, &operator.uid, COMMITTABLES_LIST)) {
                    let (sink, rows) = &mut self.transactions[id.value as usize];
                    self.rows.entry(sink.clone()).or_default().append(rows);
                }
            }
        }
    }

    /// Returns the sink's committables.
    fn write(&mut self, sink: &v1::Sink, rows: Vec<Row>) -> Vec<Bytes> {
        if !CONNECTORS.is_transactional(sink) || rows.is_empty() {
            self.rows
                .entry(sink.table.clone())
                .or_default()
                .extend(rows);
            return Vec::new();
        }
        let id = self.transactions.len() as u64;
        self.transactions.push((sink.table.clone(), rows));
        encode(&BTreeMap::from([('t', id)]))
    }
}

/// Reads all that the streams have, and returns the checkpoint. Its output is prepared, but not committed.
/// As Kinesis does, a source forgets the streams that it no longer reads, unless `keeps_positions`.
pub fn run(
    graph: &v1::JobGraph,
    restored: &v1::Manifest,
    tables: &mut Tables,
    keeps_positions: bool,
) -> v1::Manifest {
    let mut outputs: BTreeMap<u32, Vec<Row>> = BTreeMap::new();
    let mut parts = Vec::new();
    for vertex in &graph.vertices {
        let input = |number: u32| {
            let edges = graph
                .edges
                .iter()
                .filter(|edge| edge.target_vertex == vertex.id && edge.target_input == number);
            Vec::from_iter(edges.flat_map(|edge| outputs[&edge.source_vertex].clone()))
        };
        let (mut rows, previous) = (input(0), input(1));
        for operator in &vertex.chain {
            let values = |list| last_values(&decode(&items(restored, &operator.uid, list)));
            let replay = graph.replay.as_deref();
            let lists = match operator.kind.as_ref().unwrap() {
                Kind::Source(source) => {
                    let limit =
                        replay.and_then(|replay| replay.sources[&operator.uid].limit.as_ref());
                    let mut positions = values(SPLITS_LIST);
                    positions
                        .retain(|stream, _| keeps_positions || streams(source).contains(stream));
                    rows = read(source, &mut positions, limit, tables.length);
                    let first = v1::FirstPositions {
                        subtask: 0,
                        parallelism: 1,
                        positions: None,
                    };
                    vec![
                        (SPLITS_LIST, encode(&positions)),
                        (FIRST_SPLITS_LIST, vec![first.encode_to_vec().into()]),
                    ]
                }
                Kind::GroupAggregate(_) => {
                    let mut counts = values(COUNTS_LIST);
                    for row in &mut rows {
                        let count = counts.entry(row.stream).or_default();
                        *count += 1;
                        row.value = *count;
                    }
                    vec![(COUNTS_LIST, encode(&counts))]
                }
                Kind::SinkGate(gate) => {
                    rows = open(gate, rows, &previous);
                    Vec::new()
                }
                Kind::Sink(sink) => {
                    rows.retain(|_| sink.table != LETTERS);
                    let mut committables = tables.write(sink, std::mem::take(&mut rows));
                    let pending =
                        replay.and_then(|replay| replay.pending_output.get(&operator.uid));
                    committables.extend(
                        pending
                            .into_iter()
                            .flat_map(|pending| pending.items.clone()),
                    );
                    vec![(COMMITTABLES_LIST, committables)]
                }
                _ => Vec::new(),
            };
            let list = |(name, items): (&str, Vec<Bytes>)| v1::OperatorState {
                name: name.to_owned(),
                items,
                ..Default::default()
            };
            parts.push(v1::OperatorSnapshot {
                operator_uid: operator.uid.clone(),
                operator_name: operator.name.clone(),
                parallelism: 1,
                states: lists.into_iter().map(list).collect(),
                ..Default::default()
            });
        }
        outputs.insert(vertex.id, rows);
    }
    v1::Manifest {
        max_parallelism: graph.max_parallelism,
        operators: parts,
        descriptions: match &graph.replay {
            Some(replay) => replay.descriptions.clone(),
            None => weir_edits::describe(graph, CONNECTORS).unwrap(),
        },
        graph: match &graph.replay {
            Some(replay) => replay.graph.clone(),
            None => weir_edits::stored_graph(graph, CONNECTORS),
        },
        commit_status: v1::CommitStatus::Unconfirmed.into(),
        ..Default::default()
    }
}

fn read(
    source: &v1::Source,
    positions: &mut BTreeMap<char, u64>,
    limit: Option<&v1::SourcePositions>,
    length: u64,
) -> Vec<Row> {
    let limits = limit.map(|limit| last_values(&decode(&limit.items)));
    let mut rows = Vec::new();
    for stream in streams(source) {
        let end = limits
            .as_ref()
            .map_or(length, |limits| limits.get(&stream).copied().unwrap_or(0));
        let start = positions.insert(stream, end).unwrap_or(0);
        rows.extend((start..end).map(|value| Row { stream, value }));
    }
    rows.retain(|row| {
        !source
            .skipped_records
            .iter()
            .any(|position| skipped_row(position) == *row)
    });
    rows
}

pub fn skipped_row(position: &v1::RecordPosition) -> Row {
    Row {
        stream: position.split.parse().unwrap(),
        value: position.offset.parse().unwrap(),
    }
}

fn open(gate: &v1::SinkGate, new: Vec<Row>, previous: &[Row]) -> Vec<Row> {
    match gate.mode() {
        Mode::Discard => Vec::new(),
        Mode::Append => new,
        Mode::Upsert => {
            let (before, mut after) = (last_values(previous), last_values(&new));
            for stream in before.keys() {
                after.entry(*stream).or_default();
            }
            after
                .retain(|stream, count| !gate.skips_unchanged || before.get(stream) != Some(count));
            after
                .into_iter()
                .map(|(stream, value)| Row { stream, value })
                .collect()
        }
        other => unreachable!("{other:?}"),
    }
}

/// Which streams reach which sinks.
pub fn routes(graph: &v1::JobGraph) -> BTreeSet<Route> {
    let (mut outputs, mut routes) = (BTreeMap::<u32, Vec<char>>::new(), BTreeSet::new());
    for vertex in &graph.vertices {
        let edges = graph
            .edges
            .iter()
            .filter(|edge| edge.target_vertex == vertex.id);
        let mut reaching =
            Vec::from_iter(edges.flat_map(|edge| outputs[&edge.source_vertex].clone()));
        for kind in vertex.chain.iter().flat_map(|operator| &operator.kind) {
            match kind {
                Kind::Source(source) => reaching = streams(source),
                Kind::Sink(spec) if spec.table != LETTERS => {
                    let sink = SINKS.into_iter().find(|name| *name == spec.table).unwrap();
                    routes.extend(reaching.iter().map(|stream| Route {
                        stream: *stream,
                        sink,
                    }));
                }
                _ => {}
            }
        }
        outputs.insert(vertex.id, reaching);
    }
    routes
}

fn streams(source: &v1::Source) -> Vec<char> {
    source.options["names"]
        .chars()
        .filter(|name| *name != ';')
        .collect()
}

fn last_values(rows: &[Row]) -> BTreeMap<char, u64> {
    rows.iter().map(|row| (row.stream, row.value)).collect()
}

fn items(manifest: &v1::Manifest, uid: &str, name: &str) -> Vec<Bytes> {
    let parts = manifest
        .operators
        .iter()
        .filter(|part| part.operator_uid == uid);
    let lists = parts
        .flat_map(|part| &part.states)
        .filter(|list| list.name == name);
    lists.flat_map(|list| list.items.clone()).collect()
}

fn encode(values: &BTreeMap<char, u64>) -> Vec<Bytes> {
    values
        .iter()
        .map(|(stream, value)| format!("{stream}{value}").into())
        .collect()
}

pub fn decode(items: &[Bytes]) -> Vec<Row> {
    let row = |item: &Bytes| Row {
        stream: char::from(item[0]),
        value: str::from_utf8(&item[1..]).unwrap().parse().unwrap(),
    };
    items.iter().map(row).collect()
}
