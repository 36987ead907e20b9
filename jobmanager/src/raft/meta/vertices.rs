//! The outline of a job graph that users see. It is kept when the job ends and the graph is dropped.

use weir_proto::v1;
use weir_proto::v1::operator::Kind;

/// The vertices of a job, whether or not it has ended.
pub fn of(job: &v1::JobRecord) -> Vec<v1::VertexInfo> {
    match &job.graph {
        Some(graph) => graph.vertices.iter().map(|it| outline(graph, it)).collect(),
        None => job.vertices.clone(),
    }
}

/// The parallelism of each vertex.
pub fn parallelisms(job: &v1::JobRecord) -> Vec<u32> {
    match &job.graph {
        Some(graph) => graph.vertices.iter().map(|it| it.parallelism).collect(),
        None => job.vertices.iter().map(|it| it.parallelism).collect(),
    }
}

fn outline(graph: &v1::JobGraph, vertex: &v1::Vertex) -> v1::VertexInfo {
    let inputs = graph
        .edges
        .iter()
        .filter(|it| it.target_vertex == vertex.id);
    // The graph of a Flink program does not name its partitioners, but a keyed operator's only input is hashed.
    let head = vertex.chain.first().and_then(|it| it.kind.as_ref());
    let is_hashed =
        matches!(head, Some(Kind::Hosted(it)) if it.keyed) && inputs.clone().count() == 1;
    let input = |edge: &v1::Edge| v1::VertexInput {
        vertex_id: edge.source_vertex,
        partitioning: match edge.partitioning() {
            v1::Partitioning::AllToAll if is_hashed => v1::Partitioning::Hash.into(),
            _ => edge.partitioning,
        },
        input: edge.target_input,
        dead_letters: edge.dead_letters,
    };
    v1::VertexInfo {
        id: vertex.id,
        name: vertex.name.clone(),
        parallelism: vertex.parallelism,
        fixed_parallelism: vertex.fixed_parallelism,
        own_parallelism: vertex.own_parallelism,
        operators: vertex.chain.iter().map(operator).collect(),
        inputs: inputs.map(input).collect(),
        max_parallelism: weir_job::hosted::key_groups(graph, vertex),
        flink_id: vertex.flink_id.clone(),
    }
}

fn operator(operator: &v1::Operator) -> v1::OperatorInfo {
    let (source, sink) = match &operator.kind {
        // Its hosted operators read or write.
        _ if operator.jar().is_some() => (false, false),
        Some(Kind::Source(_)) => (true, false),
        Some(Kind::Sink(_)) => (false, true),
        Some(Kind::Hosted(hosted)) => (hosted.source, hosted.sink),
        _ => (false, false),
    };
    v1::OperatorInfo {
        uid: operator.uid.clone(),
        name: operator.name.clone(),
        source,
        sink,
    }
}
