//! Each profile has pods of its own, which share no credential with any others.

use serde_json::{Value, json};
use weir_common::config::Config;

use super::{FULL, PROFILES, helm, object, objects, text};

#[test]
#[ignore = "long: make test-full"]
fn each_role_gets_its_part_of_the_configuration() {
    let (objects, dir) = (objects(&PROFILES), tempfile::tempdir().unwrap());
    let read = |name: &str| -> Value {
        let file = object(&objects, "ConfigMap", name)["data"]["weir.yaml"]
            .as_str()
            .unwrap();
        let path = dir.path().join("weir.yaml");
        std::fs::write(&path, file).unwrap();
        Config::load(Some(&path), &[]).unwrap();
        weir_common::yaml::from_str(file).unwrap()
    };
    let leader = read("streams");
    let shop = &leader["profiles"]["shop"];
    assert_eq!(
        shop["execution_roles"][1],
        "arn:aws:iam::123456789012:role/shop"
    );
    assert_eq!(shop["token_file"], "/etc/weir/profiles/shop/token");
    assert_eq!(leader["auth"]["tokens"][1]["profiles"], json!(["*"]));
    object(
        &objects,
        "PodTemplate",
        shop["pod_template"].as_str().unwrap(),
    );
    let readable = &object(&objects, "Role", "streams-provisioner")["rules"][1]["resourceNames"];
    assert!(readable.as_array().unwrap().contains(&shop["pod_template"]));

    let own = read("streams-profile-shop");
    assert_eq!(own["taskmanager"]["profile"], "shop");
    assert_eq!(own["taskmanager"]["memory_bytes"], 3_u64 << 30);
    assert_eq!(own["auth"]["cluster_token_file"], "/etc/weir/auth/token");
    assert_eq!(own["profiles"]["shop"]["secrets"], shop["secrets"]);
    assert_eq!(
        read("streams-profile-default")["profiles"],
        json!({"default": {}})
    );
}

