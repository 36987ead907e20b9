//! The properties of operators. The planner records them, and [`crate::released`] supplies those that a graph lacks.

use weir_proto::v1;

use crate::released;

/// One entry for each operator of the vertex.
pub fn of_chain(graph: &v1::JobGraph, vertex: &v1::Vertex) -> Vec<v1::OperatorProperties> {
    let recorded = || {
        vertex
            .chain
            .iter()
            .map(|operator| operator.properties.clone())
    };
    recorded().collect::<Option<_>>().unwrap_or_else(|| {
        let both = recorded().zip(released::properties(graph, vertex));
        both.map(|(recorded, derived)| recorded.unwrap_or(derived))
            .collect()
    })
}

/// Leaves what an earlier release keeps of the graph.
pub fn remove(graph: &mut v1::JobGraph) {
    for operator in graph
        .vertices
        .iter_mut()
        .flat_map(|vertex| &mut vertex.chain)
    {
        operator.properties = None;
    }
}

/// Removes the properties that [`of_chain`] would derive.
pub fn remove_implied(graph: &mut v1::JobGraph) {
    let vertices = graph.vertices.iter();
    let derived = Vec::from_iter(vertices.flat_map(|vertex| released::properties(graph, vertex)));
    let operators = graph
        .vertices
        .iter_mut()
        .flat_map(|vertex| &mut vertex.chain);
    for (operator, derived) in operators.zip(derived) {
        operator.properties.take_if(|recorded| *recorded == derived);
    }
}

/// Whether two graphs are equal, although one may be from a release that recorded no properties.
pub fn is_same_plan(left: &v1::JobGraph, right: &v1::JobGraph) -> bool {
    let [left, right] = [left, right].map(|graph| {
        let mut graph = graph.clone();
        remove(&mut graph);
        graph
    });
    left == right
}
