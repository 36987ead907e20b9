//! The descriptions of a job graph's operators.

use std::collections::BTreeMap;

use weir_dataflow::Result;
use weir_layout::describe::describe_operator;
use weir_layout::tables::Placed;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::flow::Flow;
use crate::identity;
use crate::origin::origins;

/// Describes every operator of a graph that can have state, in the graph's order.
///
/// # Errors
/// If the graph is broken: a schema that can't be decoded, an aggregate that can't be computed.
pub fn describe(graph: &v1::JobGraph) -> Result<Vec<v1::OperatorDescription>> {
    if graph.hosted.is_some() {
        return Ok(crate::hosted::describe(graph));
    }
    if let Some(replay) = &graph.replay {
        return Ok(replay.descriptions.clone());
    }
    let (flow, mut by_index) = (Flow::new(graph), BTreeMap::new());
    flow.walk(|stages| {
        for stage in stages {
            let mut description = describe_operator(&Placed {
                operator: stage.operator,
                kind: &stage.kind,
                inputs: stage
                    .inputs
                    .iter()
                    .map(|input| input.schema.clone())
                    .collect(),
            })?;
            if let Kind::Source(source) = &stage.kind {
                description.origins = origins(&source.connector, &source.options);
            }
            description
                .added_accumulators
                .clone_from(&stage.operator.added_accumulators);
            description.definitions = identity::by_label(stage);
            // The expressions of version 1 are opaque.
            if graph.format_version >= 2 {
                description.definition = Some(identity::definition(stage, &flow)?);
            }
            by_index.insert(stage.index, description);
        }
        Ok(())
    })?;
    let mut descriptions: Vec<_> = by_index.into_values().collect();
    crate::functions::record(graph, &mut descriptions);
    descriptions.extend(crate::hosted::describe(graph));
    Ok(descriptions)
}
