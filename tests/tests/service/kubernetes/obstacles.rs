//! Permissions, invalid resources, pods that cannot run, and applications of other owners.

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::kube::{Kubelet, MISSING_IMAGE, NAMESPACE};
use weir_tests::service::TIMEOUT;

use super::ledger::{Ledger, script};
use super::release::{Id, Release, application};

const ORDERS: Id = Id("weirapplications", NAMESPACE, "orders");

#[test]
#[ignore = "long: make test-full"]
fn obstacles_are_reported_and_overcome() {
    let mut release = Release::prepare();
    release
        .kube
        .kubectl(&["create", "namespace", "shop"])
        .fine();
    release.values["operator"]["watchNamespaces"] = json!([NAMESPACE, "shop"]);
    release.values["image"] = json!({"tag": MISSING_IMAGE});
    release.install();
    let _operator = release.start_operator("operator");
    check_permissions(&release);

    let mut ledger = Ledger::new(&release.kube.path("ledger"));
    let mut spec = ledger.spec();
    spec["config_map"] = json!({"name": "scripts", "key": "orders.sql"});
    release.apply(ORDERS, &spec).fine();
    release.wait_for(ORDERS, "JobManagerUnavailable", "");
    release.restart_job_manager();
    release.wait_for(ORDERS, "Refused", "the ConfigMap scripts does not exist");
    reject_invalid_resources(&release, &spec);

    let kubelet = start_despite_pod_problems(&mut release);
    ledger.assert_processed_by("one");
    follow_the_config_map(&release, &mut ledger);
    replace_pods(&mut release, &kubelet, &mut ledger);
    leave_other_applications_alone(&release, &mut ledger);

    // Without a job manager, only the pods' owner references can remove them.
    release.job_manager = None;
    assert!(!release.pods().is_empty());
    release.kube.helm(&["uninstall", "weir"]).unwrap().fine();
    release.wait_until_no_pod_is_left();
    assert_eq!(release.get(ORDERS)["kind"], "WeirApplication");
}

fn check_permissions(release: &Release) {
    for (account, request, is_allowed) in [
        ("weir-jobmanager", "create pods", true),
        ("weir-jobmanager", "create pods --namespace=shop", false),
        ("weir-jobmanager", "create pods --subresource=exec", false),
        ("weir-jobmanager", "get secrets", false),
        (
            "weir-jobmanager",
            "update podtemplates/weir-provisioned",
            false,
        ),
        (
            "weir-operator",
            "get weirapplications --namespace=shop",
            true,
        ),
        (
            "weir-operator",
            "get weirapplications --namespace=default",
            false,
        ),
        ("weir-operator", "delete weirapplications", false),
        ("weir-operator", "create pods", false),
        ("weir-operator", "get secrets", false),
        ("weir-operator", "update leases/other", false),
        ("weir", "list pods", false),
    ] {
        assert_eq!(
            release.kube.allows(account, request),
            is_allowed,
            "{account}: {request}"
        );
    }
}

fn reject_invalid_resources(release: &Release, valid: &Value) {
    for (field, value, expected) in [
        ("paralelism", json!(2), "unknown field \"spec.paralelism\""),
        ("parallelism", json!(0), "spec.parallelism"),
        ("state", json!("paused"), "spec.state"),
        ("name", json!("other"), "name cannot be changed"),
    ] {
        let mut spec = valid.clone();
        spec[field] = value;
        let output = release.apply(ORDERS, &spec);
        assert!(
            output.code != Some(0) && output.err.contains(expected),
            "{output:?}"
        );
    }
    let file = release.kube.path("local.sql");
    std::fs::write(&file, script("'local'", "account")).unwrap();
    release
        .apply(application("local"), &json!({"code": file}))
        .fine();
    release.wait_for(application("local"), "Refused", "expected an s3:// URL");
    release.delete(application("local"));
}

fn set_script(release: &Release, label: &str) {
    let data = json!({"orders.sql": script(label, "account")});
    let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "scripts"}, "data": data});
    release.kube.apply(&manifest).fine();
}

fn start_despite_pod_problems(release: &mut Release) -> Kubelet {
    let kube = &release.kube;
    kube.kubectl(&["create", "quota", "none", "--hard=pods=0"])
        .fine();
    kube.kubectl(&["wait", "--for=jsonpath={.status.used.pods}=0", "quota/none"])
        .fine();
    set_script(release, "'one'");
    release.wait_for(ORDERS, "WaitingForCapacity", "exceeded quota");
    kube.kubectl(&["delete", "quota", "none"]).fine();
    release.wait_for(ORDERS, "WaitingForCapacity", "Unschedulable");
    let kubelet = Kubelet::start(kube).unwrap();
    release.wait_for(ORDERS, "WaitingForCapacity", "ImagePullBackOff");
    release.values["image"]["tag"] = json!("first");
    release.install();
    release.wait_for(ORDERS, "Running", "");
    kubelet
}

fn follow_the_config_map(release: &Release, ledger: &mut Ledger) {
    set_script(release, "'two'");
    release.wait_until(ORDERS, "version 2 is deployed", |resource| {
        resource["status"]["version"] == 2
            && resource["status"]["attempt"]["outcome"] == "Succeeded"
    });
    ledger.assert_processed_by("two");
}

fn replace_pods(release: &mut Release, kubelet: &Kubelet, ledger: &mut Ledger) {
    release.values["image"]["tag"] = json!("second");
    release.install();
    let pod = eventually("only the new image runs", TIMEOUT, || {
        match &release.pods()[..] {
            [pod] if pod["spec"]["containers"][0]["image"] == "weir:second" => Some(pod.clone()),
            _ => None,
        }
    })
    .unwrap();
    ledger.assert_processed_by("two");

    kubelet.run_out_of_memory(pod["metadata"]["name"].as_str().unwrap());
    ledger.assert_processed_by("two");
    let log = release.job_manager.as_ref().unwrap().log_text();
    assert!(log.contains("was OOMKilled"), "{log}");
}

fn leave_other_applications_alone(release: &Release, ledger: &mut Ledger) {
    let mut spec = ledger.spec();
    spec["name"] = json!("manual");
    spec["sql"] = json!(script("'other'", "account"));
    let file = release.kube.path("manual.yaml");
    std::fs::write(&file, spec.to_string()).unwrap();
    release
        .weir(&["app", "deploy", file.to_str().unwrap(), "--no-start"])
        .fine();

    for (name, expected) in [
        ("manual", "was not created by the operator"),
        ("orders", "belongs to kubernetes/streams/orders"),
    ] {
        let before = release.weir_json(&["app", "history", name]);
        let namesake = Id("weirapplications", "shop", name);
        spec["name"] = json!(name);
        release.apply(namesake, &spec).fine();
        release.wait_for(namesake, "NameConflict", expected);
        release.delete(namesake);
        assert_eq!(release.weir_json(&["app", "history", name]), before);
    }
    ledger.assert_processed_by("two");
}
