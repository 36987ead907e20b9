//! `SqlService` through the Connect endpoint.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{ADMIN, Gateway, LIMITED, OPERATOR, Reply, User, VIEWER};

use super::{TIMEOUT, counter, job_state, wait_for_job};

pub struct Session<'a> {
    /// As the editor's Run.
    pub preview: bool,
    gateway: &'a Gateway,
    user: User,
    id: Value,
}

/// The rows of an operation so far.
pub struct Cursor {
    id: Value,
    pub page: Value,
    pub rows: Vec<Vec<String>>,
}

impl<'a> Session<'a> {
    pub fn open(gateway: &'a Gateway, user: User, request: Value) -> Self {
        let mut session = Self {
            preview: false,
            gateway,
            user,
            id: Value::Null,
        };
        session.id = session.call("OpenSession", request).expect(200)["sessionId"].clone();
        session
    }

    pub fn call(&self, method: &str, mut request: Value) -> Reply {
        if !self.id.is_null() {
            request["sessionId"] = self.id.clone();
        }
        let request = self.gateway.rpc(&format!("SqlService/{method}"), &request);
        request.user(self.user).send()
    }

    pub fn start(&self, statement: &str) -> Cursor {
        let started = self.call(
            "ExecuteStatement",
            json!({"statement": statement, "preview": self.preview}),
        );
        Cursor {
            id: started.expect(200)["operationId"].clone(),
            page: json!({"nextToken": "0"}),
            rows: Vec::new(),
        }
    }

    pub fn fetch_until(&self, cursor: &mut Cursor, is_enough: impl Fn(&Cursor) -> bool) {
        let fetch = || {
            let token = cursor.page["nextToken"].as_str().unwrap_or("0");
            let request = json!({"operationId": cursor.id, "token": token, "waitMs": 1000, "maxRows": 10_000});
            cursor.page = self.call("FetchResults", request.clone()).expect(200);
            if cursor.page["rows"][0].is_object() {
                let repeated = self.call("FetchResults", request).expect(200);
                assert_eq!(repeated["rows"], cursor.page["rows"]);
            }
            for row in cursor.page["rows"].as_array().into_iter().flatten() {
                let values = row["values"].as_array().unwrap().iter();
                cursor.rows.push(
                    values
                        .map(|it| it["text"].as_str().unwrap_or("NULL").to_owned())
                        .collect(),
                );
            }
            (cursor.page["end"] == true || is_enough(cursor)).then_some(())
        };
        eventually("rows", TIMEOUT, fetch).unwrap();
    }

    pub fn run(&self, statement: &str) -> Cursor {
        let mut cursor = self.start(statement);
        self.fetch_until(&mut cursor, |_| false);
        cursor
    }

    pub fn succeed(&self, statement: &str) -> Cursor {
        let cursor = self.run(statement);
        assert_eq!(
            cursor.operation()["state"],
            "STATE_FINISHED",
            "{}",
            cursor.page
        );
        cursor
    }

    /// Starts a query that never returns a row, and returns the ID of its running job.
    fn quiet_query(&self) -> Value {
        self.succeed(&counter("quiet", 1));
        let mut query = self.start("SELECT n FROM quiet WHERE n < 0");
        self.fetch_until(&mut query, |it| it.operation()["state"] == "STATE_RUNNING");
        query.operation()["jobId"].clone()
    }
}

impl Cursor {
    pub fn operation(&self) -> &Value {
        &self.page["operation"]
    }

    fn counts_from_one(&self) -> bool {
        (1..)
            .zip(&self.rows)
            .all(|(n, row): (u64, _)| row[0] == n.to_string())
    }
}

#[test]
fn a_session_with_properties_leaves_the_shared_catalog_unchanged() {
    let gateway = Gateway::start().unwrap();
    let catalog = || {
        gateway
            .rpc("CatalogService/GetCatalog", &json!({}))
            .send()
            .expect(200)
    };
    let plain = Session::open(&gateway, ADMIN, json!({}));
    plain.succeed("CREATE TABLE shared (a INT) WITH ('connector' = 'print')");
    let before = catalog();

    let trial = Session::open(&gateway, ADMIN, json!({}));
    let properties = json!({"g": {"values": {"password": "swordfish"}}});
    for statement in [
        "CREATE TABLE pout (a INT) WITH ('connector' = 'print', 'print-identifier' = '${g.password}')",
        "ALTER TABLE shared SET ('print-identifier' = '${g.password}')",
        "CREATE DATABASE d WITH ('k' = '${g.password}')",
    ] {
        let request = json!({"statement": statement, "properties": properties});
        trial.call("ExecuteStatement", request).expect(200);
    }
    // These have no properties themselves.
    let copied = trial.succeed("CREATE TABLE copied LIKE shared");
    let warnings = copied.operation()["warnings"].to_string();
    assert!(warnings.contains("only for this session"), "{warnings}");
    trial.succeed("ALTER TABLE pout RENAME TO renamed");
    trial.succeed("DROP TABLE shared");
    for table in ["copied", "renamed"] {
        let shown = trial.succeed(&format!("SHOW CREATE TABLE {table}")).rows;
        assert!(shown[0][0].contains("swordfish"), "{shown:?}");
    }
    assert_eq!(catalog(), before);

    plain.succeed("DROP TABLE shared");
    assert_ne!(catalog(), before);
}

