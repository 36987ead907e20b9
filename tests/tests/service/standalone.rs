//! Snapshots that outlive their application, and exports.

use serde_json::json;
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway, LIMITED};
use weir_tests::service::{Service, TIMEOUT};

use super::backups::pipeline::Pipeline;
use super::versions::{TICKS, call};

#[test]
#[ignore = "long: make test-full"]
fn another_application_continues_from_a_deleted_one_and_then_from_an_export() {
    let mut pipeline = Pipeline::start();
    let mut service = Service::start().unwrap();
    let fields = "checkpoints: {interval: 300ms}\nsnapshots: {standalone: true}";
    let script = pipeline.script("'a'");
    service.deploy("first", &script, fields).fine();
    pipeline.wait_for_output("a");
    service.app(&["stop", "first"]).fine();
    service.app(&["delete", "first"]).fine();
    service.kill_all();
    service.restart().unwrap();

    let listed = service.app_json_lines(&["standalone-snapshots"]);
    assert_eq!(
        (listed.len(), &listed[0]["application_deleted"]),
        (1, &json!(true))
    );
    assert!(service.app_json_lines(&["list"]).is_empty());
    let name = listed[0]["name"].as_str().unwrap();
    let from = ["--from-standalone-snapshot", name, "--no-start"];
    service
        .app(&[&["deploy", "first.yaml", "--name", "second"], &from[..]].concat())
        .fine();
    let deletion = ["delete-snapshot", "first", name];
    service.app(&deletion).refuses(&["starts from"]);
    service.app(&["start", "second"]).fine();
    service.app(&deletion).fine();
    pipeline.wait_for_output("a");
    let directory = listed[0]["path"]
        .as_str()
        .unwrap()
        .trim_start_matches("file://");
    let application = std::path::Path::new(directory).ancestors().nth(2).unwrap();
    eventually("the files are deleted", TIMEOUT, || {
        (!application.exists()).then_some(())
    })
    .unwrap();

    service.app(&["stop", "second"]).fine();
    let last = service
        .app_json_lines(&["standalone-snapshots"])
        .pop()
        .unwrap();
    let (name, exports) = (last["name"].as_str().unwrap(), service.path("exports"));
    service.app(&["delete", "second"]).fine();
    let export = service.app_json(&["export-snapshot", "second", name, exports.to_str().unwrap()]);
    service.app(&["delete-snapshot", "second", name]).fine();
    let from = ["--from-savepoint", export["path"].as_str().unwrap()];
    service
        .app(&[&["deploy", "first.yaml"], &from[..]].concat())
        .fine();
    pipeline.wait_for_output("a");
    pipeline.assert_exact();
}

#[test]
fn names_are_unique_and_prefixes_limit_access() {
    let gateway = Gateway::secured().unwrap();
    for name in ["billing", "shop-a"] {
        gateway.deploy(name, TICKS, "").fine();
    }
    gateway
        .app(&["snapshot", "billing", "monday", "--standalone"])
        .fine();
    let again = gateway.app(&["snapshot", "shop-a", "monday", "--standalone"]);
    again.refuses(&["'monday' already exists"]);
    gateway.app(&["snapshot", "shop-a", "monday"]).fine();
    gateway.app(&["stop", "shop-a"]).fine();

    let listed = |user| call(&gateway, user, "ListStandaloneSnapshots", &json!({}));
    assert_eq!(listed(LIMITED), json!({}));
    let path = listed(ADMIN)["snapshots"][0]["snapshot"]["path"].clone();
    let restore =
        json!({ "kind": "KIND_STANDALONE_SNAPSHOT", "source": "monday", "resolvedPath": path });
    let own = json!({ "name": "shop-a", "snapshot": "monday", "standalone": true });
    let foreign = json!({ "name": "billing", "snapshot": "monday", "standalone": true });
    let local =
        json!({ "name": "shop-a", "snapshot": "monday", "destination": gateway.path("out") });
    for (method, request, code) in [
        (
            "StartApplication",
            &json!({ "name": "shop-a", "restore": restore }),
            "not_found",
        ),
        ("DeleteSnapshot", &own, "not_found"),
        ("ExportSnapshot", &own, "not_found"),
        ("UpdateMetadata", &own, "not_found"),
        ("DeleteSnapshot", &foreign, "permission_denied"),
        ("ExportSnapshot", &foreign, "permission_denied"),
        ("UpdateMetadata", &foreign, "permission_denied"),
        ("ExportSnapshot", &local, "permission_denied"),
    ] {
        assert_eq!(
            call(&gateway, LIMITED, method, request)["code"],
            code,
            "{method} {request}"
        );
    }
}
