//! Finds the operators that a request names, and gathers their rows.

use futures::StreamExt as _;
use futures::future::try_join_all;
use tonic::Status;
use weir_proto::v1::{self, operator::Kind};
use weir_session::SampleBuilder;

use super::{Probed, probe};
use crate::leadership::Layers;
use crate::raft::meta::view::state_name;

const DEFAULT_ROWS: u32 = 20;
const MAX_ROWS: u32 = 1000;
const DEFAULT_DURATION_MS: u64 = 5000;
const MAX_DURATION_MS: u64 = 60_000;
/// For each operator.
const MAX_BYTES: u32 = 2 << 20;
const MAX_OPERATORS: usize = 16;

/// Where the rows of an operator pass.
#[derive(Debug, Clone, Copy)]
struct Point<'a> {
    operator: &'a v1::Operator,
    vertex: u32,
    following_operators: u32,
}

pub async fn take(
    leader: &Layers,
    job: &v1::JobRecord,
    request: &v1::SampleRowsRequest,
) -> Result<Vec<v1::OperatorSample>, Status> {
    if request.max_rows > MAX_ROWS || request.duration_ms > MAX_DURATION_MS {
        let seconds = MAX_DURATION_MS / 1000;
        return Err(Status::invalid_argument(format!(
            "a sample is limited to {MAX_ROWS} rows and {seconds} seconds"
        )));
    }
    let (Some(graph), v1::JobState::Running) = (&job.graph, job.state()) else {
        let state = state_name(job.state());
        return Err(Status::failed_precondition(format!(
            "job {} is {state}; try again when it is running",
            job.job_id
        )));
    };
    let mut samples = Vec::new();
    for point in select(graph, &request.operator)? {
        let tap = v1::RowTap {
            attempt: job.attempt,
            vertex: point.vertex,
            following_operators: point.following_operators,
            max_rows: match request.max_rows {
                0 => DEFAULT_ROWS,
                rows => rows,
            },
            max_bytes: MAX_BYTES,
            duration_ms: match request.duration_ms {
                0 => DEFAULT_DURATION_MS,
                duration_ms => duration_ms,
            },
        };
        let builder = SampleBuilder::new(graph, point.operator, tap, request.format())?;
        samples.push(gather(leader, job, tap, builder));
    }
    try_join_all(samples).await
}

async fn gather(
    leader: &Layers,
    job: &v1::JobRecord,
    tap: v1::RowTap,
    mut builder: SampleBuilder,
) -> Result<v1::OperatorSample, Status> {
    let mut answers = probe(leader, job, Some(tap));
    let (asked, mut warnings) = (answers.len(), Vec::new());
    while !builder.is_full()
        && let Some(Probed { address, answer }) = answers.next().await
    {
        match answer {
            Ok(response) => builder.add(response)?,
            Err(status) => warnings.push(format!(
                "cannot sample task manager {address}: {}",
                status.message()
            )),
        }
    }
    if warnings.len() == asked
        && let Some(warning) = warnings.pop()
    {
        return Err(Status::failed_precondition(warning));
    }
    Ok(builder.finish(warnings))
}

fn select<'a>(graph: &'a v1::JobGraph, wanted: &str) -> Result<Vec<Point<'a>>, Status> {
    if graph.hosted.is_some() {
        return Err(Status::failed_precondition(
            "sampling a Flink program is not supported, because only its own serializers can read its records; add a print() sink and read the log",
        ));
    }
    let all = points(graph);
    let mut found = all.clone();
    found.retain(|point| is_named(point.operator, wanted));
    if found.is_empty() {
        found.extend(
            all.iter()
                .filter(|point| point.operator.uid.starts_with(wanted)),
        );
    }
    let problem = match found.len() {
        0 => format!("the job has no operator '{wanted}'"),
        1..=MAX_OPERATORS => return Ok(found),
        _ => format!("a sample is limited to {MAX_OPERATORS} operators"),
    };
    // The message travels in a header, whose size is limited.
    let listed = all.iter().take(50);
    let mut choices: Vec<_> = listed
        .map(|point| format!("'{:.60}' ({:.8})", point.operator.name, point.operator.uid))
        .collect();
    if choices.len() < all.len() {
        choices.push("...".to_owned());
    }
    Err(Status::invalid_argument(format!(
        "{problem}; choose one of: {}",
        choices.join(", ")
    )))
}

fn points(graph: &v1::JobGraph) -> Vec<Point<'_>> {
    let mut points = Vec::new();
    for vertex in graph.vertices.iter().filter(|vertex| !vertex.is_hosted()) {
        for (index, operator) in vertex.chain.iter().enumerate() {
            let following = vertex.chain.len() - 1 - index;
            points.push(Point {
                operator,
                vertex: vertex.id,
                following_operators: following as u32 + u32::from(is_sink(operator)),
            });
        }
    }
    points
}

fn is_sink(operator: &v1::Operator) -> bool {
    matches!(operator.kind, Some(Kind::Sink(_)))
}

fn is_named(operator: &v1::Operator, wanted: &str) -> bool {
    if wanted.is_empty() {
        return is_sink(operator);
    }
    let table = operator.name.split_once(": ").map(|(_, table)| table);
    operator.name == wanted || table == Some(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_are_tapped_at_their_output_and_sinks_at_their_input() {
        let chain = [("f1", "Source: a"), ("a2", "Calc"), ("c3", "Sink: out")];
        let mut chain = chain.map(|(uid, name)| v1::Operator {
            uid: uid.to_owned(),
            name: name.to_owned(),
            ..Default::default()
        });
        chain[2].kind = Some(Kind::Sink(v1::Sink::default()));
        let mut graph = v1::JobGraph::default();
        graph.vertices.push(v1::Vertex {
            chain: chain.into(),
            ..Default::default()
        });
        for (wanted, uid, following) in [
            ("", "c3", 1),
            ("a", "f1", 2),
            ("Calc", "a2", 1),
            ("f", "f1", 2),
        ] {
            let points = select(&graph, wanted).unwrap();
            assert_eq!(points.len(), 1, "{wanted}");
            assert_eq!(points[0].operator.uid, uid);
            assert_eq!(points[0].following_operators, following);
        }
        assert!(
            select(&graph, "x")
                .unwrap_err()
                .message()
                .contains("'Calc' (a2)")
        );
        graph.hosted = Some(Default::default());
        assert!(
            select(&graph, "")
                .unwrap_err()
                .message()
                .contains("Flink program")
        );
    }
}
