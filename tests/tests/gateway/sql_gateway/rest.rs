//! The SQL Gateway API through plain HTTP.

use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, Reply};

use super::{TIMEOUT, counter, wait_for_job};

pub struct Session<'a> {
    gateway: &'a Gateway,
    path: String,
}

impl<'a> Session<'a> {
    pub fn open(gateway: &'a Gateway, version: &str, properties: &Value) -> Self {
        let body = json!({"properties": properties});
        let opened = gateway
            .post(&format!("{version}/sessions"), &body)
            .send()
            .expect(200);
        let path = format!(
            "{version}/sessions/{}",
            opened["sessionHandle"].as_str().unwrap()
        );
        Self { gateway, path }
    }

    fn post(&self, rest: &str, body: &Value) -> Reply {
        self.gateway
            .post(&format!("{}/{rest}", self.path), body)
            .send()
    }

    /// Returns the operation's path.
    pub fn start(&self, body: &Value) -> String {
        let started = self.post("statements", body).expect(200);
        format!(
            "{}/operations/{}",
            self.path,
            started["operationHandle"].as_str().unwrap()
        )
    }

    /// The first response that has rows, ends the result or is an error.
    fn first(&self, operation: &str, format: &str) -> Reply {
        let mut uri = format!("{operation}/result/0?rowFormat={format}");
        let fetch = || {
            let reply = self.gateway.get(&uri).send();
            let page = reply.json();
            match page["nextResultUri"].as_str() {
                Some(next) if page["results"]["data"][0].is_null() => uri = next.to_owned(),
                _ => return Some(reply),
            }
            None
        };
        eventually("a result", TIMEOUT, fetch).unwrap()
    }

    fn run(&self, statement: &str) -> Reply {
        self.first(&self.start(&json!({"statement": statement})), "JSON")
    }
}

fn fields(reply: &Reply) -> Value {
    reply.expect(200)["results"]["data"][0]["fields"].clone()
}

fn assert_error(reply: &Reply, status: u16, text: &str) {
    let error = reply.expect(status)["errors"][0].clone();
    assert!(error.as_str().unwrap().contains(text), "{error}");
}