#[test]
fn a_profile_inherits_no_credential() {
    let marked = "auth.existingSecret tls.existingSecret s3.existingSecret serviceAccount.name \
        serviceAccount.annotations.role secrets.existingSecrets[0] secrets.envPrefix \
        taskmanager.extraEnv[0].name taskmanager.extraVolumes[0].name \
        taskmanager.extraVolumeMounts[0].name taskmanager.podLabels.role \
        taskmanager.podAnnotations.role config.java.options config.java.repository";
    let mut values = Vec::from_iter(
        marked
            .split_whitespace()
            .map(|key| format!("{key}=foreign")),
    );
    values.push("flink.javaOptions[0]=-Dforeign".to_owned());
    let mut objects = objects(&[PROFILES[0], PROFILES[1], "--set", &values.join(",")]);
    objects.retain(|(_, name), _| name.contains("-default"));
    assert_eq!(objects.len(), 8, "{:?}", objects.keys());
    for rendered in objects.values().map(Value::to_string) {
        assert!(
            !rendered.contains("foreign") && !rendered.contains("shop"),
            "{rendered}"
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_change_replaces_only_the_pods_of_its_profile() {
    let before = objects(&PROFILES);
    let base = "streams-provisioned";
    assert_eq!(
        object(&objects(&FULL), "PodTemplate", base),
        object(&before, "PodTemplate", base)
    );
    for (change, expected) in [
        ("shop.maxSlots=3", None),
        (
            "shop.dataLocations[0]=s3://other",
            Some("streams-provisioned-shop"),
        ),
        (
            "default.storage.size=1Gi",
            Some("streams-provisioned-default"),
        ),
    ] {
        let after = objects(&[
            PROFILES[0],
            PROFILES[1],
            "--set",
            &format!("profiles.{change}"),
        ]);
        let changed = before
            .keys()
            .filter(|key| key.0 == "PodTemplate" && before[*key] != after[*key]);
        assert_eq!(
            Vec::from_iter(changed.map(|key| key.1.as_str())),
            Vec::from_iter(expected),
            "{change}"
        );
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let is_in =
        |term: &Value| list(&term["values"]).any(|it| *it == labels[term["key"].as_str().unwrap()]);
    let wanted = selector["matchLabels"].as_object();
    wanted.is_some_and(|wanted| wanted.iter().all(|(key, value)| labels[key] == *value))
        && list(&selector["matchExpressions"]).all(is_in)
}

#[test]
#[ignore = "long: make test-full"]
fn selectors_keep_the_profiles_apart() {
    let objects = objects(&PROFILES);
    let specs = |kind: &str| {
        let all = objects.values().filter(|it| it["kind"] == kind);
        Vec::from_iter(all.map(|it| it.get("spec").unwrap_or(it)))
    };
    let workloads = [specs("StatefulSet"), specs("PodTemplate")].concat();
    let pods = Vec::from_iter(
        workloads
            .iter()
            .map(|it| &it["template"]["metadata"]["labels"]),
    );
    let is_job_manager = |pod: &Value| pod["app.kubernetes.io/component"] == "jobmanager";
    for target in &pods {
        let mut policies = specs("NetworkPolicy");
        policies.retain(|it| selects(&it["podSelector"], target));
        for source in &pods {
            let rules = policies.iter().flat_map(|it| list(&it["ingress"]));
            let mut peers = rules.flat_map(|it| list(&it["from"]));
            let expected = is_job_manager(source)
                || is_job_manager(target)
                || source["weir.dev/profile"] == target["weir.dev/profile"];
            assert_eq!(
                peers.any(|it| selects(&it["podSelector"], source)),
                expected,
                "{source} to {target}"
            );
        }
        if target.get("weir.dev/profile").is_some() {
            // Kubernetes evicts no pod that has two budgets.
            let mut budgets = specs("PodDisruptionBudget");
            budgets.retain(|it| selects(&it["selector"], target));
            let mut services = specs("Service");
            services.retain(|it| selects(&json!({"matchLabels": it["selector"]}), target));
            assert_eq!((budgets.len(), services.len()), (1, 1), "{target}");
        }
    }
}

#[test]
#[ignore = "long: make test-full"]
fn unsafe_and_incomplete_profiles_are_refused() {
    let cases = "profiles.Shop.replicas=1 | Shop
        profiles.shop.slots=1 | slots
        profiles.new.tlsSecret=new | profiles.new.tokenSecret is required
        profiles.new.tokenSecret=new | profiles.new.tlsSecret is required
        profiles.shop.tlsSecret=streams-tls | secret streams-tls with Weir's own pods
        profiles.default.tokenSecret=shop-token | secret shop-token with profiles.shop
        profiles.shop.secrets.existingSecrets[0]=streams-s3 | shares the secret streams-s3
        profiles.shop.serviceAccount.name=streams-leader | shares the service account
        profiles.shop.serviceAccount.roleArn=arn:aws:iam::123456789012:role/streams | shares the IAM role
        profiles.default.executionRoles[0]=arn:aws:iam::123456789012:role/shop | shares the execution role
        profiles.default.serviceAccount.create=false | serviceAccount.name is required
        auth.certificates[1].san=streams.example.com,auth.certificates[1].role=member | the role member
        auth.tokens[0].profiles[0]=shpo | grants the profile shpo
        config.s3.encryption_algorithm=SSE-C | profiles.shop.userCode
        provisioner.enabled=false | profiles.default has no task managers
        applications.storage= | need applications.storage
        fullnameOverride=streams-of-the-data-platform-in-europe | exceeds 52 characters";
    for case in cases.lines() {
        let (value, expected) = case.trim().split_once(" | ").unwrap();
        let output = helm(&["template", ".", PROFILES[0], PROFILES[1], "--set", value]);
        let shown = text(&output);
        assert!(
            !output.status.success() && shown.contains(expected),
            "{value}: {shown}"
        );
    }
}
