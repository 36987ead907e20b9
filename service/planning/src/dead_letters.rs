//! Plans the read of an application's dead-letter table.

use weir_connectors_api::ConnectorRegistry;
use weir_connectors_api::replay::Replayable;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::sample::add_time;

/// The sink that receives the dead letters.
pub fn table(graph: &v1::JobGraph) -> Option<&v1::Sink> {
    let edge = graph.edges.iter().find(|edge| edge.dead_letters)?;
    let mut vertices = graph.vertices.iter();
    let vertex = vertices.find(|vertex| vertex.id == edge.target_vertex)?;
    match &vertex.chain.last()?.kind {
        Some(Kind::Sink(sink)) => Some(sink),
        _ => None,
    }
}

/// A read of all that the sink has committed, without side effects. The caller sets its limits.
///
/// # Errors
/// If the connector cannot read such a table.
pub fn read(
    sink: &v1::Sink,
    connectors: ConnectorRegistry,
) -> weir_dataflow::Result<v1::DeadLetterRead> {
    let mut source = v1::Source {
        table: sink.table.clone(),
        connector: sink.connector.clone(),
        options: sink.options.clone(),
        table_schema: sink.schema.clone(),
        read_schema: sink.schema.clone(),
        ..Default::default()
    };
    connectors.select_written_rows(&mut source);
    connectors.disable_side_effects(&mut source);
    add_time(&mut source, "written", connectors)?;
    Ok(v1::DeadLetterRead {
        is_replayed: connectors.replayable(&source) == Replayable::Exactly,
        table: Some(source),
        ..Default::default()
    })
}