#[test]
fn queries_return_each_row_once_and_end_with_their_session() {
    let gateway = Gateway::start().unwrap();
    let session = Session::open(&gateway, ADMIN, json!({}));
    // Statements run in order, although the client does not wait for this one.
    session.start(&counter("numbers", 1_000_000));
    let all = session
        .succeed("SELECT n, REPEAT('x', 500) FROM numbers /*+ OPTIONS('fields.n.end' = '8000') */");
    assert!(all.rows.len() == 8000 && all.counts_from_one());

    session.succeed("CREATE TEMPORARY TABLE endless (r INT) WITH ('connector' = 'datagen', 'rows-per-second' = '50')");
    let limited = session.succeed("SELECT r FROM endless LIMIT 3");
    assert_eq!(limited.rows.len(), 3);
    wait_for_job(&gateway, &limited.operation()["jobId"], "CANCELED");
    assert!(
        session
            .succeed("SELECT r FROM endless LIMIT 0")
            .rows
            .is_empty()
    );

    let top = session.succeed("SELECT k, COUNT(*) c FROM (VALUES ('a'), ('b'), ('b')) t(k) GROUP BY k ORDER BY c DESC LIMIT 5");
    let operation = top.operation();
    assert_eq!(
        (&operation["updating"], &operation["upsertKey"]),
        (&json!(true), &json!([0]))
    );
    assert_eq!(
        (
            &operation["order"][0]["column"],
            &operation["order"][0]["descending"]
        ),
        (&json!(1), &json!(true))
    );
    let hidden =
        session.succeed("SELECT k FROM (VALUES ('a', 2), ('b', 1)) t(k, v) ORDER BY v LIMIT 1");
    assert_eq!(hidden.rows.last().unwrap(), &["b"]);

    session.succeed("CREATE TABLE sink (r INT) WITH ('connector' = 'blackhole')");
    let insert = session
        .succeed("INSERT INTO sink SELECT r FROM endless")
        .operation()["jobId"]
        .clone();
    let query = session.quiet_query();
    session.call("CloseSession", json!({})).expect(200);
    wait_for_job(&gateway, &query, "CANCELED");
    wait_for_job(&gateway, &insert, "RUNNING");

    let session = Session::open(&gateway, ADMIN, json!({}));
    assert_eq!(session.succeed("SHOW TABLES").rows, [["sink"]]);
    session.succeed(&format!("STOP JOB '{}'", insert.as_str().unwrap()));
    assert_eq!(job_state(&gateway, &insert), "JOB_STATE_CANCELED");
}

#[test]
fn a_restarted_query_fails_instead_of_repeating_rows() {
    let gateway = Gateway::start().unwrap();
    let session = Session::open(
        &gateway,
        ADMIN,
        json!({"settings": {"restart-strategy.type": "fixed-delay"}}),
    );
    session.succeed(&counter("numbers", 20));
    let mut query = session.start("SELECT n FROM numbers");
    session.fetch_until(&mut query, |it| !it.rows.is_empty());
    for child in gateway.children() {
        kill(Pid::from_raw(child.try_into().unwrap()), Signal::SIGKILL).unwrap();
    }
    session.fetch_until(&mut query, |_| false);
    let error = &query.operation()["error"];
    assert!(
        error["message"].as_str().unwrap().contains("restarted"),
        "{error}"
    );
    assert!(query.counts_from_one());
    wait_for_job(&gateway, &query.operation()["jobId"], "CANCELED");
}

#[test]
#[ignore = "long: make test-full"]
fn an_idle_session_or_a_new_leader_leaves_no_query_behind() {
    let mut gateway = Gateway::start().unwrap();
    let idle = Session::open(&gateway, ADMIN, json!({"idleTimeoutMs": 4000}));
    wait_for_job(&gateway, &idle.quiet_query(), "CANCELED");
    assert_eq!(
        idle.call("GetSession", json!({})).json()["code"],
        "not_found"
    );

    let session = Session::open(&gateway, ADMIN, json!({}));
    let (job, id) = (session.quiet_query(), session.id);
    wait_for_job(&gateway, &job, "RUNNING");
    gateway.kill_server();
    gateway.restart().unwrap();
    wait_for_job(&gateway, &job, "CANCELED");
    let session = Session {
        gateway: &gateway,
        preview: false,
        user: ADMIN,
        id,
    };
    assert_eq!(
        session.call("GetSession", json!({})).json()["code"],
        "not_found"
    );
}

