use k8s_openapi::api::core::v1::{Pod, PodTemplate};
use serde_json::{Value, json};
use weir_provisioner::{InstanceSpec, InstanceState};

use super::{manifest, state};

fn template(container: &str, image: &str) -> PodTemplate {
    let containers = json!([{"name": "proxy"}, {"name": container, "image": image}]);
    serde_json::from_value(json!({
        "metadata": {"name": "weir", "uid": "u1"},
        "template": {"metadata": {"labels": {"team": "a"}}, "spec": {"containers": containers}},
    }))
    .unwrap()
}

fn spec(pool: Option<&str>) -> InstanceSpec {
    InstanceSpec {
        name: "tm-1".to_owned(),
        pool: pool.map(str::to_owned),
    }
}

fn pod() -> Pod {
    manifest::pod(&template("taskmanager", "weir:1"), &spec(Some("123"))).unwrap()
}

fn state_of(status: Value) -> InstanceState {
    let mut pod = pod();
    pod.status = Some(serde_json::from_value(status).unwrap());
    state::instance(&pod, None).unwrap().state
}

fn container(state: Value) -> Value {
    json!([{"name": "taskmanager", "state": state}])
}

#[test]
fn a_pod_is_owned_by_its_template_and_told_its_identity() {
    let pod = serde_json::to_value(pod()).unwrap();
    assert_eq!(pod["metadata"]["name"], "weir-tm-1");
    assert_eq!(pod["metadata"]["labels"]["team"], "a");
    assert_eq!(
        pod["metadata"]["ownerReferences"],
        json!([{"apiVersion": "v1", "kind": "PodTemplate", "name": "weir", "uid": "u1", "controller": true}])
    );
    assert_eq!(pod["spec"]["restartPolicy"], "Never");
    assert_eq!(pod["spec"]["containers"][0]["env"], Value::Null);
    assert_eq!(
        pod["spec"]["containers"][1]["env"],
        json!([
            {"name": "WEIR_TASKMANAGER__INSTANCE", "value": "\"tm-1\""},
            {"name": "WEIR_TASKMANAGER__POOL", "value": "\"123\""},
        ])
    );
}

#[test]
fn a_template_without_the_container_is_rejected() {
    let error = manifest::pod(&template("main", "weir:1"), &spec(None)).unwrap_err();
    assert!(
        error.0.contains("no container named 'taskmanager'"),
        "{error}"
    );
}

#[test]
fn a_pod_is_adopted_and_becomes_outdated_when_the_template_changes() {
    let adopt = |image| {
        let revision = manifest::revision(&template("taskmanager", image));
        state::instance(&pod(), Some(&revision)).unwrap()
    };
    let instance = adopt("weir:1");
    assert_eq!(instance.name, "tm-1");
    assert_eq!(instance.pool.as_deref(), Some("123"));
    assert!(!instance.outdated);
    assert!(adopt("weir:2").outdated);
    assert_eq!(state::instance(&Pod::default(), None), None);
}

#[test]
fn pending_pods_report_their_obstacle() {
    let pending = |reason: &str| InstanceState::Pending(Some(format!("pod weir-tm-1: {reason}")));
    let waiting =
        |it: Value| state_of(json!({"containerStatuses": container(json!({"waiting": it}))}));
    let unschedulable = json!({"conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no cpu"},
    ]});
    assert_eq!(state_of(unschedulable), pending("Unschedulable: no cpu"));
    assert_eq!(
        waiting(json!({"reason": "ImagePullBackOff", "message": "not found"})),
        pending("ImagePullBackOff: not found")
    );
    assert_eq!(
        waiting(json!({"reason": "ContainerCreating"})),
        InstanceState::Pending(None)
    );
    let running = json!({"containerStatuses": container(json!({"running": {}}))});
    assert_eq!(state_of(running), InstanceState::Running);
}

#[test]
fn ended_pods_report_their_cause() {
    let ended = |it: Value| container(json!({"terminated": it}));
    let killed = ended(json!({"exitCode": 137, "reason": "OOMKilled"}));
    let failed = ended(json!({"exitCode": 1, "message": "starting\nerror: bad key\n"}));
    let init = json!([{"name": "init", "state": {"terminated": {"exitCode": 2}}}]);
    for (status, expected) in [
        (
            json!({"phase": "Failed", "containerStatuses": killed}),
            "OOMKilled; raise",
        ),
        (
            json!({"phase": "Running", "containerStatuses": failed}),
            "code 1: error: bad key",
        ),
        (
            json!({"phase": "Failed", "initContainerStatuses": init}),
            "init exited with code 2",
        ),
        (
            json!({"phase": "Failed", "reason": "Evicted", "message": "disk", "containerStatuses": failed}),
            "Evicted: disk",
        ),
    ] {
        let state = state_of(status);
        let is_expected = matches!(&state, InstanceState::Exited(it) if it.contains(expected));
        assert!(is_expected, "{state:?}");
    }
}
