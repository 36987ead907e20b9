//! Turns a plan into one without side effects: its rows go to the client instead of its sinks, and it leaves no
//! consumer offsets, registered consumers, transactions or checkpoints.

use arrow::datatypes::SchemaRef;
use weir_common::problem::{ErrorCode, Problem};
use weir_connectors_api::{Accepts, ConnectorRegistry, OVERWRITE_OPTION};
use weir_dataflow::schema::decode_schema;
use weir_proto::v1::{self, operator::Kind};

use crate::results::COLLECT;

/// A job whose sinks are replaced.
pub struct Preview {
    pub graph: v1::JobGraph,
    /// In the order by which [`crate::running::Rows::sink`] counts them.
    pub sinks: Vec<ReplacedSink>,
}

/// What a sink would receive.
pub struct ReplacedSink {
    pub table: String,
    pub schema: SchemaRef,
    pub primary_key: Vec<u32>,
    /// The sink accepts updates and deletions.
    pub updating: bool,
    /// A row replaces the one with the same primary key.
    pub upserts: bool,
}

impl Preview {
    /// The sinks' constraints, such as NOT NULL, still apply.
    pub fn of(mut graph: v1::JobGraph, connectors: ConnectorRegistry) -> Result<Self, Problem> {
        if graph.hosted.is_some() {
            let message = "a preview of a Flink program is not supported, because its sinks cannot be replaced";
            return Err(Problem::new(ErrorCode::SqlUnsupported, message));
        }
        isolate(&mut graph, connectors);
        let mut sinks = Vec::new();
        for operator in operators(&mut graph) {
            if let Kind::Sink(sink) = operator {
                sinks.push(replace(sink, connectors).map_err(|error| {
                    let message = format!("cannot preview table '{}': {error}", sink.table);
                    Problem::new(ErrorCode::SqlInvalid, message)
                })?);
            }
        }
        graph.name = format!("preview of {}", graph.name);
        Ok(Self { graph, sinks })
    }
}

/// Removes all side effects except those of sinks.
pub(crate) fn isolate(graph: &mut v1::JobGraph, connectors: ConnectorRegistry) {
    for operator in operators(graph) {
        if let Kind::Source(source) = operator {
            connectors.disable_side_effects(source);
        }
    }
    if let Some(checkpoint) = &mut graph.checkpoint {
        checkpoint.interval_ms = 0;
        checkpoint.directory.clear();
    }
    // Both would repeat rows that the client has seen.
    graph.restart.get_or_insert_default().max_attempts = 0;
    graph.adaptive = None;
}

fn replace(
    sink: &mut v1::Sink,
    connectors: ConnectorRegistry,
) -> weir_dataflow::Result<ReplacedSink> {
    let schema = decode_schema(&sink.schema)?;
    // The planner has added it, and a table may not have it.
    sink.options.remove(OVERWRITE_OPTION);
    let accepts = if sink.connector == COLLECT {
        Accepts::All
    } else {
        connectors
            .describe_sink(&sink.connector, &sink.options, &schema, &sink.primary_key)?
            .accepts
    };
    COLLECT.clone_into(&mut sink.connector);
    sink.options.clear();
    Ok(ReplacedSink {
        table: sink.table.clone(),
        schema,
        primary_key: sink.primary_key.clone(),
        updating: accepts != Accepts::InsertOnly,
        upserts: accepts == Accepts::Upsert && !sink.primary_key.is_empty(),
    })
}

fn operators(graph: &mut v1::JobGraph) -> impl Iterator<Item = &mut Kind> {
    let operators = graph
        .vertices
        .iter_mut()
        .flat_map(|vertex| &mut vertex.chain);
    operators.filter_map(|operator| operator.kind.as_mut())
}
