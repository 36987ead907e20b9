//! The operators that relations become, before they are chained into vertices.

use weir_dataflow::schema::decode_schema;
use weir_proto::v1::operator::Kind;
use weir_proto::v1::{self, Partitioning};

use super::sink::SinkPlan;
use crate::error::{Result, SqlError};

/// The result of lowering.
pub(crate) struct PhysicalPlan {
    pub nodes: Vec<Node>,
    /// In the order of their nodes.
    pub sinks: Vec<SinkPlan>,
}

impl PhysicalPlan {
    /// Whether all sources end.
    pub fn is_bounded(&self) -> bool {
        self.nodes.iter().all(|node| node.bounded)
    }

    /// The INSERT or query that a sink node writes. The dead-letter sink has none.
    pub fn sink_of(&self, id: NodeId) -> Option<&SinkPlan> {
        let is_sink = |node: &&Node| matches!(node.kind, Kind::Sink(_));
        self.sinks
            .get(self.nodes[..id].iter().filter(is_sink).count())
    }
}

/// Place of a [`Node`] in [`PhysicalPlan::nodes`]; inputs stand before their consumers.
pub(crate) type NodeId = usize;

/// An operator to be.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub kind: Kind,
    /// Arrow IPC schema of what it emits; empty for a sink.
    pub schema: Vec<u8>,
    /// Part of the UID, so it must not change.
    pub name: String,
    /// What its identity is made of, besides the conditions.
    pub meaning: String,
    /// What rows must fulfil to get through, one text a conjunct.
    pub conditions: Vec<String>,
    pub inputs: Vec<Input>,
    /// It must run as one subtask.
    pub single: bool,
    /// What its table says by 'scan.parallelism' or 'sink.parallelism'.
    pub own_parallelism: Option<u32>,
    /// It emits updates and deletions.
    pub updating: bool,
    /// The key by which it updates its rows, if it defines one.
    pub key: Option<Vec<u32>>,
    /// The columns that identify a row: in the updating input of a Calc, or in the output of a source whose changes apply by key.
    pub input_key: Option<Vec<u32>>,
    pub holding: Option<v1::Holding>,
    pub watermark_delay_ms: Option<u64>,
    /// It must not merge the changes of a key within a batch.
    pub every_change: bool,
    pub bounded: bool,
}

/// An edge into a node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Input {
    pub from: NodeId,
    /// Which input of the node.
    pub target: u32,
    pub partitioning: Partitioning,
    pub keys: Vec<u32>,
}

impl Node {
    /// A node without inputs and output.
    pub fn new(kind: Kind, name: String, meaning: String) -> Self {
        Self {
            kind,
            schema: Vec::new(),
            name,
            meaning,
            conditions: Vec::new(),
            inputs: Vec::new(),
            single: false,
            own_parallelism: None,
            updating: false,
            key: None,
            input_key: None,
            holding: None,
            watermark_delay_ms: None,
            every_change: false,
            bounded: true,
        }
    }
    pub fn decoded_schema(&self) -> Result<arrow::datatypes::SchemaRef> {
        decode_schema(&self.schema).map_err(SqlError::of)
    }

    /// Whether it gets updates or deletions, from its inputs or its table.
    pub fn reads_updates(&self, nodes: &[Self]) -> bool {
        match self.kind {
            Kind::Source(_) => self.updating,
            _ => self.inputs.iter().any(|input| nodes[input.from].updating),
        }
    }

    /// Of a group or window aggregation: the number of its keys, and the calls whose results follow them.
    pub fn aggregation(&self) -> Option<(usize, &[v1::AggregateCall])> {
        match &self.kind {
            Kind::GroupAggregate(spec) => Some((spec.key_columns.len(), &spec.aggregates)),
            Kind::WindowAggregate(spec) => Some((spec.key_columns.len(), &spec.aggregates)),
            _ => None,
        }
    }
}

/// The dead-letter sink, which is the last node and has no inputs.
pub(crate) fn dead_letter_sink(nodes: &[Node]) -> Option<&v1::Sink> {
    match &nodes.last().filter(|node| node.inputs.is_empty())?.kind {
        Kind::Sink(sink) => Some(sink),
        _ => None,
    }
}

/// How many edges leave each node.
pub(crate) fn consumers(nodes: &[Node]) -> Vec<usize> {
    let mut consumers = vec![0; nodes.len()];
    for input in nodes.iter().flat_map(|node| &node.inputs) {
        consumers[input.from] += 1;
    }
    consumers
}