/// Weir's planner proves fewer expressions NOT NULL than Flink's.
fn without_nullability(column: &Value) -> String {
    column
        .to_string()
        .replace(r#""nullable":false"#, r#""nullable":true"#)
}

/// types.json and the values below are the answers of Flink 2.3.0's SQL Gateway.
#[test]
fn types_and_values_are_those_of_flinks_gateway() {
    let gateway = Gateway::start().unwrap();
    let session = Session::open(
        &gateway,
        "/v2",
        &json!({"table.local-time-zone": "Asia/Tokyo"}),
    );
    let flink: Value = serde_json::from_str(include_str!("types.json")).unwrap();
    let query = json!({"statement": include_str!("types.sql")});
    let reply = session.first(&session.start(&query), "JSON");
    let columns = reply.expect(200)["results"]["columns"].clone();
    for (at, expected) in flink["columns"].as_array().unwrap().iter().enumerate() {
        assert_eq!(
            without_nullability(&columns[at]),
            without_nullability(expected)
        );
    }
    assert_eq!(
        [&columns[0], &columns[11]],
        [&flink["columns"][0], &flink["columns"][11]]
    );
    assert!(
        reply.text().contains(flink["JSON"].as_str().unwrap()),
        "{}",
        reply.text()
    );
    assert_eq!(
        fields(&session.first(&session.start(&query), "PLAIN_TEXT")),
        flink["PLAIN_TEXT"]
    );

    let query = json!({"statement": "SELECT INTERVAL '1-2' YEAR TO MONTH, INTERVAL '1 00:00:01.5' DAY TO SECOND, \
        COLLECT(x) FROM (VALUES ('a')) t(x)"});
    let first = |format| fields(&session.first(&session.start(&query), format));
    assert_eq!(first("JSON"), json!([14, 86_401_500, {"a": 1}]));
    assert_eq!(
        first("PLAIN_TEXT"),
        json!(["+1-02", "+1 00:00:01.500", "{a=1}"])
    );
    // Flink's gateway cannot encode these.
    assert_eq!(
        fields(&session.run("SELECT MAP[1, 'a'], NULL")),
        json!([{"1": "a"}, null])
    );
}

#[test]
fn sessions_and_operations_follow_flinks_protocol() {
    let gateway = Gateway::start().unwrap();
    let for_clients = gateway.get("/v1/api_versions").send().expect(200);
    assert_eq!(for_clients, json!({"versions": ["V1", "V2", "V3"]}));
    let versions = gateway.get("/api_versions").send().expect(200);
    assert_eq!(versions, json!({"versions": ["V1", "V2", "V3", "V4"]}));
    let flink = json!({"rest.address": "x", "execution.target": "yarn-session", "pipeline.jars": "file:/a.jar", "s3.secret-key": "hush", "parallelism.default": 1});
    let session = Session::open(&gateway, "", &flink);
    let settings = gateway.get(&session.path).send().expect(200)["properties"].clone();
    assert_eq!(
        (&settings["rest.address"], &settings["s3.secret-key"]),
        (&json!("x"), &json!("******"))
    );
    assert_eq!(session.post("heartbeat", &json!({})).expect(200), json!({}));

    let configure =
        |statement: &str| session.post("configure-session", &json!({"statement": statement}));
    configure(&counter("numbers", 20)).expect(200);
    assert_error(&configure("SELECT 1"), 400, "cannot be used to configure");
    let page = session
        .run("CREATE TABLE sink (n BIGINT) WITH ('connector' = 'blackhole');")
        .expect(200);
    assert_eq!(
        (&page["resultKind"], &page["isQueryResult"]),
        (&json!("SUCCESS"), &json!(false))
    );
    let next = page["nextResultUri"].as_str().unwrap();
    assert!(next.starts_with("/v4/sessions/") && next.ends_with("/result/1?rowFormat=JSON"));
    assert_eq!(gateway.get(next).send().expect(200)["resultType"], "EOS");
    let completion = json!({"statement": "SELECT '😀' FROM nu WHERE", "position": 19});
    assert_eq!(
        session.post("complete-statement", &completion).expect(200),
        json!({"candidates": ["numbers"]})
    );

    for statement in [
        "BEGIN STATEMENT SET",
        "INSERT INTO sink VALUES (1)",
        "INSERT INTO sink VALUES (2);",
    ] {
        assert_eq!(fields(&session.run(statement)), json!(["OK"]));
    }
    assert_error(&session.run("SELECT 1"), 400, "only INSERT");
    let synchronous = json!({"statement": "END;", "executionConfig": {"table.dml-sync": "true"}});
    let job = fields(&session.first(&session.start(&synchronous), "JSON"))[0].clone();
    assert_eq!(super::job_state(&gateway, &job), "JOB_STATE_FINISHED");
    assert!(
        !gateway
            .get(&session.path)
            .send()
            .text()
            .contains("dml-sync")
    );

    let query = session.start(&json!({"statement": "SELECT n FROM numbers"}));
    let job = session.first(&query, "JSON").expect(200)["jobID"].clone();
    let status = |method, action: &str| {
        gateway
            .request(method, &format!("{query}/{action}"))
            .send()
            .expect(200)["status"]
            .clone()
    };
    assert_eq!(status("GET", "status"), "FINISHED");
    assert_eq!(status("POST", "cancel"), "CANCELED");
    wait_for_job(&gateway, &job, "CANCELED");
    assert_error(
        &gateway.get(&format!("{query}/result/999")).send(),
        400,
        "invalid result token",
    );
    assert_eq!(status("DELETE", "close"), "CLOSED");
    assert_error(
        &gateway.get(&format!("{query}/status")).send(),
        404,
        "does not exist",
    );

    assert_error(
        &session.run("SELECT 1; SELECT 2"),
        400,
        "expected one statement",
    );
    assert_error(
        &session.run("SELECT 1 / (n - 1) FROM numbers"),
        500,
        "the job failed",
    );
    assert_error(
        &session.post("statements", &json!({"statement": 1})),
        400,
        "invalid request body",
    );
    assert_error(&session.post("scripts", &json!({})), 501, "weir app deploy");
    assert_error(
        &session.post("materialized-tables/t/refresh", &json!({})),
        501,
        "materialized tables",
    );
    let hive = json!({"properties": {"table.sql-dialect": "hive"}});
    assert_error(
        &gateway.post("/v3/sessions", &hive).send(),
        400,
        "table.sql-dialect",
    );
    gateway.request("DELETE", &session.path).send().expect(200);
    assert_error(
        &session.post("heartbeat", &json!({})),
        404,
        "open a new session",
    );
}