#[test]
fn a_script_is_checked_without_side_effects() {
    let gateway = Gateway::start().unwrap();
    let editor = Session {
        gateway: &gateway,
        preview: false,
        user: ADMIN,
        id: Value::Null,
    };
    let table = "CREATE TABLE t (a INT PRIMARY KEY NOT ENFORCED, `é;` STRING) WITH ('connector' = '${in.kind}');";
    let script = format!(
        "{table}\n-- a; comment\nSELECT `é;`, b FROM t; SELEC 1;\n\
         BEGIN STATEMENT SET; INSERT INTO nowhere\n  SELECT 1; END;\nSELECT a FROM t;\n\
         CREATE FUNCTION f AS 'm.f' LANGUAGE PYTHON; COMPILE PLAN 'p' FOR INSERT INTO t SELECT * FROM t;\n\
         SET 'table.exec.planner' = 'flink'; SELECT {}1{}; SELECT 'open",
        "(".repeat(5000),
        ")".repeat(5000)
    );
    let properties = json!({"in": {"values": {"kind": "datagen"}}});
    let request = json!({"script": script, "explain": true, "properties": properties});
    let checked = editor.call("CheckScript", request).expect(200)["statements"].clone();
    assert_eq!(checked.as_array().unwrap().len(), 10);
    for (at, line, column, text) in [
        (1, 3, 14, "unknown column 'b'"),
        (2, 3, 24, "SELEC"),
        (3, 4, 34, "unknown table 'nowhere'"),
        (5, 7, 1, "Python functions"),
        (6, 7, 45, "COMPILE PLAN"),
    ] {
        let error = &checked[at]["error"];
        assert!(error["message"].as_str().unwrap().contains(text), "{error}");
        assert_eq!(
            error["position"],
            json!({"line": line, "column": column}),
            "{error}"
        );
    }
    assert!(checked[8]["error"].is_object() && checked[9]["error"].is_object());
    assert!(
        checked[4]["plan"].as_str().unwrap().contains("datagen"),
        "{}",
        checked[4]
    );
    assert_eq!(
        checked[4]["statement"]["end"],
        json!({"line": 6, "column": 16})
    );

    let tables = |script: &str| {
        editor
            .call("BrowseCatalog", json!({"script": script}))
            .expect(200)["databases"][0]["tables"]
            .clone()
    };
    assert!(tables("")[0].is_null());
    assert_eq!(tables(table)[0]["columns"][0]["primaryKey"], true);
    let request = json!({"before": format!("{table} SELECT x.é"), "after": " FROM t x"});
    let completion = editor.call("CompleteStatement", request).expect(200);
    assert_eq!(
        completion,
        json!({"replaced": "é", "candidates": [{"text": "`é;`", "kind": "KIND_COLUMN"}]})
    );
}

#[test]
fn sessions_are_private_bounded_and_obey_roles() {
    let gateway = Gateway::secured().unwrap();
    let operator = Session::open(&gateway, OPERATOR, json!({}));
    operator.succeed(
        "CREATE TABLE accounts (id INT) WITH ('connector' = 'jdbc', 'table-name' = 'a', \
         'url' = 'jdbc:postgresql://127.0.0.1:1/d', 'username' = 'u', 'password' = 'hunter2')",
    );
    let intruder = Session {
        gateway: &gateway,
        preview: false,
        user: ADMIN,
        id: operator.id.clone(),
    };
    assert_eq!(
        intruder.call("CloseSession", json!({})).json()["code"],
        "not_found"
    );

    for user in [VIEWER, LIMITED] {
        let session = Session::open(&gateway, user, json!({}));
        let shown = session.succeed("SHOW CREATE TABLE accounts");
        assert!(shown.rows[0][0].contains("'password' = '******'"));
        for statement in [
            "SELECT 1",
            "INSERT INTO accounts VALUES (1)",
            &format!("STOP JOB '{}'", "0".repeat(32)),
        ] {
            assert_eq!(
                session.run(statement).operation()["error"]["kind"],
                "KIND_DENIED",
                "{statement}"
            );
        }
        assert!(session.succeed("DROP TABLE accounts").operation()["warnings"][0].is_string());
    }
    let fresh = Session::open(&gateway, OPERATOR, json!({}));
    assert_eq!(fresh.succeed("SHOW TABLES").rows, [["accounts"]]);
    let protected = gateway.path("gateway.yaml");
    fresh.succeed(&format!(
        "CREATE TEMPORARY TABLE own (x STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'raw')",
        protected.display()
    ));
    let refused = fresh.run("SELECT * FROM own");
    assert!(
        refused.operation()["error"]["message"]
            .as_str()
            .unwrap()
            .contains("not allowed"),
        "{}",
        refused.page
    );

    // A client that never closes its operations, like Flink's JDBC driver, is not stopped.
    for _ in 0..110 {
        fresh.succeed("RESET");
    }
    let open = || {
        gateway
            .rpc("SqlService/OpenSession", &json!({}))
            .user(VIEWER)
            .send()
            .json()
    };
    assert!((1..100).all(|_| open()["sessionId"].is_string()));
    assert_eq!(open()["code"], "resource_exhausted");
}
