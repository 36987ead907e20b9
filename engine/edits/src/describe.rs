//! The descriptions of a job graph's operators.

use std::collections::BTreeMap;

use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_layout::describe::describe_operator;
use weir_layout::tables::Placed;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::flow::Flow;

/// Describes every operator of a graph that can have state, in the graph's order.
///
/// # Errors
/// If the graph is malformed.
pub fn describe(
    graph: &v1::JobGraph,
    connectors: ConnectorRegistry,
) -> Result<Vec<v1::OperatorDescription>> {
    if graph.hosted.is_some() {
        return Ok(crate::hosted::describe(graph));
    }
    if let Some(replay) = &graph.replay {
        return Ok(replay.descriptions.clone());
    }
    let mut by_index = BTreeMap::new();
    Flow::new(graph).walk(|stages| {
        for stage in stages {
            let inputs = stage.inputs.iter().map(|input| input.schema.clone());
            let mut description = describe_operator(&Placed {
                operator: stage.operator,
                kind: &stage.kind,
                inputs: inputs.collect(),
            })?;
            description
                .added_accumulators
                .clone_from(&stage.operator.added_accumulators);
            if let Kind::Source(source) = &stage.kind {
                let location = connectors.location(&source.connector, &source.options);
                description.origins = location.names;
            }
            by_index.insert(stage.index, description);
        }
        Ok(())
    })?;
    let native = by_index.into_values();
    Ok(native.chain(crate::hosted::describe(graph)).collect())
}

/// For a migration, which does not need the origins of sources.
///
/// # Errors
/// If the graph is malformed.
pub fn describe_state(graph: &v1::JobGraph) -> Result<Vec<v1::OperatorDescription>> {
    describe(graph, ConnectorRegistry::EMPTY)
}
