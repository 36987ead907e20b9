//! Plans the read of an application's dead-letter table.

use arrow::datatypes::Schema;
use weir_connectors_api::ConnectorRegistry;
use weir_connectors_api::replay::Replayable;
use weir_dataflow::schema::{decode_schema, encode_schema};
use weir_dataflow::types::{LogicalField, METADATA_KEY};
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// The metadata in which connectors tell when a row was written.
const TIME_KEYS: [&str; 2] = ["timestamp", "file.modification-time"];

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
    let columns = decode_schema(&sink.schema)?;
    let described =
        connectors.describe_source(&source.connector, &source.options, &columns, &[])?;
    let mut metadata = described.metadata.into_iter();
    if let Some((key, time)) = metadata.find(|(key, _)| TIME_KEYS.contains(&key.as_str())) {
        let field = LogicalField::nullable(time).to_field("written");
        let field = field.with_metadata([(METADATA_KEY.to_owned(), key)]);
        let mut fields = columns.fields().to_vec();
        fields.push(field.into());
        source.read_schema = encode_schema(&Schema::new(fields));
    }
    Ok(v1::DeadLetterRead {
        is_replayed: connectors.replayable(&source) == Replayable::Exactly,
        table: Some(source),
        ..Default::default()
    })
}
