//! Builds the graph of a replay: the new plan, the needed part of the previous one, and a gate before each sink.
//!
//! ```text
//! new sources ──────▶ new operators ──────▶ Conform ──▶ SinkGate ──▶ sink
//! previous sources ─▶ previous operators ─▶ Conform ──────┘
//! ```

use std::collections::BTreeMap;

use arrow::datatypes::{Field, Schema};
use weir_common::ids::{PREVIOUS_VERSION_SUFFIX, REPLAY_NAME_SUFFIX};
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_proto::v1;
use weir_proto::v1::expression_node::Kind as NodeKind;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::sink_gate::Mode;

use crate::backfill::Request;
use crate::backfill::error::Result;
use crate::backfill::plan::{Plan, Vertices, previous_uid};
use crate::backfill::sinks::{Route, Writer, widens};
use crate::backfill::sources::lend_history;
use crate::fit::REPLAY_UID_PREFIX;
use crate::upgrade::version_of_replay;

/// Bounds the work that a failure repeats.
const CHECKPOINT_INTERVAL_MS: u64 = 30_000;
/// The final checkpoint waits until the sinks have taken the whole difference.
const WRITE_TIMEOUT_MS: u64 = 24 * 3_600_000;

/// The ID of a vertex in the replay, by its ID in a plan.
type Ids = BTreeMap<u32, u32>;

/// The ID of each vertex is its index.
#[derive(Default)]
struct Builder {
    vertices: Vec<v1::Vertex>,
    edges: Vec<v1::Edge>,
}

