//! The vertices and edges of a job graph.

use itertools::Itertools;
use weir_proto::v1::{self, Partitioning};

use super::identity::uids;
use super::{dead_letters, encode, properties};
use crate::rel::layout::layout;
use crate::rel::operator::Node;

/// Vertices and edges of a job, of which [`set_parallelism`] is not said yet.
pub(crate) fn build(nodes: &[Node]) -> (Vec<v1::Vertex>, Vec<v1::Edge>) {
    let layout = layout(nodes, 1);
    let uids = uids(nodes);
    let mut vertices = Vec::with_capacity(layout.chains.len());
    for (id, chain) in layout.chains.iter().enumerate() {
        let members = || chain.iter().map(|node| &nodes[*node]);
        let is_single = members().any(|node| node.single);
        let has_own = members().any(|node| node.own_parallelism.is_some());
        vertices.push(v1::Vertex {
            id: encode::index(id),
            name: members().map(|node| &node.name).join(" -> "),
            parallelism: layout.parallelism[id],
            chain: chain
                .iter()
                .map(|node| operator(&nodes[*node], &uids[*node], nodes))
                .collect(),
            fixed_parallelism: is_single,
            own_parallelism: has_own && !is_single,
            ..Default::default()
        });
    }
    let mut edges = Vec::new();
    for (to, node) in nodes.iter().enumerate() {
        for input in &node.inputs {
            let (source, target) = (layout.vertex_of[input.from], layout.vertex_of[to]);
            if source == target {
                continue;
            }
            let updating = nodes[input.from].updating;
            edges.push(v1::Edge {
                id: encode::index(edges.len()),
                source_vertex: encode::index(source),
                target_vertex: encode::index(target),
                target_input: input.target,
                partitioning: input.partitioning.into(),
                key_columns: input.keys.clone(),
                schema: nodes[input.from].schema.clone(),
                append_only: !updating,
                ..Default::default()
            });
        }
    }
    dead_letters::add_edges(nodes, &vertices, &mut edges);
    (vertices, edges)
}

/// The parallelism of all vertices that do not have to be single subtasks, and have none of their own. A subtask feeds the one of its number
/// where there are as many.
pub(crate) fn set_parallelism(graph: &mut v1::JobGraph, parallelism: u32) {
    for vertex in &mut graph.vertices {
        if vertex.fixed_parallelism {
            vertex.parallelism = 1;
        } else if !vertex.own_parallelism {
            vertex.parallelism = parallelism;
        }
    }
    let vertices = &graph.vertices;
    let of = |id: u32| vertices.get(id as usize).map(|vertex| vertex.parallelism);
    for edge in &mut graph.edges {
        let same = of(edge.source_vertex) == of(edge.target_vertex);
        if edge.partitioning() == Partitioning::Forward && !same {
            // Changes of one row go the same way.
            edge.set_partitioning(match edge.append_only {
                true => Partitioning::Rebalance,
                false => Partitioning::Global,
            });
        }
    }
}

fn operator(node: &Node, uid: &str, nodes: &[Node]) -> v1::Operator {
    v1::Operator {
        uid: uid.to_owned(),
        name: node.name.clone(),
        output_schema: node.schema.clone(),
        every_change: node.every_change,
        dead_letters: dead_letters::of(node, nodes).into(),
        holding: node.holding.clone(),
        properties: Some(properties::of(node)),
        kind: Some(node.kind.clone()),
        ..Default::default()
    }
}
