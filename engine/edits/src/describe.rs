//! The descriptions of a job graph's operators.

use std::collections::BTreeMap;

use weir_connectors_api::ConnectorRegistry;
use weir_dataflow::Result;
use weir_layout::describe::describe_operator;
use weir_layout::tables::Placed;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;

use crate::flow::Flow;
use crate::identity;
use crate::parameters::Recorder;
use crate::upgrade::has_definitions;

/// Describes every operator of a graph that can have state, in the graph's order.
///
/// # Errors
/// If the graph is malformed.
pub fn describe(
    graph: &v1::JobGraph,
    connectors: ConnectorRegistry,
) -> Result<Vec<v1::OperatorDescription>> {
    let mut descriptions = describe_stages(graph, Some(Recorder::new(graph, connectors)?))?;
    if graph.replay.is_some() {
        return Ok(descriptions);
    }
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    let kinds = BTreeMap::from_iter(
        operators.filter_map(|operator| Some((&operator.uid, operator.kind.as_ref()?))),
    );
    for description in &mut descriptions {
        match (
            kinds.get(&description.operator_uid),
            &mut description.definition,
        ) {
            (Some(Kind::Source(source)), _) => {
                description
                    .definitions
                    .extend(identity::decoding::entries(source, connectors));
                description.origins = connectors
                    .location(&source.connector, &source.options)
                    .names;
            }
            (Some(Kind::Sink(sink)), Some(definition)) => {
                definition.targets = connectors.location(&sink.connector, &sink.options).names;
            }
            _ => {}
        }
    }
    Ok(descriptions)
}

/// Like [`describe`], but without the parameters and the locations and formats of tables, which a migration does not need.
///
/// # Errors
/// If the graph is malformed.
pub fn describe_state(graph: &v1::JobGraph) -> Result<Vec<v1::OperatorDescription>> {
    describe_stages(graph, None)
}

fn describe_stages(
    graph: &v1::JobGraph,
    mut recorder: Option<Recorder>,
) -> Result<Vec<v1::OperatorDescription>> {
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
            description
                .added_accumulators
                .clone_from(&stage.operator.added_accumulators);
            description.definitions = identity::by_label(stage);
            if has_definitions(graph) {
                let mut definition = identity::definition(stage, &flow)?;
                if let Some(recorder) = &mut recorder {
                    recorder.record(stage, &flow, &mut definition)?;
                }
                description.definition = Some(definition);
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
