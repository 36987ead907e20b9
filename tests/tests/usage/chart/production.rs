//! What protects a production cluster from intruders and needless disruption.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_common::config::Config;

use super::{FULL, PRODUCTION, configuration, helm, object, objects, text};
use crate::manual::page::Page;

#[test]
fn production_values_secure_both_roles() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["weir", "weir-taskmanager"] {
        let path = configuration(dir.path(), &PRODUCTION, name);
        let config = Config::load(Some(&path), &[]).unwrap();
        assert!(config.auth.is_enforced() && config.tls.is_some(), "{name}");
    }
}

/// Adds the secret and the key of each reference in a rendered object.
fn collect_secret_keys(value: &Value, keys: &mut BTreeSet<(String, String)>) {
    let mut add = |secret: &Value, key: &Value| {
        keys.extend(
            secret
                .as_str()
                .zip(key.as_str())
                .map(|(secret, key)| (secret.to_owned(), key.to_owned())),
        );
    };
    add(
        &value["secretKeyRef"]["name"],
        &value["secretKeyRef"]["key"],
    );
    for item in value["items"].as_array().into_iter().flatten() {
        add(&value["secretName"], &item["key"]);
    }
    let members = value
        .as_object()
        .into_iter()
        .flat_map(|object| object.values());
    for child in members.chain(value.as_array().into_iter().flatten()) {
        collect_secret_keys(child, keys);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn the_guide_installs_a_secure_cluster_with_the_secrets_that_it_creates() {
    let blocks = Page::read("docs/guides/production-on-kubernetes.md").blocks;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("values.yaml");
    let yaml = blocks.iter().find(|block| block.language == "yaml");
    std::fs::write(&file, &yaml.unwrap().code).unwrap();
    let values = [
        PRODUCTION[0],
        PRODUCTION[1],
        "--values",
        file.to_str().unwrap(),
    ];

    let mut created = BTreeSet::new();
    for command in blocks[0].code.split("create secret generic ").skip(1) {
        let secret = command.split_whitespace().next().unwrap();
        for source in command.split("--from-").skip(1) {
            let key = source.split(['=', ' ', '\n']).nth(1).unwrap();
            created.insert((secret.to_owned(), key.to_owned()));
        }
    }
    let mut used = BTreeSet::new();
    for object in objects(&values).values() {
        collect_secret_keys(object, &mut used);
    }
    assert_eq!(used, created);

    let config = Config::load(Some(&configuration(dir.path(), &values, "weir")), &[]).unwrap();
    assert!(config.auth.is_enforced() && config.tls.is_some());
    assert_eq!(
        config.applications.storage.unwrap(),
        "s3://bucket/applications"
    );
    let notes = text(&helm(
        &[&["install", "weir", ".", "--dry-run=client"], &values[..]].concat(),
    ));
    assert!(notes.contains("weir app deploy"), "{notes}");
}

#[test]
#[ignore = "long: make test-full"]
fn only_their_own_settings_replace_task_managers() {
    let pod = |change: &str| {
        let exposed = "gateway.expose=true,auth.permissive=false";
        let objects = objects(&[FULL[0], FULL[1], "--set", exposed, "--set", change]);
        object(&objects, "PodTemplate", "streams-provisioned").clone()
    };
    let before = pod("log.format=text");
    for (change, replaces) in [
        ("auth.tokens[0].name=other", false),
        ("auth.certificates[0].subject=CN=other", false),
        ("provisioner.maxTaskManagers=50", false),
        ("gateway.publicUrl=https://other.example.com", false),
        (r"jobDefaults.execution\.checkpointing\.interval=1s", false),
        (
            r"jobDefaults.execution\.checkpointing\.dir=s3://other",
            true,
        ),
        ("applications.storage=s3://other", true),
        ("auth.certificates[0].role=member", true),
        ("taskmanager.slots=3", true),
    ] {
        assert_eq!(pod(change) != before, replaces, "{change}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn empty_lists_of_peers_admit_nobody() {
    let objects = objects(&[PRODUCTION[0], PRODUCTION[1], "--set", "gateway.expose=true"]);
    let ingress = |name: &str| object(&objects, "NetworkPolicy", name)["spec"]["ingress"].clone();
    assert_eq!(ingress("weir"), Value::Null);
    let labels = json!({"app.kubernetes.io/name": "weir", "app.kubernetes.io/instance": "weir"});
    let rule =
        json!({"from": [{"podSelector": {"matchLabels": labels}}], "ports": [{"port": 6123}]});
    assert_eq!(ingress("weir-jobmanager"), json!([rule]));
}

#[test]
#[ignore = "long: make test-full"]
fn the_budget_of_provisioned_pods_lets_a_drain_proceed() {
    let key = (
        "PodDisruptionBudget".to_owned(),
        "weir-provisioned".to_owned(),
    );
    for (minimum, expected) in [(0, None), (1, None), (3, Some(2))] {
        let values = format!("provisioner.enabled=true,provisioner.minTaskManagers={minimum}");
        let budget = objects(&["--set", &values]).remove(&key);
        assert_eq!(
            budget.and_then(|budget| budget["spec"]["minAvailable"].as_u64()),
            expected
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn job_managers_are_spread_over_zones() {
    for values in [&[][..], &PRODUCTION] {
        let objects = objects(values);
        let pod = &object(&objects, "StatefulSet", "weir-jobmanager")["spec"]["template"]["spec"];
        let constraints = pod["topologySpreadConstraints"].to_string();
        assert!(
            constraints.contains("topology.kubernetes.io/zone"),
            "{constraints}"
        );
    }
}
