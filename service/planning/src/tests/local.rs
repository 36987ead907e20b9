//! An application has the same job locally and in the service.

use weir_application::spec::{ApplicationFile, SpecExt as _, worker_fields};
use weir_common::settings::{CHECKPOINT_INTERVAL, RESTORE_PATH, STATE_TTL};
use weir_proto::v1;

use super::service::{Service, WithoutJava};
use super::{CONNECTORS, COUNT, refusal, script};
use crate::local::{Local, LocalScript};
use crate::settings::remove_directories;

static PLANNER: WithoutJava = WithoutJava(Vec::new());

fn spec(fields: &str) -> v1::ApplicationSpec {
    ApplicationFile::from_yaml(&format!("name: orders\ncode: orders.sql\n{fields}"))
        .unwrap()
        .to_spec()
        .unwrap()
}

fn local<'a>(service: &'a Service, spec: &'a v1::ApplicationSpec) -> Local<'a> {
    Local {
        spec,
        config: &service.config,
        connectors: CONNECTORS,
        storage: service,
    }
}

fn local_script(text: &str) -> LocalScript<'static> {
    LocalScript {
        text: text.to_owned(),
        python: v1::PythonBundle::default(),
        planner: &PLANNER,
    }
}

/// The intended differences, besides those of `a_local_run_ignores_the_limits_of_the_service`.
fn as_local(
    mut graph: v1::JobGraph,
    spec: &v1::ApplicationSpec,
    warnings: Vec<String>,
) -> v1::JobGraph {
    // 1. It has no storage.
    remove_directories(&mut graph);
    // 2. It has no workers to configure.
    for (key, _) in worker_fields(spec) {
        graph.options.remove(&key);
    }
    // 3. Without checkpoints, it does not restart.
    if !spec.takes_periodic_checkpoints() {
        graph.restart = Some(v1::RestartStrategy {
            multiplier: 1.0,
            ..Default::default()
        });
    }
    // 4. Its graph carries the warnings.
    v1::JobGraph { warnings, ..graph }
}

#[tokio::test]
async fn the_job_is_the_same_locally_and_in_the_service() {
    // The fields, the first statements of the script, and the cluster's `job_defaults`.
    let cases: [(_, _, &[(&str, &str)]); 14] = [
        ("", "", &[]),
        ("parallelism: 3", "", &[]),
        ("parallelism: 3", "SET 'parallelism.default' = '2';", &[]),
        (
            "settings: {parallelism.default: 3}",
            "SET 'parallelism.default' = '2';",
            &[],
        ),
        (
            "",
            "",
            &[("parallelism.default", "2"), (STATE_TTL.key, "1 h")],
        ),
        (
            "settings: {table.exec.state.ttl: 2 h}",
            "",
            &[(STATE_TTL.key, "1 h")],
        ),
        ("autoscaling: {min: 2, max: 200}", "", &[]),
        (
            "checkpoints: {interval: 5 s, min_pause: 1 s}",
            "SET 'execution.checkpointing.interval' = '9 s';",
            &[],
        ),
        (
            "checkpoints: {enabled: false}",
            "",
            &[(CHECKPOINT_INTERVAL.key, "7 s")],
        ),
        ("", "", &[(CHECKPOINT_INTERVAL.key, "0")]),
        (
            "",
            "SET 'execution.checkpointing.dir' = 's3://own/checkpoints';",
            &[],
        ),
        (
            "",
            "",
            &[
                ("pipeline.name", "other"),
                (RESTORE_PATH.key, "s3://other/savepoint"),
            ],
        ),
        (
            "properties: {job: {name: named}}",
            "SET 'pipeline.name' = '${job.name}';",
            &[],
        ),
        ("memory: 1 GiB\nlog_level: debug", "", &[]),
    ];
    for (fields, statements, job_defaults) in cases {
        let (spec, text) = (spec(fields), format!("{statements} {}", script(COUNT)));
        let mut service = Service::default();
        service.config.job_defaults.extend(
            job_defaults
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
        );
        let locally = local(&service, &spec)
            .plan(&local_script(&text))
            .await
            .unwrap();
        let request = v1::DeployApplicationRequest {
            spec: Some(spec.clone()),
            code: text.into(),
            ..Default::default()
        };
        let response = service.deploy(request).await;
        assert_eq!(
            locally,
            as_local(service.plan().await, &spec, response.warnings),
            "{fields} {statements} {job_defaults:?}"
        );
    }
}

#[tokio::test]
async fn only_a_local_run_restores_the_savepoint_in_its_settings() {
    let mut service = Service::default();
    let request = v1::DeployApplicationRequest {
        spec: Some(spec("settings: {pipeline.max-parallelism: 16}")),
        code: script(COUNT).into(),
        ..Default::default()
    };
    service.deploy(request).await;
    let path = service.snapshot("monday").await;
    let (spec, text) = (
        spec(&format!("settings: {{{RESTORE_PATH}: '{path}'}}")),
        local_script(&script(COUNT)),
    );
    let graph = local(&service, &spec).plan(&text).await.unwrap();
    assert_eq!(
        (RESTORE_PATH.text(&graph.options), graph.max_parallelism),
        (Some(path.as_str()), 16)
    );
    assert!(
        refusal(local(&service, &spec).plan_for_trial(&text).await)
            .message
            .contains("start without state")
    );
}

#[tokio::test]
async fn a_local_run_ignores_the_limits_of_the_service() {
    let mut service = Service::default();
    service
        .config
        .job_defaults
        .insert("restart-strategy.type".to_owned(), "none".to_owned());
    let spec = spec("autoscaling: {max: 4}\nsettings: {parallelism.default: 8}");
    let graph = local(&service, &spec)
        .plan(&local_script(&script(COUNT)))
        .await
        .unwrap();
    assert_eq!(graph.restart.unwrap().max_attempts, 0);
    assert!(graph.vertices.iter().any(|vertex| vertex.parallelism == 8));
}

#[tokio::test]
async fn disabled_checkpoints_warn_only_of_an_interval_that_was_set() {
    let (service, spec) = (Service::default(), spec("checkpoints: {enabled: false}"));
    for (statement, count) in [
        ("", 0),
        ("SET 'execution.checkpointing.interval' = '3 s';", 1),
    ] {
        let script = local_script(&format!("{statement} {}", script(COUNT)));
        let graph = local(&service, &spec).plan(&script).await.unwrap();
        let ignored = graph
            .warnings
            .iter()
            .filter(|warning| warning.contains("is ignored"));
        assert_eq!(ignored.count(), count, "{:?}", graph.warnings);
    }
}
