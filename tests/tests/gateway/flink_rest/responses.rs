//! Every response, parsed strictly by Flink's own classes.

use serde_json::{Value, json};
use weir_tests::gateway::Gateway;
use weir_tests::hosted;
use weir_tests::service::ServiceOptions;

use super::{get, get_when, java, outcome, start, submit, text, trigger, wait_for_state};

const METRICS: &str = "rest.messages.job.metrics.MetricCollectionResponseBody";
const AGGREGATED: &str = "rest.messages.job.metrics.AggregatedMetricsResponseBody";
const SAVEPOINT: &str = "rest.messages.job.savepoints.SavepointInfo";

/// Paths with the classes of their responses, below `org.apache.flink.runtime`.
const CLUSTER: &[(&str, &str)] = &[
    ("/config", "rest.messages.DashboardConfiguration"),
    (
        "/overview",
        "rest.handler.legacy.messages.ClusterOverviewWithVersion",
    ),
    ("/jobs", "messages.webmonitor.JobIdsWithStatusOverview"),
    ("/jobs/overview", "messages.webmonitor.MultipleJobsDetails"),
    ("/jobs/metrics?get=numRestarts", AGGREGATED),
    ("/jobmanager/config", "rest.messages.ConfigurationInfo"),
    ("/jobmanager/metrics", METRICS),
    (
        "/taskmanagers",
        "rest.messages.taskmanager.TaskManagersInfo",
    ),
    ("/taskmanagers/metrics", AGGREGATED),
];
const JOB: &[(&str, &str)] = &[
    ("", "rest.messages.job.JobDetailsInfo"),
    ("/status", "messages.webmonitor.JobStatusInfo"),
    ("/plan", "rest.messages.JobPlanInfo"),
    ("/config", "rest.messages.JobConfigInfo"),
    ("/exceptions", "rest.messages.JobExceptionsInfoWithHistory"),
    ("/metrics?get=uptime,lastCheckpointExternalPath", METRICS),
    (
        "/checkpoints",
        "rest.messages.checkpoints.CheckpointingStatistics",
    ),
    (
        "/checkpoints/config",
        "rest.messages.checkpoints.CheckpointConfigInfo",
    ),
    (
        "/resource-requirements",
        "rest.messages.job.JobResourceRequirementsBody",
    ),
];
const VERTEX: &[(&str, &str)] = &[
    ("", "rest.messages.JobVertexDetailsInfo"),
    ("/backpressure", "rest.messages.JobVertexBackPressureInfo"),
    ("/watermarks", METRICS),
    ("/metrics?get=0.numRecordsIn", METRICS),
    ("/subtasks/metrics?get=busyTimeMsPerSecond", AGGREGATED),
    (
        "/subtasks/0",
        "rest.messages.job.SubtaskExecutionAttemptDetailsInfo",
    ),
    ("/subtasks/0/metrics", METRICS),
];

/// The sink accepts so little that barriers do not reach it in time.
const THROTTLED: &str = "
    SET 'execution.checkpointing.interval' = '1 s';
    SET 'execution.checkpointing.timeout' = '1 s';
    SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';
    CREATE TABLE g (k BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '1000000');
    CREATE TABLE o (k BIGINT, n BIGINT, PRIMARY KEY (k) NOT ENFORCED)
    WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '5');
    INSERT INTO o SELECT k, COUNT(*) FROM g GROUP BY k;";

const FAILING: &str = "
    CREATE TABLE g (a INT) WITH ('connector' = 'datagen', 'fields.a.min' = '0', 'fields.a.max' = '0');
    CREATE TABLE o (x INT) WITH ('connector' = 'blackhole');
    INSERT INTO o SELECT 1 / a FROM g;";

struct Responses<'a> {
    gateway: &'a Gateway,
    lines: Vec<String>,
}

impl<'a> Responses<'a> {
    fn of_cluster(gateway: &'a Gateway) -> Self {
        let mut responses = Self {
            gateway,
            lines: Vec::new(),
        };
        responses.add_all("/v1", CLUSTER);
        let all = get(gateway, "/taskmanagers");
        for task_manager in all["taskmanagers"].as_array().unwrap() {
            let path = format!("/taskmanagers/{}", text(&task_manager["id"]));
            responses.add(&path, "rest.messages.taskmanager.TaskManagerDetailsInfo");
            responses.add(&format!("{path}/metrics"), METRICS);
        }
        responses
    }

