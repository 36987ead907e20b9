//! Operations on jobs, and the requests that are refused.

use serde_json::{Value, json};
use weir_tests::gateway::{ADMIN, Gateway, LIMITED, Request, VIEWER};

use super::{COUNTS, get, get_when, outcome, start, text, trigger, wait_for_state};

#[track_caller]
fn assert_refused(request: Request, status: u16, part: &str) {
    let body = request.send().expect(status);
    assert!(text(&body["errors"][0]).contains(part), "{body}");
}

fn parallelisms(job: &Value) -> Vec<u64> {
    let vertices = job["vertices"].as_array().unwrap();
    vertices
        .iter()
        .filter_map(|it| it["parallelism"].as_u64())
        .collect()
}

#[test]
fn a_job_is_checkpointed_rescaled_and_stopped_and_the_outcome_survives_a_restart() {
    let mut gateway = Gateway::start().unwrap();
    let job = start(&gateway, "counts", "1 h");
    let path = format!("/jobs/{job}");
    // A job takes its first checkpoint at once.
    get_when(&gateway, &format!("{path}/checkpoints"), |it| {
        it["counts"]["completed"] == 1
    });
    let checkpoint = trigger(&gateway, &job, "checkpoints", &json!({}));
    assert_eq!(outcome(&gateway, &checkpoint), json!({"checkpointId": 2}));

    let named = json!({"triggerId": "0123456789ABCDEF0123456789abcdef"});
    let savepoint = outcome(&gateway, &trigger(&gateway, &job, "savepoints", &named));
    assert!(
        text(&savepoint["location"]).contains("savepoint"),
        "{savepoint}"
    );
    assert_eq!(
        outcome(&gateway, &trigger(&gateway, &job, "savepoints", &named)),
        savepoint
    );
    assert_refused(
        gateway.post(&format!("{path}/stop"), &named),
        409,
        "another kind",
    );

    let resource = format!("{path}/resource-requirements");
    let mut requirements = get(&gateway, &resource);
    let second = text(&get(&gateway, &path)["vertices"][1]["id"]).to_owned();
    for (upper_bound, status) in [(0, 400), (1 << 20, 400), (2, 200)] {
        requirements[&second]["parallelism"]["upperBound"] = upper_bound.into();
        gateway
            .request("PUT", &resource)
            .json(&requirements)
            .send()
            .expect(status);
    }
    assert_eq!(parallelisms(&get(&gateway, &path)), [1, 2]);

    wait_for_state(&gateway, &job, "RUNNING");
    let stop = trigger(&gateway, &job, "stop", &json!({"drain": false}));
    let stopped = outcome(&gateway, &stop);
    assert_ne!(text(&stopped["location"]), text(&savepoint["location"]));
    let plan = get(&gateway, &format!("{path}/plan"));
    assert_eq!(
        plan["plan"]["nodes"][1]["inputs"][0]["ship_strategy"],
        "HASH"
    );
    gateway.kill_all();
    gateway.restart().unwrap();
    assert_eq!(outcome(&gateway, &stop), stopped);
    assert_eq!(get(&gateway, &format!("{path}/plan")), plan);
    let history = get(&gateway, &format!("{path}/checkpoints"));
    assert_eq!(
        history["latest"]["savepoint"]["external_path"],
        stopped["location"]
    );
    assert_refused(gateway.request("PATCH", &path), 409, "already ended");
}

