use weir_layout::hosted::KIND;

use super::refusals::objection_text;
use super::*;
use crate::matching::Objection;
use crate::{Fate, Verdict};

fn fit(
    graph: &v1::JobGraph,
    manifest: v1::Manifest,
    may_drop: bool,
) -> Result<v1::Manifest, Problem> {
    super::fit(graph, manifest, may_drop, ConnectorRegistry::EMPTY)
}

fn two_vertices() -> v1::JobGraph {
    let vertex = |id: u32, kind: v1::operator::Kind| v1::Vertex {
        id,
        chain: vec![v1::Operator {
            uid: format!("uid-{id}"),
            name: format!("operator {id}"),
            kind: Some(kind),
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut graph = v1::JobGraph {
        format_version: weir_proto::JOB_GRAPH_VERSION,
        max_parallelism: 128,
        vertices: vec![
            vertex(1, v1::operator::Kind::Source(v1::Source::default())),
            vertex(2, v1::operator::Kind::Sink(v1::Sink::default())),
        ],
        ..Default::default()
    };
    weir_upgrade::graph(&mut graph);
    graph
}

fn part(uid: &str, name: &str) -> v1::OperatorSnapshot {
    v1::OperatorSnapshot {
        operator_uid: uid.to_owned(),
        operator_name: name.to_owned(),
        keyed: Some(v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn manifest(parts: &[(&str, &str)]) -> v1::Manifest {
    v1::Manifest {
        job_name: "orders".to_owned(),
        max_parallelism: 128,
        operators: parts.iter().map(|(uid, name)| part(uid, name)).collect(),
        ..Default::default()
    }
}

fn description(uid: &str, kind: &str) -> v1::OperatorDescription {
    v1::OperatorDescription {
        operator_uid: uid.to_owned(),
        kind: kind.to_owned(),
        ..Default::default()
    }
}

#[test]
fn a_refusal_offers_no_backfill_with_connector_jars() {
    let objection = Objection {
        operator: "sum".to_owned(),
        reason: "it is new".to_owned(),
        change: None,
    };
    for (kind, is_offered) in [("source", true), (KIND, false)] {
        let mut snapshot = manifest(&[]);
        snapshot.descriptions = vec![description("old", kind)];
        let can_backfill = !involves_hosted_operators(&two_vertices(), &snapshot);
        let text = objection_text(&objection, can_backfill);
        assert_eq!(text.contains("backfill"), is_offered, "{text}");
    }
}

#[test]
fn state_that_nobody_takes_is_refused_by_name_unless_allowed() {
    let job = two_vertices();
    let snapshot = manifest(&[("uid-1", "operator 1"), ("gone", "Aggregate(bids)")]);
    let refusal = fit(&job, snapshot.clone(), false).unwrap_err().message;
    assert!(refusal.contains("'Aggregate(bids)'"), "{refusal}");
    assert!(refusal.contains("--allow-non-restored-state"), "{refusal}");
    assert!(fit(&job, snapshot, true).is_ok());
}

#[test]
fn another_number_of_key_groups_is_refused_with_the_way_out() {
    let mut snapshot = manifest(&[("uid-1", "operator 1")]);
    snapshot.max_parallelism = 64;
    let refusal = fit(&two_vertices(), snapshot, true).unwrap_err().message;
    assert!(
        refusal.contains("'pipeline.max-parallelism' to 64"),
        "{refusal}"
    );
}

#[test]
fn another_jobs_snapshot_is_refused_even_if_state_may_be_dropped() {
    let snapshot = manifest(&[("a", "Sum(orders)"), ("b", "x")]);
    for allowed in [false, true] {
        let refusal = fit(&two_vertices(), snapshot.clone(), allowed)
            .unwrap_err()
            .message;
        assert!(refusal.contains("different job ('orders'"), "{refusal}");
        assert!(refusal.contains("'Sum(orders)'"), "{refusal}");
    }
}

#[test]
fn an_operator_of_another_kind_is_refused_by_name() {
    let mut snapshot = manifest(&[("uid-1", "operator 1")]);
    snapshot.descriptions = vec![description("uid-1", "window-join")];
    let refusal = fit(&two_vertices(), snapshot, false).unwrap_err().message;
    assert!(
        refusal.contains("operator 'operator 1' (uid uid-1)"),
        "{refusal}"
    );
    assert!(refusal.contains("window-join"), "{refusal}");
}

#[test]
fn rows_in_flight_to_an_edited_operator_or_to_none_are_refused_by_name() {
    let (job, mut old) = (two_vertices(), two_vertices());
    "old-uid".clone_into(&mut old.vertices[0].chain[0].uid);
    let mut snapshot = manifest(&[("old-uid", "operator 1"), ("uid-2", "operator 2")]);
    snapshot.descriptions = crate::describe_state(&old).unwrap();
    snapshot.graph = crate::stored_graph(&old, ConnectorRegistry::EMPTY);
    snapshot.operators[0].keyed = None;
    snapshot.operators[0].in_flight = Some(v1::InFlight::default());
    let refusal = fit(&job, snapshot.clone(), true).unwrap_err().message;
    assert!(
        refusal.contains("in-flight data for operator 'operator 1'"),
        "{refusal}"
    );

    snapshot.descriptions.clear();
    let refusal = fit(&job, snapshot.clone(), false).unwrap_err().message;
    assert!(refusal.contains("'operator 1' (uid old-uid)"), "{refusal}");
    assert!(fit(&job, snapshot, true).is_ok());
}

#[test]
fn a_job_supplies_the_graph_that_its_snapshot_lacks() {
    let (mut job, mut old) = (two_vertices(), two_vertices());
    "old-uid".clone_into(&mut old.vertices[0].chain[0].uid);
    let mut snapshot = manifest(&[("old-uid", "operator 1"), ("uid-2", "operator 2")]);
    snapshot.descriptions = crate::describe_state(&old).unwrap();
    let refusal = fit(&job, snapshot.clone(), false).unwrap_err().message;
    assert!(refusal.contains("unchanged script first"), "{refusal}");

    job.restored_graph = crate::stored_graph(&old, ConnectorRegistry::EMPTY);
    let fitted = fit(&job, snapshot.clone(), false).unwrap();
    let uids = Vec::from_iter(fitted.operators.iter().map(|part| &part.operator_uid));
    assert_eq!(uids, ["uid-1", "uid-2"]);

    snapshot.graph = vec![255];
    let refusal = fit(&job, snapshot, false).unwrap_err().message;
    assert!(refusal.contains("is damaged"), "{refusal}");
}

#[test]
fn each_state_has_a_fate_with_a_reason() {
    let mut snapshot = manifest(&[("uid-1", "operator 1"), ("gone", "Sum")]);
    let verdicts = |snapshot: &v1::Manifest| {
        let fates = crate::fates(&two_vertices(), snapshot, ConnectorRegistry::EMPTY).unwrap();
        let verdict = |fate: Fate| (fate.operator_uid, fate.verdict);
        fates.into_iter().map(verdict).collect::<Vec<_>>()
    };
    let gone = ("gone".to_owned(), Verdict::Drop);
    let sink = ("uid-2".to_owned(), Verdict::Rebuild);
    assert_eq!(
        verdicts(&snapshot),
        [
            ("uid-1".to_owned(), Verdict::Keep),
            sink.clone(),
            gone.clone()
        ]
    );
    snapshot.operators.remove(0);
    assert_eq!(
        verdicts(&snapshot),
        [("uid-1".to_owned(), Verdict::Rebuild), sink, gone]
    );
}
