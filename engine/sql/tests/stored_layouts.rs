//! The compiled plans of earlier releases still declare the tables that their savepoints record.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::fs;
use std::path::{Path, PathBuf};

use weir_connectors::CONNECTORS;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::testing::{MemoryState, open_context};
use weir_proto::v1;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

fn fixtures(directory: &Path) -> Vec<PathBuf> {
    if directory.join("plan.json").exists() && directory.join("savepoint/_metadata").exists() {
        return vec![directory.to_owned()];
    }
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.is_dir())
        .flat_map(|path| fixtures(&path))
        .collect()
}

fn graph(fixture: &Path) -> v1::JobGraph {
    let script = format!("EXECUTE PLAN '{}/plan.json'", fixture.display());
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    match session.execute(&parse_script(&script).unwrap()[0]) {
        Ok(StatementResult::Job(job)) => job.graph,
        other => panic!("{script}: {other:?}"),
    }
}

/// The UID and the fingerprint of each keyed operator.
fn fingerprints(graph: &v1::JobGraph) -> Vec<(&str, String)> {
    let mut fingerprints = Vec::new();
    for vertex in &graph.vertices {
        let mut edges: Vec<_> = graph.edges.iter().collect();
        edges.retain(|edge| edge.target_vertex == vertex.id);
        edges.sort_by_key(|edge| edge.target_input);
        edges.dedup_by_key(|edge| edge.target_input);
        let mut inputs: Vec<_> = edges.iter().map(|edge| &edge.schema).collect();
        for spec in &vertex.chain {
            if weir_operators::is_keyed(spec) {
                let schemas = inputs.iter().map(|input| decode_schema(input).unwrap());
                let output = decode_schema(&spec.output_schema).unwrap();
                let context = open_context(schemas.collect(), output, 0, 1);
                let mut state = MemoryState::new(context.info.key_groups());
                let mut operator = weir_operators::create(spec).unwrap();
                operator.open(context, &mut state).unwrap();
                fingerprints.push((
                    spec.uid.as_str(),
                    operator.stateful().unwrap().state_schema(),
                ));
            }
            inputs = vec![&spec.output_schema];
        }
    }
    fingerprints
}

#[test]
fn fingerprints_and_descriptions_are_those_of_earlier_releases() {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data");
    let (mut compared, mut differences) = (0, Vec::new());
    for fixture in fixtures(&data) {
        let manifest = fs::read(fixture.join("savepoint/_metadata")).unwrap();
        let manifest = weir_snapshot::manifest::decode(&manifest).unwrap();
        let graph = graph(&fixture);
        for (uid, fingerprint) in fingerprints(&graph) {
            let mut parts = manifest.operators.iter();
            if let Some(stored) = parts.find(|part| part.operator_uid == uid) {
                compared += 1;
                if fingerprint != stored.state_schema {
                    differences.push(format!(
                        "{fixture:?}: {} is now {fingerprint}",
                        stored.state_schema
                    ));
                }
            }
        }
        let described = weir_edits::describe_state(&graph).unwrap();
        for stored in &manifest.descriptions {
            let is_same = |now: &v1::OperatorDescription| {
                now.operator_uid == stored.operator_uid && now.tables == stored.tables
            };
            if !described.iter().any(is_same) {
                differences.push(format!("{fixture:?}: the tables of {}", stored.kind));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(compared >= 168, "{compared}");
}
