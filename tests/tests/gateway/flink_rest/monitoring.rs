//! The monitoring data that Flink's API has no resource for.

use serde_json::{Value, json};
use weir_proto::transport::connect;
use weir_proto::v1;
use weir_proto::v1::job_operation::{Kind, Status};
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_proto::v1::monitor_service_client::MonitorServiceClient;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::gateway::Gateway;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::service::TIMEOUT;
use weir_tests::services::SharedKafka;

use super::{COUNTS, submit, text, until};

fn call(gateway: &Gateway, method: &str, request: &Value) -> Value {
    gateway.rpc(method, request).send().expect(200)
}

#[test]
#[ignore = "long: make test-full"]
fn the_history_of_an_application_continues_across_its_jobs() {
    let gateway = Gateway::start().unwrap();
    let history = |subject: &Value| call(&gateway, "MonitorService/GetMetricHistory", subject);
    let has_rates = |it: &Value| {
        let last = it["samples"].as_array().and_then(|all| all.last());
        last.is_some_and(|it| it["recordsInPerSecond"].as_f64() > Some(0.0))
    };
    let application = json!({"application": "counts"});
    gateway.deploy("counts", COUNTS, "").fine();
    let first = until(|| history(&application), has_rates)["samples"][0].take();
    assert_eq!(first["parallelism"], 1);

    gateway
        .deploy("counts", &COUNTS.replace("'50'", "'60'"), "")
        .fine();
    let job = json!({"jobId": gateway.wait_until_running("counts").unwrap()["job"]["job_id"]});
    let of_job = until(|| history(&job), has_rates);
    assert!(text(&of_job["samples"][0]["timeMs"]) > text(&first["timeMs"]));
    assert_eq!(
        history(&application)["samples"][0]["timeMs"],
        first["timeMs"]
    );
    let ask = || call(&gateway, "JobService/GetJob", &job)["activity"][0]["splitWatermarks"].take();
    let splits = until(ask, |it| it[0]["watermarkMs"].is_string());
    // The generator has eight splits.
    assert_eq!(splits.as_array().unwrap().len(), 8);
}

#[test]
fn the_history_has_the_autoscalers_decisions() {
    let gateway = Gateway::with_conf(&[
        ("jobmanager.heartbeat_interval_ms", "100"),
        ("autoscaler.window_ms", "1 s"),
        ("autoscaler.stabilization_ms", "100"),
        ("autoscaler.scale_down_delay_ms", "100"),
    ])
    .unwrap();
    let fields = "parallelism: 2\nautoscaling: {enabled: true, min: 1, max: 2}";
    gateway.deploy("counts", COUNTS, fields).fine();
    let ask = || {
        call(
            &gateway,
            "MonitorService/GetMetricHistory",
            &json!({"application": "counts"}),
        )
    };
    let has_shrunk = |it: &Value| {
        it["samples"]
            .as_array()
            .is_some_and(|all| all.iter().any(|it| it["parallelism"] == 1))
    };
    let history = until(ask, has_shrunk);
    let mut decisions = history["decisions"].as_array().unwrap().iter();
    let decision = decisions.find(|it| it["toParallelism"] == 1).unwrap();
    assert!(
        text(&decision["description"]).starts_with("scale down from 2 to 1"),
        "{decision}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn the_diagnosis_names_an_empty_partition() {
    let (kafka, gateway) = (SharedKafka::connect().unwrap(), Gateway::start().unwrap());
    let (brokers, topic) = (kafka.address(), format!("stall-{}", rand::random::<u64>()));
    create_topic(&brokers, &topic, 3).unwrap();
    let row = |k| json!({"k": k, "ts": "2026-01-01 00:00:30"}).to_string();
    produce(&brokers, &topic, 2, (0..10).map(row)).unwrap();
    let (_, query) = COUNTS.split_once(';').unwrap();
    let script = format!(
        "CREATE TABLE g (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
               'properties.bootstrap.servers' = '{brokers}', 'scan.startup.mode' = 'earliest-offset');
         {query}"
    );
    let job = json!({"jobId": submit(&gateway, "stalled", &script)});
    let ask = || call(&gateway, "JobService/GetJob", &job);
    let details = until(ask, |it| {
        it["findings"][0]["kind"] == "KIND_WATERMARK_STALLED"
    });
    let (finding, split) = (
        &details["findings"][0],
        format!("topic '{topic}', partition 2"),
    );
    assert!(text(&finding["cause"]).ends_with(&split), "{finding}");
    assert!(
        text(&finding["nextStep"]).contains("SET 'table.exec.source.idle-timeout'"),
        "{finding}"
    );
    let splits = details["activity"][0]["splitWatermarks"]
        .as_array()
        .unwrap();
    let watermarks: Vec<_> = splits.iter().map(|it| it["watermarkMs"].as_str()).collect();
    assert_eq!(
        watermarks,
        [None, Some("1767225630000"), Some("1767225630000")]
    );
    assert_eq!(splits[0]["split"], split);
}

#[test]
#[ignore = "long: make test-full"]
fn any_job_manager_knows_the_outcome_of_a_stop_and_the_memory_of_all() {
    let options = ClusterOptions {
        job_managers: 3,
        task_managers: 1,
        slots: 1,
        ..Default::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let job_id = cluster.submit(COUNTS, &[]).unwrap();
    cluster.wait_for_state(&job_id, "RUNNING", TIMEOUT).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _inside = runtime.enter();
    let leader = cluster.leader().unwrap();
    let [one, other] =
        [1, 2].map(|it| connect(&cluster.addresses[(leader + it) % 3], None).unwrap());

    let mut monitor = MonitorServiceClient::new(one.clone());
    eventually("all processes report their memory", TIMEOUT, || {
        let answer = runtime.block_on(monitor.get_cluster_memory(v1::GetClusterMemoryRequest {}));
        let memory = answer.ok()?.into_inner();
        let all = memory
            .job_managers
            .values()
            .chain(memory.task_managers.values());
        (all.filter(|it| it.resident_bytes > 0).count() == 4).then_some(())
    })
    .unwrap();

    let stop = v1::TriggerJobOperationRequest {
        drain: false,
        job_id: job_id.clone(),
        kind: Kind::Stop.into(),
        trigger_id: "release 7".to_owned(),
        savepoint_directory: cluster.dir.path().join("savepoints").display().to_string(),
    };
    let (mut one, mut other) = (JobServiceClient::new(one), JobServiceClient::new(other));
    let trigger = || {
        runtime
            .block_on(one.trigger_job_operation(stop.clone()))
            .ok()
    };
    eventually("the stop is accepted", TIMEOUT, trigger).unwrap();
    let request = v1::GetJobOperationRequest {
        job_id,
        trigger_id: stop.trigger_id,
    };
    let mut outcome = || {
        eventually("the stop has ended", TIMEOUT, || {
            let answer = runtime
                .block_on(other.get_job_operation(request.clone()))
                .ok()?;
            answer
                .into_inner()
                .operation
                .filter(|it| it.status() != Status::InProgress)
        })
    };
    let stopped = outcome().unwrap();
    assert_eq!(stopped.status(), Status::Successful, "{stopped:?}");
    cluster.kill_job_manager(leader);
    assert_eq!(outcome().unwrap(), stopped);
}