pub fn graph(
    request: &Request<'_>,
    routes: &[Route<'_>],
    replay: v1::Replay,
) -> Result<v1::JobGraph> {
    let mut builder = Builder::default();
    let (letters, others): (Vec<_>, Vec<_>) = routes
        .iter()
        .partition(|route| route.mode == Mode::Additions);
    // The vertex of the letters has to follow those of both versions.
    let mut own = Vertices::from_iter(request.new.vertices.iter().map(|vertex| vertex.id));
    for route in &letters {
        own.remove(&route.writer.node.vertex.id);
    }
    let new = builder.add(request.new, &own);
    let replayed = Plan::new(request.previous, request.connectors)?
        .upstream(routes.iter().flat_map(Route::replayed_vertices));
    let previous = builder.add(request.previous, &replayed);
    let replayed = builder.vertices.iter_mut().skip(new.len());
    for operator in replayed.flat_map(|vertex| &mut vertex.chain) {
        operator.uid = previous_uid(&operator.uid);
        operator.name.push_str(PREVIOUS_VERSION_SUFFIX);
        if let Some(Kind::Source(source)) = &mut operator.kind
            && let Some(replay) = replay.sources.get(&operator.uid)
            && replay.first_positions.is_some()
        {
            lend_history(Plan::new(request.new, request.connectors)?, source)?;
        }
        // The verdict has said that keys may remain, so a row on which it fails is left out.
        if !replay.is_exact {
            operator.set_dead_letters(v1::DeadLetters::DroppedAndFailed);
        }
    }
    for route in &others {
        builder.add_gate(route, (&previous, &new), replay.is_last);
    }
    for route in letters {
        // The rows of other vertices reach no sink, and the previous version has written their letters.
        let written = others.iter().filter(|route| route.mode != Mode::Discard);
        let feeds_result = |id: &u32| written.clone().any(|route| route.is_fed_by(*id));
        let fed = new.iter().filter(|(id, _)| feeds_result(id));
        let inputs = fed
            .map(|(_, id)| (0, *id))
            .chain(previous.values().map(|id| (1, *id)));
        builder.add_letter_gate(route, inputs, replay.is_last);
    }
    for vertex in &mut builder.vertices {
        vertex.name =
            Vec::from_iter(vertex.chain.iter().map(|operator| operator.name.as_str())).join(" -> ");
        if let Some(head) = vertex.chain.first_mut()
            && let Some(Kind::Source(source)) = &mut head.kind
        {
            request.connectors.disable_side_effects(source);
            let own = replay.sources.get(&head.uid);
            let is_capped = own.is_some_and(|source| source.watermark_ms.is_some());
            // A split that waits at its limit is not idle, and the watermark must not pass its next rows.
            if let Some(watermark) = source.watermark.as_mut().filter(|_| !is_capped) {
                watermark.idle_timeout_ms = 0;
            }
        }
    }
    let plan = request.new.clone();
    Ok(v1::JobGraph {
        format_version: version_of_replay(&plan, request.previous),
        name: format!("{}{REPLAY_NAME_SUFFIX}", plan.name),
        vertices: builder.vertices,
        edges: builder.edges,
        checkpoint: Some(checkpoints(
            plan.checkpoint.unwrap_or_default(),
            replay.is_last,
        )),
        restart: Some(restarts()),
        bounded: false,
        adaptive: None,
        python: plan.python.or_else(|| replay.previous_python.clone()),
        java: plan.java.or_else(|| request.previous.java.clone()),
        replay: Some(Box::new(replay)),
        ..plan
    })
}

fn checkpoints(planned: v1::CheckpointConfig, is_last: bool) -> v1::CheckpointConfig {
    v1::CheckpointConfig {
        interval_ms: if is_last { 0 } else { CHECKPOINT_INTERVAL_MS },
        timeout_ms: if is_last {
            WRITE_TIMEOUT_MS
        } else {
            planned.timeout_ms
        },
        retained: 1,
        unaligned: false,
        ..planned
    }
}

/// Without a limit, because the application decides when to give up.
fn restarts() -> v1::RestartStrategy {
    v1::RestartStrategy {
        initial_backoff_ms: 500,
        max_backoff_ms: 30_000,
        multiplier: 2.0,
        reset_after_ms: 60_000,
        max_attempts: u32::MAX,
        ..Default::default()
    }
}

impl Builder {
    fn add(&mut self, plan: &v1::JobGraph, wanted: &Vertices) -> Ids {
        let vertices = plan
            .vertices
            .iter()
            .filter(|vertex| wanted.contains(&vertex.id));
        let ids: Ids = vertices
            .map(|vertex| (vertex.id, self.add_vertex(vertex.clone())))
            .collect();
        for edge in &plan.edges {
            if let (Some(source), Some(target)) =
                (ids.get(&edge.source_vertex), ids.get(&edge.target_vertex))
            {
                self.add_edge(v1::Edge {
                    source_vertex: *source,
                    target_vertex: *target,
                    ..edge.clone()
                });
            }
        }
        ids
    }

    fn add_vertex(&mut self, mut vertex: v1::Vertex) -> u32 {
        // Only the sources end a round.
        for operator in &mut vertex.chain {
            if let Some(Kind::Rank(rank)) = &mut operator.kind {
                rank.ends_output = false;
            }
        }
        let id = self.vertices.len() as u32;
        self.vertices.push(v1::Vertex { id, ..vertex });
        id
    }

    fn add_edge(&mut self, edge: v1::Edge) {
        self.edges.push(v1::Edge {
            id: self.edges.len() as u32,
            ..edge
        });
    }

    /// Returns the ID of the sink's vertex.
    fn replace_sink(
        &mut self,
        writer: &Writer<'_>,
        ids: &Ids,
        operators: impl IntoIterator<Item = v1::Operator>,
    ) -> u32 {
        let id = ids[&writer.node.vertex.id];
        let chain = &mut self.vertices[id as usize].chain;
        chain.pop();
        chain.extend(operators);
        id
    }

    /// Puts NULL for the other columns of the projection before a sink. They may fail on rows that an earlier version has written.
    fn compute_only(&mut self, key: &[u32], sink_vertex: u32) -> Option<()> {
        let length = self.vertices[sink_vertex as usize].chain.len();
        let producer = if length > 1 {
            &mut self.vertices[sink_vertex as usize].chain[length - 2]
        } else {
            let edges = self.edges.iter().filter(|edge| !edge.dead_letters);
            let is_input = |edge: &&v1::Edge| edge.target_vertex == sink_vertex;
            let id = edges.clone().find(is_input)?.source_vertex;
            (edges.filter(|edge| edge.source_vertex == id).count() == 1).then_some(())?;
            self.vertices[id as usize].chain.last_mut()?
        };
        let (projection, readers) = match producer.kind.as_mut()? {
            Kind::Calc(calc) => (&mut calc.projection, [None, None]),
            Kind::Source(source) => {
                let watermark = source.watermark.as_ref().and_then(|it| it.expr.as_ref());
                (&mut source.projection, [source.filter.as_ref(), watermark])
            }
            _ => return None,
        };
        let read = readers
            .into_iter()
            .flatten()
            .flat_map(|expr| &expr.expression);
        let read = Vec::from_iter(read.flat_map(|it| &it.nodes).filter_map(
            |node| match &node.kind {
                Some(NodeKind::Column(column)) => Some(column.index),
                _ => None,
            },
        ));
        let schema = decode_schema(&producer.output_schema).ok()?;
        for ((index, column), field) in (0..).zip(projection).zip(schema.fields()) {
            if field.is_nullable() && !key.contains(&index) && !read.contains(&index) {
                let null = v1::ExpressionNode {
                    operands: 0,
                    kind: Some(NodeKind::Literal(Default::default())),
                };
                column.expr.get_or_insert_default().expression = Some(v1::Expression {
                    nodes: vec![null],
                    types: encode_schema(&Schema::new([field.clone()])),
                });
            }
        }
        Some(())
    }

    /// `inputs` are the vertices that send letters, each after its input of the gate.
    fn add_letter_gate(
        &mut self,
        route: &Route<'_>,
        inputs: impl Iterator<Item = (u32, u32)>,
        opens: bool,
    ) {
        let target_vertex = self.add_vertex(v1::Vertex {
            chain: gate_and_sink(route, opens),
            ..route.writer.node.vertex.clone()
        });
        for (target_input, source_vertex) in inputs {
            self.add_edge(v1::Edge {
                source_vertex,
                target_vertex,
                target_input,
                partitioning: v1::Partitioning::Global.into(),
                schema: gate_schema(&route.writer),
                append_only: true,
                dead_letters: true,
                ..Default::default()
            });
        }
    }

    fn add_gate(&mut self, route: &Route<'_>, (previous, new): (&Ids, &Ids), opens: bool) {
        let writer = &route.writer;
        let schema = gate_schema(writer);
        let operator =
            |uid: String, name: &str, kind: Kind| replay_operator(&uid, name, kind, &schema);
        let chain = gate_and_sink(route, opens);
        if route.mode == Mode::Discard {
            self.replace_sink(writer, new, chain);
            return;
        }
        let is_single = needs_one_writer(route);
        let (parallelism, partitioning, keys) = if is_single {
            (1, v1::Partitioning::Global, Vec::new())
        } else {
            let parallelism = writer.node.vertex.parallelism;
            (parallelism, v1::Partitioning::Hash, key_columns(route))
        };
        let target_vertex = self.add_vertex(v1::Vertex {
            parallelism,
            fixed_parallelism: is_single,
            chain,
            ..Default::default()
        });
        let own = route.siblings.iter().chain([writer]);
        let old = route.previous.iter().map(|feeder| (1, feeder, previous));
        for (target_input, feeder, ids) in own.map(|feeder| (0, feeder, new)).chain(old) {
            let uid = format!("conform-{target_input}-{}", feeder.node.operator.uid);
            let is_deletion = target_input == 1
                && route.mode == Mode::Upsert
                && route.contents != v1::SinkContents::Complete;
            let key = is_deletion.then_some(&feeder.node.spec.primary_key[..]);
            if let Some(key) = key {
                self.compute_only(key, ids[&feeder.node.vertex.id]);
            }
            let conform = v1::Operator {
                dead_letters: feeder.node.operator.dead_letters,
                holding: feeder.node.operator.holding.clone(),
                ..operator(uid, "Conform", conform(feeder, writer, key))
            };
            let source_vertex = self.replace_sink(feeder, ids, [conform]);
            self.add_edge(v1::Edge {
                source_vertex,
                target_vertex,
                target_input,
                partitioning: partitioning.into(),
                key_columns: keys.clone(),
                schema: schema.clone(),
                append_only: route.mode == Mode::Append,
                ..Default::default()
            });
        }
    }
}

fn gate_schema(writer: &Writer<'_>) -> Vec<u8> {
    let fields = writer.input.fields().iter();
    let fields = fields.map(|field| Field::clone(field).with_nullable(true));
    encode_schema(&Schema::new(fields.collect::<Vec<_>>()))
}

fn replay_operator(uid: &str, name: &str, kind: Kind, schema: &[u8]) -> v1::Operator {
    v1::Operator {
        uid: format!("{REPLAY_UID_PREFIX}{uid}"),
        name: name.to_owned(),
        output_schema: schema.to_vec(),
        kind: Some(kind),
        ..Default::default()
    }
}

fn gate_and_sink(route: &Route<'_>, opens: bool) -> Vec<v1::Operator> {
    let writer = &route.writer;
    let gate = Kind::SinkGate(v1::SinkGate {
        mode: route.mode.into(),
        key_columns: key_columns(route),
        skips_unchanged: route.skips_unchanged,
        opens,
    });
    let uid = format!("gate-{}", writer.node.operator.uid);
    vec![
        replay_operator(&uid, "SinkGate", gate, &gate_schema(writer)),
        sink(writer),
    ]
}

/// The sink checks all its NOT NULL columns, because it also gets rows of other INSERTs.
fn sink(writer: &Writer<'_>) -> v1::Operator {
    let mut spec = writer.node.spec.clone();
    let columns = (0..).zip(writer.schema.fields());
    let not_null =
        columns.filter(|(index, field)| !field.is_nullable() || spec.not_null.contains(index));
    spec.not_null = not_null.map(|(index, _)| index).collect();
    v1::Operator {
        kind: Some(Kind::Sink(spec)),
        // No edge leads from a gate to the dead-letter table, so a row that the connector rejects fails the replay.
        dead_letters: v1::DeadLetters::Unspecified.into(),
        holding: None,
        ..writer.node.operator.clone()
    }
}

fn key_columns(route: &Route<'_>) -> Vec<u32> {
    match route.writer.node.spec.primary_key.as_slice() {
        _ if route.mode == Mode::Additions => route.letter_key(),
        _ if !route.compares() => Vec::new(),
        [] => (0..route.writer.schema.fields().len() as u32).collect(),
        key => key.to_vec(),
    }
}

/// Whether the order of rows with different keys matters.
fn needs_one_writer(route: &Route<'_>) -> bool {
    let sink = route.writer.node.spec;
    // By default, MySQL treats keys that differ in case as equal. One subtask could delete what another has just written.
    let url = sink.options.get("url").map_or("", String::as_str);
    let may_fold_keys = sink.connector == "jdbc" && !url.starts_with("jdbc:postgresql:");
    !route.compares()
        || sink.primary_key.is_empty()
        || (may_fold_keys && !route.previous.is_empty())
}

/// Columns correspond by their names in the table. With a `key`, the others get placeholders.
fn conform(from: &Writer<'_>, to: &Writer<'_>, key: Option<&[u32]>) -> Kind {
    let is_needed = |index: u32| key.is_none_or(|key| key.contains(&index));
    let columns = to.schema.fields().iter().map(|wanted| {
        let fitting = from
            .schema
            .column_with_name(wanted.name())
            .filter(|(index, field)| {
                is_needed(*index as u32)
                    && widens(field.data_type(), wanted.data_type())
                    && (wanted.is_nullable() || !field.is_nullable())
            });
        v1::conform::Column {
            input: fitting.map(|(index, _)| index as u32),
            not_null: !wanted.is_nullable(),
        }
    });
    let sink = from.node.spec;
    let own = from.node.operator;
    let diverts_errors = match own.dead_letters() {
        v1::DeadLetters::Unspecified => false,
        v1::DeadLetters::Dropped => own.holding.is_some(),
        v1::DeadLetters::DroppedAndFailed => true,
    };
    let changes_rows = sink.drop_null_rows
        || sink.length_enforcer() == v1::sink::LengthEnforcer::TrimPad
        || diverts_errors;
    Kind::Conform(v1::Conform {
        constraints: changes_rows.then(|| v1::Sink {
            connector: String::new(),
            options: BTreeMap::new(),
            not_null: Vec::from_iter(sink.not_null.iter().copied().filter(|it| is_needed(*it))),
            ..sink.clone()
        }),
        columns: columns.collect(),
    })
}
