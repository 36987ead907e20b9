//! Which state of connector jars a job takes from a snapshot.

use weir_layout::hosted::{KIND, stateful};
use weir_proto::v1::{self, operator::Kind};

use super::fake::{graph, operators, session};

const COPY: &str = "INSERT INTO lake SELECT id, s FROM cdc";
const ALL: [&str; 3] = ["reader", "writer", "committer"];

fn plan(script: &str) -> v1::JobGraph {
    graph(&mut session(), script)
}

/// Hosted operators and Iceberg's built-in sink have state.
fn snapshot(graph: &v1::JobGraph) -> v1::Manifest {
    let descriptions = weir_edits::describe(graph, crate::testing::CONNECTORS).unwrap();
    let holders = descriptions
        .iter()
        .filter(|old| old.kind == KIND || old.detail.starts_with("iceberg"));
    let parts = holders.map(|old| v1::OperatorSnapshot {
        operator_uid: old.operator_uid.clone(),
        keyed: Some(v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        hosted_state: (old.kind == KIND).then(v1::FileRef::default),
        ..Default::default()
    });
    v1::Manifest {
        max_parallelism: graph.max_parallelism,
        operators: parts.collect(),
        descriptions,
        graph: weir_edits::stored_graph(graph, crate::testing::CONNECTORS),
        ..Default::default()
    }
}

/// The names of the hosted vertices that get state.
fn restored<'a>(old: &v1::JobGraph, new: &'a v1::JobGraph, may_drop: bool) -> Vec<&'a str> {
    let manifest =
        weir_edits::fit(new, snapshot(old), may_drop, crate::testing::CONNECTORS).unwrap();
    let uids = stateful(&manifest);
    let takers = new
        .vertices
        .iter()
        .filter(|vertex| uids.contains(vertex.flink_id.as_str()));
    takers.map(|vertex| vertex.name.as_str()).collect()
}

fn refusal(old: &v1::JobGraph, new: &v1::JobGraph) -> String {
    weir_edits::fit(new, snapshot(old), false, crate::testing::CONNECTORS)
        .unwrap_err()
        .message
}

#[test]
fn the_same_or_an_edited_query_keeps_the_state() {
    for script in [COPY, "INSERT INTO lake SELECT id, UPPER(s) FROM cdc"] {
        assert_eq!(restored(&plan(COPY), &plan(script), false), ALL, "{script}");
    }
}

#[test]
fn a_moved_table_does_not_take_the_position() {
    let moved = plan(&format!("{COPY} /*+ OPTIONS('table-name' = 'b') */"));
    assert!(refusal(&plan(COPY), &moved).contains("--allow-non-restored-state"));
    assert!(!restored(&plan(COPY), &moved, true).contains(&"reader"));
}

#[test]
fn icebergs_built_in_sink_continues_the_jars_only_after_a_commit() {
    let (key, latest) = (
        ", PRIMARY KEY (id) NOT ENFORCED",
        "id, MAX(s) FROM t GROUP BY id",
    );
    for (key, options, query) in [
        ("", "", "id, s FROM t"),
        (key, "", latest),
        (key, "WITH ('upsert-enabled' = 'true')", latest),
    ] {
        let jar = "ADD JAR 'iceberg-flink-runtime-1.20-1.9.1.jar';";
        let [built_in, jar] = ["", jar].map(|jar| {
            plan(&format!(
                "{jar} CREATE CATALOG ice WITH ('type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://127.0.0.1:1');
                 CREATE TABLE ice.db.i (id INT, s STRING{key}) {options};
                 INSERT INTO ice.db.i SELECT {query}"
            ))
        });
        let fit = |old, new, status: v1::CommitStatus| {
            let mut manifest = snapshot(old);
            manifest.set_commit_status(status);
            weir_edits::fit(new, manifest, false, crate::testing::CONNECTORS).map(drop)
        };
        for (old, new) in [(&built_in, &jar), (&jar, &built_in)] {
            fit(old, old, v1::CommitStatus::Unconfirmed).unwrap();
            fit(old, new, v1::CommitStatus::Unconfirmed).unwrap_err();
        }
        fit(&jar, &built_in, v1::CommitStatus::Confirmed).unwrap();
        if !key.is_empty() {
            fit(&built_in, &jar, v1::CommitStatus::Confirmed).unwrap_err();
        }
    }
}

#[test]
fn a_preview_leaves_out_the_state_of_the_sink() {
    let mut preview = plan(COPY);
    for operator in preview
        .vertices
        .iter_mut()
        .flat_map(|vertex| &mut vertex.chain)
    {
        if let Some(Kind::Sink(sink)) = &mut operator.kind {
            (sink.connector, sink.jar) = ("collect".to_owned(), None);
        }
    }
    preview.remove_unused_hosted_vertices();
    assert!(operators(&preview).count() < operators(&plan(COPY)).count());
    assert_eq!(restored(&plan(COPY), &preview, false), ["reader"]);
}

#[test]
fn state_moves_only_to_newer_flink_versions() {
    let mut newer = plan(COPY);
    "2.3".clone_into(&mut newer.java.as_mut().unwrap().flink_version);
    assert_eq!(restored(&plan(COPY), &newer, false), ALL);
    assert!(refusal(&newer, &plan(COPY)).contains("a newer version"));
}

#[test]
fn keyed_state_keeps_its_max_parallelism() {
    let mut changed = plan(COPY);
    changed.vertices[0].max_parallelism = 7;
    assert!(refusal(&plan(COPY), &changed).contains("now sets 7"));
}
