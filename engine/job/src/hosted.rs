//! The rules for jobs that run Flink's operators. Pure.

use std::collections::BTreeSet;

use weir_proto::v1;

/// Restricts a graph to what its hosted vertices support. Leaves other graphs alone.
pub fn normalize(graph: &mut v1::JobGraph) {
    if let Some(java) = &mut graph.java {
        java.restored_checkpoint_id = 0;
    }
    if !graph.has_hosted_vertices() {
        return;
    }
    if let Some(hosted) = &mut graph.hosted {
        hosted.restored_checkpoint_id = 0;
    }
    if is_batch(graph) {
        graph.checkpoint = None;
        graph.adaptive = None;
    }
    if let Some(checkpoint) = &mut graph.checkpoint {
        checkpoint.unaligned = false;
    }
    let unscalable = graph.vertices.iter().filter(|it| !is_scalable(it));
    let pinned = forward_group(graph, unscalable.map(|it| it.id).collect());
    for vertex in &mut graph.vertices {
        vertex.own_parallelism |= pinned.contains(&vertex.id) && !vertex.fixed_parallelism;
    }
}

/// Whether anything would report the failing rows that operators hold. Audits do not pass through a JVM.
pub fn decides_held_rows(graph: &v1::JobGraph) -> bool {
    let is_periodic = (graph.checkpoint.as_ref())
        .is_some_and(|config| config.interval_ms > 0 && !config.directory.is_empty());
    graph.bounded || is_periodic || !graph.has_hosted_vertices()
}

/// Adds the vertices that hosted FORWARD edges connect with these. They must keep the same parallelism,
/// because the order of a changelog and `reinterpretAsKeyedStream` depend on it.
pub fn forward_group(graph: &v1::JobGraph, mut vertices: BTreeSet<u32>) -> BTreeSet<u32> {
    let edges = graph.hosted_edges().into_iter();
    let forward = edges.filter(|it| it.partitioning() == v1::Partitioning::Forward);
    let mut pending = Vec::from_iter(vertices.iter().copied());
    while let Some(id) = pending.pop() {
        let ends = forward
            .clone()
            .map(|it| [it.source_vertex, it.target_vertex]);
        let neighbors = ends.filter(|ends| ends.contains(&id)).flatten();
        pending.extend(neighbors.filter(|neighbor| vertices.insert(*neighbor)));
    }
    vertices
}

/// The number of key groups of a vertex of any job.
pub fn key_groups(graph: &v1::JobGraph, vertex: &v1::Vertex) -> u32 {
    match vertex.max_parallelism {
        0 => graph.max_parallelism,
        own => own,
    }
}

/// Whether a rescale of the whole job changes the vertex.
pub fn is_scalable(vertex: &v1::Vertex) -> bool {
    !vertex.fixed_parallelism && !vertex.own_parallelism
}

/// The highest parallelism that the whole job can be rescaled to. `None` if no vertex is scalable.
pub fn highest_parallelism(graph: &v1::JobGraph) -> Option<u32> {
    let scalable = graph.vertices.iter().filter(|it| is_scalable(it));
    scalable.map(|vertex| key_groups(graph, vertex)).min()
}

pub fn is_batch(graph: &v1::JobGraph) -> bool {
    graph.hosted.as_ref().is_some_and(|it| it.batch)
}

/// The path of the savepoint of Flink that the job starts from.
pub fn flink_savepoint(graph: &v1::JobGraph) -> Option<&str> {
    Some(&graph.hosted.as_ref()?.flink_savepoint.as_ref()?.path)
}

/// Makes the job start from a savepoint of Flink.
pub fn start_from(job: &mut v1::HostedJob, savepoint: v1::FlinkSavepoint) {
    job.restored_checkpoint_id = savepoint.checkpoint_id;
    job.flink_savepoint = Some(savepoint);
}

/// The job's own checkpoint IDs are higher than this.
pub fn restored_checkpoint_id(graph: &v1::JobGraph) -> u64 {
    let hosted = graph.hosted.as_ref().map(|job| job.restored_checkpoint_id);
    let mixed = graph.java.as_ref().map(|java| java.restored_checkpoint_id);
    hosted.or(mixed).unwrap_or(0)
}

pub fn artifacts(job: &v1::HostedJob) -> impl Iterator<Item = &v1::Artifact> {
    job.plan.iter().chain(&job.jars).chain(&job.files)
}

pub fn artifacts_mut(job: &mut v1::HostedJob) -> impl Iterator<Item = &mut v1::Artifact> {
    job.plan
        .iter_mut()
        .chain(&mut job.jars)
        .chain(&mut job.files)
}

#[cfg(test)]
mod tests {
    use v1::Partitioning::{AllToAll, Forward};

    use super::*;
    use crate::rescale::Rescale;
    use crate::testing::{mixed, program};

    #[test]
    fn both_ends_of_a_bridge_keep_the_same_parallelism() {
        let mut graph = mixed();
        graph.vertices[0].own_parallelism = true;
        normalize(&mut graph);
        let rescaled = |operators: &[String]| {
            let mut rescaled = graph.clone();
            Rescale::of_operators(&graph, operators, 5)
                .unwrap()
                .apply(&mut rescaled);
            assert_eq!(rescaled.edges, graph.edges);
            Vec::from_iter(rescaled.vertices.iter().map(|vertex| vertex.parallelism))
        };
        assert_eq!(rescaled(&[]), [2, 2, 5, 5]);
        assert_eq!(rescaled(&["operator 2".to_owned()]), [5, 5, 2, 2]);
    }

    #[test]
    fn both_ends_of_a_forward_edge_keep_the_same_parallelism() {
        let mut graph = program(&[Forward, Forward, AllToAll, Forward]);
        graph.vertices[2].own_parallelism = true;
        normalize(&mut graph);
        let rescaled = |operators: &[String]| {
            let rescale = Rescale::of_operators(&graph, operators, 5).unwrap();
            let rescaled = rescale.applied(&graph).unwrap();
            assert_eq!(rescaled.edges, graph.edges);
            Vec::from_iter(rescaled.vertices.iter().map(|it| it.parallelism))
        };
        assert_eq!(rescaled(&[]), [2, 2, 2, 5, 5]);
        assert_eq!(rescaled(&["operator 1".to_owned()]), [5, 5, 5, 2, 2]);
    }

    #[test]
    fn each_vertex_has_its_own_max_parallelism() {
        let mut graph = program(&[AllToAll]);
        graph.vertices[0].max_parallelism = 512;
        graph.vertices[1].max_parallelism = 4;
        assert_eq!(highest_parallelism(&graph), Some(4));
        let refusal = Rescale::whole(5).applied(&graph).unwrap_err();
        assert!(
            refusal.contains("(vertex 2) has parallelism 5"),
            "{refusal}"
        );
        graph.vertices[1].own_parallelism = true;
        assert!(Rescale::whole(200).applied(&graph).is_ok());
    }
}
