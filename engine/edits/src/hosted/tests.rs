use super::*;

/// One keyed vertex for each operator. An ID that starts with "auto" has no uid().
fn job(ids: &[&str]) -> v1::JobGraph {
    let vertex = |id: &&str| v1::Vertex {
        parallelism: 2,
        chain: vec![v1::Operator {
            uid: (*id).to_owned(),
            name: format!("Process {id}"),
            kind: Some(Kind::Hosted(v1::HostedOperator {
                keyed: true,
                user_uid: match id.starts_with("auto") {
                    true => String::new(),
                    false => format!("{id}-uid"),
                },
                ..Default::default()
            })),
            ..Default::default()
        }],
        ..Default::default()
    };
    v1::JobGraph {
        max_parallelism: 128,
        vertices: ids.iter().map(vertex).collect(),
        hosted: Some(v1::HostedJob {
            flink_version: "1.20".to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// An operator whose ID ends with "empty" has a database, but no state.
fn snapshot(graph: &v1::JobGraph) -> v1::Manifest {
    let part = |(_, operator, _): (_, &v1::Operator, _)| v1::OperatorSnapshot {
        operator_uid: operator.uid.clone(),
        operator_name: operator.name.clone(),
        keyed: Some(v1::KeyedState {
            files: vec![v1::FileRef::default()],
            ..Default::default()
        }),
        hosted_state: (!operator.uid.ends_with("empty")).then(v1::FileRef::default),
        ..Default::default()
    };
    v1::Manifest {
        checkpoint_id: 41,
        flink_version: graph.hosted.clone().unwrap().flink_version,
        max_parallelism: graph.max_parallelism,
        descriptions: crate::describe_state(graph).unwrap(),
        operators: operators(graph).chain(operators(graph)).map(part).collect(),
        ..Default::default()
    }
}

#[test]
fn unclaimed_state_is_refused_by_name_with_advice() {
    let old = snapshot(&job(&["kept", "counts", "auto1", "auto-empty"]));
    let new = job(&["kept", "added"]);
    let refusal = crate::fit(
        &new,
        old.clone(),
        false,
        weir_connectors_api::ConnectorRegistry::EMPTY,
    )
    .unwrap_err()
    .message;
    let lines: Vec<_> = refusal.lines().collect();
    assert_eq!(lines.len(), 2, "{refusal}");
    assert!(lines[0].contains("'Process counts'") && lines[0].contains("uid(\"counts-uid\")"));
    assert!(lines[1].contains("'Process auto1'") && lines[1].contains("setUidHash(\"auto1\")"));
    assert!(
        crate::fit(
            &new,
            old.clone(),
            true,
            weir_connectors_api::ConnectorRegistry::EMPTY
        )
        .is_ok()
    );

    let fates = crate::fates(&new, &old, weir_connectors_api::ConnectorRegistry::EMPTY).unwrap();
    let verdicts: Vec<_> = fates
        .iter()
        .map(|it| (&*it.operator_uid, it.verdict))
        .collect();
    let expected = [
        ("kept", Verdict::Keep),
        ("added", Verdict::Rebuild),
        ("counts", Verdict::Drop),
        ("auto1", Verdict::Drop),
    ];
    assert_eq!(verdicts, expected);
}

#[test]
fn an_operator_takes_the_state_under_its_uid_hash() {
    let mut old = job(&["auto1"]);
    old.vertices[0].max_parallelism = 10;
    let old = snapshot(&old);
    let mut new = job(&["counts"]);
    new.vertices[0].chain[0].lineage = "auto1".to_owned();
    adopt(&mut new, &old);
    assert_eq!(new.vertices[0].max_parallelism, 10);
    assert_eq!(
        crate::fates(&new, &old, weir_connectors_api::ConnectorRegistry::EMPTY).unwrap()[0].verdict,
        Verdict::Keep
    );
    for manifest in [old, snapshot(&new)] {
        let fitted = crate::fit(
            &new,
            manifest,
            false,
            weir_connectors_api::ConnectorRegistry::EMPTY,
        )
        .unwrap();
        assert_eq!(Vec::from_iter(stateful(&fitted)), ["counts"]);
        assert!(fitted.operators[0].keyed.is_some());
    }
}

#[test]
fn keyed_state_keeps_its_max_parallelism() {
    let mut old = job(&["counts", "empty"]);
    old.vertices
        .iter_mut()
        .for_each(|it| it.max_parallelism = 10);
    let old = snapshot(&old);
    let restore = |max_parallelism, parallelism| {
        let mut new = job(&["counts", "empty"]);
        new.vertices[0].max_parallelism = max_parallelism;
        new.vertices[0].parallelism = parallelism;
        adopt(&mut new, &old);
        crate::fit(
            &new,
            old.clone(),
            true,
            weir_connectors_api::ConnectorRegistry::EMPTY,
        )
        .map(|fitted| (new, fitted))
    };
    let (new, fitted) = restore(0, 10).unwrap();
    let groups: Vec<_> = new.vertices.iter().map(|it| key_groups(&new, it)).collect();
    assert_eq!(groups, [10, 128]);
    assert_eq!(new.hosted.unwrap().restored_checkpoint_id, 41);
    assert!(fitted.operators[0].keyed.is_some() && fitted.operators[1].keyed.is_none());
    assert!(restore(20, 2).unwrap_err().message.contains("set it to 10"));
    assert!(
        restore(0, 11)
            .unwrap_err()
            .message
            .contains("its parallelism is 11")
    );
}

#[test]
fn state_stays_with_its_runtime_and_moves_only_to_newer_flink_versions() {
    let on = |version: &str| {
        let mut graph = job(&["counts"]);
        version.clone_into(&mut graph.hosted.as_mut().unwrap().flink_version);
        graph
    };
    assert!(
        crate::fit(
            &on("2.3"),
            snapshot(&on("1.20")),
            false,
            weir_connectors_api::ConnectorRegistry::EMPTY
        )
        .is_ok()
    );
    let native = (v1::JobGraph::default(), v1::Manifest::default());
    for (graph, manifest, expected) in [
        (on("1.20"), snapshot(&on("2.3")), "a newer version"),
        (on("1.9"), snapshot(&on("1.20")), "a newer version"),
        (native.0, snapshot(&on("2.3")), "written by a Flink program"),
        (on("2.3"), native.1, "written by Weir's native"),
    ] {
        let refusal = crate::fit(
            &graph,
            manifest,
            true,
            weir_connectors_api::ConnectorRegistry::EMPTY,
        )
        .unwrap_err()
        .message;
        assert!(refusal.contains(expected), "{refusal}");
    }
}
