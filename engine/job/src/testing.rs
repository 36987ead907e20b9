//! Job graphs for tests.

use weir_proto::v1;
use weir_proto::v1::Partitioning::Forward;

/// Source → (hash) → sink, both of this parallelism.
pub fn two_vertices(parallelism: u32) -> v1::JobGraph {
    let vertex = |id: u32, kind: v1::operator::Kind| v1::Vertex {
        id,
        name: format!("vertex {id}"),
        parallelism,
        chain: vec![v1::Operator {
            uid: format!("uid-{id}"),
            name: format!("operator {id}"),
            kind: Some(kind),
            ..Default::default()
        }],
        ..Default::default()
    };
    v1::JobGraph {
        format_version: weir_proto::JOB_GRAPH_VERSION,
        name: "test".to_owned(),
        max_parallelism: 128,
        vertices: vec![
            vertex(1, v1::operator::Kind::Source(v1::Source::default())),
            vertex(2, v1::operator::Kind::Sink(v1::Sink::default())),
        ],
        edges: vec![v1::Edge {
            id: 1,
            source_vertex: 1,
            target_vertex: 2,
            partitioning: v1::Partitioning::Hash.into(),
            key_columns: vec![0],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// A chain of vertices with the IDs 1, 2, ... at parallelism 2, connected by these edges.
pub fn program(edges: &[v1::Partitioning]) -> v1::JobGraph {
    let vertex = |id: u32| v1::Vertex {
        id,
        name: format!("vertex {id}"),
        parallelism: 2,
        chain: vec![v1::Operator {
            uid: format!("{id:032x}"),
            name: format!("operator {id}"),
            kind: Some(v1::operator::Kind::Hosted(v1::HostedOperator::default())),
            ..Default::default()
        }],
        ..Default::default()
    };
    let edge = |(id, partitioning): (u32, &v1::Partitioning)| v1::Edge {
        id,
        source_vertex: id,
        target_vertex: id + 1,
        partitioning: (*partitioning).into(),
        ..Default::default()
    };
    v1::JobGraph {
        format_version: weir_proto::JOB_GRAPH_VERSION,
        max_parallelism: 128,
        vertices: (1..).take(edges.len() + 1).map(vertex).collect(),
        edges: (1..).zip(edges).map(edge).collect(),
        hosted: Some(v1::HostedJob {
            flink_version: "1.20".to_owned(),
            plan: Some(v1::Artifact {
                name: "plan".to_owned(),
                sha256: "0".repeat(64),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A jar's reader, the native source and sink, and a jar's writer.
pub fn mixed() -> v1::JobGraph {
    let mut graph = program(&[Forward, v1::Partitioning::Rebalance, Forward]);
    graph.hosted = None;
    graph.java.get_or_insert_default();
    graph.vertices[1].chain[0].kind = Some(v1::operator::Kind::Source(v1::Source {
        jar: Some(Box::default()),
        ..Default::default()
    }));
    graph.vertices[2].chain[0].kind = Some(v1::operator::Kind::Sink(v1::Sink {
        jar: Some(Box::default()),
        ..Default::default()
    }));
    graph
}