    fn add(&mut self, path: &str, class: &str) -> Value {
        let body = get(self.gateway, path);
        let asynchronous = body.get("operation").is_some();
        let line = json!({"class": class, "asynchronous": asynchronous, "body": body});
        self.lines.push(line.to_string());
        body
    }

    fn add_all(&mut self, prefix: &str, resources: &[(&str, &str)]) {
        for (path, class) in resources {
            self.add(&format!("{prefix}{path}"), class);
        }
    }

    fn add_job(&mut self, job: &str) {
        let path = format!("/jobs/{job}");
        self.add_all(&path, JOB);
        for vertex in get(self.gateway, &path)["vertices"].as_array().unwrap() {
            self.add_all(&format!("{path}/vertices/{}", text(&vertex["id"])), VERTEX);
        }
        if let Some(id) =
            get(self.gateway, &format!("{path}/checkpoints"))["history"][0]["id"].as_u64()
        {
            let details = format!("{path}/checkpoints/details/{id}");
            self.add(&details, "rest.messages.checkpoints.CheckpointStatistics");
        }
    }

    /// Returns what the parser has printed.
    fn parse(self) -> String {
        let file = self.gateway.write("responses.jsonl", self.lines.join("\n"));
        let mut java = java("2.3", Some(hosted::jar("tests/programs/rest", "2.3")));
        let said = hosted::finish(java.arg("StrictResponses").arg(file));
        let output = said.fine();
        assert!(!output.contains("PROBLEM"), "{output}");
        assert!(
            output.contains(&format!("parsed {}\n", self.lines.len())),
            "{output}"
        );
        output.to_owned()
    }
}

fn check_running(gateway: &Gateway, job: &str) {
    let path = format!("/jobs/{job}");
    let details = get_when(gateway, &path, |it| {
        it["vertices"][1]["metrics"]["write-records"].as_u64() > Some(0)
    });
    let (source, window) = (&details["vertices"][0]["id"], &details["vertices"][1]["id"]);
    assert_eq!(details["plan"]["nodes"][1]["inputs"][0]["id"], *source);
    assert!(
        details["timestamps"]["RUNNING"].as_i64() > details["start-time"].as_i64(),
        "{details}"
    );
    let vertex = format!("{path}/vertices/{}", text(window));
    let watermark = text(&get(gateway, &format!("{vertex}/watermarks"))[0]["value"]).parse::<i64>();
    assert!(watermark.unwrap() > 0);
    let rate = format!("{vertex}/subtasks/metrics?get=numRecordsInPerSecond&agg=sum");
    get_when(gateway, &rate, |it| it[0]["sum"].as_f64() > Some(0.0));
    let history = get_when(gateway, &format!("{path}/checkpoints"), |it| {
        it["counts"]["completed"].as_u64() > Some(0)
    });
    assert_eq!(
        history["latest"]["completed"]["num_acknowledged_subtasks"],
        2
    );
    assert_eq!(
        get(gateway, &format!("{path}/checkpoints/config"))["interval"],
        1000
    );
    let memory = get(
        gateway,
        "/taskmanagers/metrics?get=Status.Weir.Memory.Resident,Status.Flink.Memory.Managed.Total",
    );
    assert!(
        memory[0]["max"].as_f64() > Some(1e6) && memory[1]["max"].as_f64() > Some(1e6),
        "{memory}"
    );
}

fn check_throttled(gateway: &Gateway, job: &str) {
    let history = get_when(gateway, &format!("/jobs/{job}/checkpoints"), |it| {
        it["counts"]["failed"].as_u64() > Some(0)
    });
    assert!(
        text(&history["latest"]["failed"]["failure_message"]).contains("timed out"),
        "{history}"
    );
    let source = get(gateway, &format!("/jobs/{job}"))["vertices"][0]["id"].take();
    let backpressure = format!("/jobs/{job}/vertices/{}/backpressure", text(&source));
    get_when(gateway, &backpressure, |it| {
        it["backpressureLevel"] == "high"
    });
    let ask = || {
        gateway
            .rpc("JobService/GetJob", &json!({"jobId": job}))
            .send()
            .expect(200)["findings"]
            .take()
    };
    let findings = super::until(ask, |it| it[1]["kind"] == "KIND_EXTERNAL_WAIT");
    assert_eq!(findings[0]["kind"], "KIND_CHECKPOINTS_FAILING");
    assert!(
        text(&findings[1]["cause"]).starts_with("'Sink: o' (subtask 0) waits"),
        "{findings}"
    );
}