#[test]
fn bad_and_unauthorized_requests_leave_the_jobs_alone() {
    let gateway = Gateway::secured().unwrap();
    let job = start(&gateway, "counts", "1 h");
    gateway.deploy("shop-counts", COUNTS, "").fine();
    let owned =
        text(&gateway.wait_until_running("shop-counts").unwrap()["job"]["job_id"]).to_owned();
    let (path, unknown) = (format!("/v1/jobs/{job}"), "f".repeat(32));
    let cases = [
        (
            "GET",
            "/jobs/abc".to_owned(),
            "",
            400,
            "32 hexadecimal digits",
        ),
        ("GET", format!("/jobs/{unknown}"), "", 404, "not found"),
        (
            "GET",
            format!("{path}/vertices/{unknown}"),
            "",
            404,
            "no vertex",
        ),
        (
            "GET",
            format!("{path}/savepoints/{unknown}"),
            "",
            404,
            "no operation",
        ),
        ("GET", format!("{path}/checkpoints/details/x"), "", 400, "x"),
        (
            "GET",
            "/jobs/metrics?get=uptime&agg=median".to_owned(),
            "",
            400,
            "aggregation",
        ),
        (
            "GET",
            "/taskmanagers/nobody".to_owned(),
            "",
            404,
            "not found",
        ),
        ("DELETE", path.clone(), "", 405, "DELETE"),
        ("PATCH", format!("{path}?mode=stop"), "", 400, "/stop"),
        (
            "POST",
            format!("{path}/stop"),
            "{",
            400,
            "invalid request body",
        ),
        (
            "POST",
            format!("{path}/stop"),
            r#"{"drain": 1}"#,
            400,
            "drain",
        ),
        (
            "POST",
            format!("{path}/stop"),
            r#"{"target-directory": "/x"}"#,
            400,
            "targetDirectory",
        ),
        (
            "POST",
            format!("{path}/stop"),
            r#"{"targetDirectory": "ftp://x"}"#,
            400,
            "ftp",
        ),
        (
            "POST",
            format!("{path}/checkpoints"),
            r#"{"checkpointType": "FULL"}"#,
            501,
            "full",
        ),
        (
            "PUT",
            format!("{path}/resource-requirements"),
            "{}",
            400,
            "missing",
        ),
        ("POST", "/jars/upload".to_owned(), "", 501, "weir job run"),
        ("POST", "/v1/jobs".to_owned(), "", 501, "weir job run"),
        (
            "POST",
            format!("/jobs/{owned}/stop"),
            "",
            409,
            "weir app stop shop-counts",
        ),
        (
            "POST",
            format!("/jobs/{owned}/savepoints"),
            "",
            409,
            "weir app snapshot",
        ),
        ("PATCH", format!("/jobs/{owned}"), "", 409, "weir app stop"),
    ];
    for (method, path, body, status, part) in cases {
        let request = gateway
            .request(method, &path)
            .header("content-type", "application/json");
        assert_refused(request.user(ADMIN).body(body), status, part);
    }

    let cancel = format!("{path}/yarn-cancel");
    assert_refused(gateway.get(&cancel), 401, "");
    assert_refused(gateway.get(&cancel).user(VIEWER), 403, "");
    assert_refused(
        gateway
            .get(&cancel)
            .user(ADMIN)
            .header("user-agent", "Mozilla/5.0"),
        403,
        "browsers",
    );
    assert_eq!(
        gateway.request("HEAD", &cancel).user(ADMIN).send().status,
        405
    );

    let visible = gateway.get("/jobs").user(LIMITED).send().expect(200);
    assert_eq!(visible["jobs"], json!([{"id": owned, "status": "RUNNING"}]));
    for resource in ["", "/checkpoints", "/exceptions", "/config", "/metrics"] {
        gateway
            .get(&format!("/jobs/{owned}{resource}"))
            .user(LIMITED)
            .send()
            .expect(200);
        assert_refused(
            gateway.get(&format!("{path}{resource}")).user(LIMITED),
            403,
            "",
        );
    }
    let limited = |method: &str, body: Value| gateway.rpc(method, &body).user(LIMITED).send();
    for subject in [json!({"jobId": job}), json!({"application": "billing"})] {
        limited("MonitorService/GetMetricHistory", subject).expect(403);
    }
    limited("MonitorService/GetJobConfig", json!({"jobId": job})).expect(403);
    for method in ["MonitorService/ListRecentMetrics", "JobService/GetCluster"] {
        let ask = || limited(method, json!({})).expect(200);
        let answer = super::until(ask, |it| it.to_string().contains(&owned));
        assert!(!answer.to_string().contains(&job), "{answer}");
    }

    assert_eq!(
        get(&gateway, &format!("{path}/status"))["status"],
        "RUNNING"
    );
    gateway.get(&cancel).user(ADMIN).send().expect(202);
    wait_for_state(&gateway, &job, "CANCELED");
}