#[test]
fn a_running_job_has_every_resource_with_its_metrics() {
    let gateway = Gateway::with_conf(&crate::service::QUICK).unwrap();
    let job = start(&gateway, "counts", "1 s");
    check_running(&gateway, &job);
    Responses::of_cluster(&gateway).add_job(&job);
}

#[test]
#[ignore = "long: make test-full"]
fn flink_parses_the_responses_for_running_throttled_and_ended_jobs() {
    let gateway = Gateway::start().unwrap();
    let job = start(&gateway, "counts", "1 s");
    let [throttled, failed] = [THROTTLED, FAILING].map(|script| submit(&gateway, "other", script));
    check_running(&gateway, &job);
    check_throttled(&gateway, &throttled);
    wait_for_state(&gateway, &failed, "FAILED");
    let exceptions = get(&gateway, &format!("/jobs/{failed}/exceptions"));
    assert!(
        text(&exceptions["exceptionHistory"]["entries"][0]["stacktrace"])
            .contains("division by zero")
    );

    let mut responses = Responses::of_cluster(&gateway);
    for job in [&job, &throttled, &failed] {
        responses.add_job(job);
    }
    let checkpoint = "rest.messages.checkpoints.CheckpointInfo";
    for (job, operation, class) in [
        (&throttled, "savepoints", SAVEPOINT),
        (&throttled, "checkpoints", checkpoint),
        (&job, "checkpoints", checkpoint),
        (&job, "stop", SAVEPOINT),
    ] {
        let status = trigger(&gateway, job, operation, &json!({}));
        responses.add(&status, class);
        outcome(&gateway, &status);
        responses.add(&status, class);
    }
    gateway
        .request("PATCH", &format!("/jobs/{throttled}"))
        .send()
        .expect(202);
    responses.add_job(&job);
    responses.add_job(&throttled);
    let overview = get(&gateway, "/overview");
    let counts = ["running", "finished", "cancelled", "failed"]
        .map(|it| overview[format!("jobs-{it}")].as_u64());
    assert_eq!(counts, [0, 1, 1, 1].map(Some));
    let output = responses.parse();
    assert!(
        output.contains("savepoint failure: timed out after 1000 ms"),
        "{output}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_flink_program_has_its_vertex_ids_and_stack_traces() {
    let jar = hosted::jar("tests/programs/cluster", "2.3");
    let options = ServiceOptions {
        environment: hosted::environment(),
        ..Default::default()
    };
    let gateway = Gateway::secured_with(options).unwrap();
    let (jar, directory) = (jar.to_str().unwrap(), gateway.dir.path().to_str().unwrap());
    let mut run = hosted::weir();
    run.args([
        "job",
        "run",
        "--jobmanager",
        &gateway.grpc,
        "--flink",
        "2.3",
        jar,
        "--",
        directory,
    ]);
    let said = hosted::finish(run.env("WEIR_TOKEN", gateway.client_token.as_ref().unwrap()));
    let job = said.fine().trim();
    let path = format!("/jobs/{job}");
    get_when(&gateway, &format!("{path}/checkpoints"), |it| {
        it["counts"]["completed"].as_u64() > Some(0)
    });
    gateway.write("throw", "");
    let history = get_when(&gateway, &format!("{path}/checkpoints"), |it| {
        it["counts"]["restored"] == 1
    });
    assert!(
        text(&history["latest"]["restored"]["external_path"]).contains(job),
        "{history}"
    );
    let exceptions = get(&gateway, &format!("{path}/exceptions"));
    let exception = &exceptions["exceptionHistory"]["entries"][0];
    assert_eq!(
        exception["exceptionName"], "java.lang.IllegalStateException",
        "{exception}"
    );
    assert!(
        text(&exception["stacktrace"]).contains("\tat Faults$Saboteur.perform"),
        "{exception}"
    );
    // Flink's ID for the first vertex of any job whose source is not chained and has no UID.
    let nodes = get(&gateway, &format!("{path}/plan"))["plan"]["nodes"].take();
    assert_eq!(
        nodes[1]["inputs"][0]["id"], "bc764cd8ddf7a0cff126f51c16239658",
        "{nodes}"
    );
    assert_eq!(nodes[1]["inputs"][0]["ship_strategy"], "HASH");
    let workers = "/taskmanagers/metrics?get=Status.Weir.Memory.WorkersResident";
    get_when(&gateway, workers, |it| it[0]["max"].as_f64() > Some(1e7));
    let mut responses = Responses::of_cluster(&gateway);
    responses.add_job(job);
    responses.parse();
}
