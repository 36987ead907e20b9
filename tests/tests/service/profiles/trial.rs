//! `InferTable` and `TestScript`.

use serde_json::{Value, json};
use weir_tests::gateway::{Reply, Request};
use weir_tests::said::said;
use weir_tests::service::Service;

use super::{IDLE, start, token};

const CASES: &str = "cases:
- {name: same, given: {s: [{n: 1}]}, expect: {t: [{n: 1}]}}
- {name: other, given: {s: [{n: 1}]}, expect: {t: [{n: 2}]}}
- {name: invalid, expect: {u: []}}";

fn call(service: &Service, user: &str, method: &str, body: &Value) -> Reply {
    let path = format!("/api/weir.v1.ApplicationService/{method}");
    let request = Request::new(&service.http, "POST", &path).json(body);
    request
        .header("authorization", format!("Bearer {}", token(user)))
        .send()
}

#[track_caller]
fn assert_refused(reply: &Reply, reason: &str) {
    let text = reply.text();
    assert!(reply.status != 200 && text.contains(reason), "{text}");
}

#[test]
fn inference_has_the_data_and_secrets_of_the_profile() {
    let service = start(true);
    let infer = |profile: &str, path: &str| {
        let body = json!({"profile": profile, "source": service.path(path), "table": "t"});
        call(&service, "shop", "InferTable", &body)
    };
    let inferred = infer("shop", "shop/${secret:shop-file}").expect(200);
    let statement = inferred["statement"].as_str().unwrap();
    assert!(statement.starts_with("CREATE TABLE `t`"), "{inferred}");
    assert!(statement.contains("${secret:shop-file}"), "{inferred}");
    assert_refused(
        &infer("shop", "pay/in.csv"),
        "outside of the data locations",
    );
    assert_refused(&infer("shop", "shop/${secret:pay-file}"), "does not exist");
    assert_refused(&infer("pay", "pay/in.csv"), "permission denied");
}

#[test]
#[ignore = "long: make test-full"]
fn tests_have_the_profile_and_functions_of_their_application_and_read_no_files() {
    let environment = crate::compatibility::python::environment();
    let mut service = start(true);
    service.kill_all();
    service.options.environment.clone_from(&environment);
    service.restart().unwrap();
    service.write(
        "own.py",
        "from weir import udf\n@udf\ndef same(n: int) -> int:\n    return n\n",
    );
    let sql = format!(
        "SET 'python.files' = 'own.py'; CREATE TEMPORARY FUNCTION same AS 'own.same' LANGUAGE PYTHON; {}",
        IDLE.replace("SELECT n", "SELECT CAST(same(n) AS INT)")
    );
    service.write("orders.sql", &sql);
    let mut deploy = service.command(&["app", "deploy", "orders.sql", "--profile", "shop"]);
    said(deploy.envs(environment)).fine();
    let elsewhere = json!({"name": "orders", "profile": "pay", "sql": sql, "tests": CASES});
    assert_refused(
        &call(&service, "admin", "TestScript", &elsewhere),
        "does not allow user code",
    );
    let test = |user: &str, tests: &str| {
        let body = json!({"name": "orders", "sql": sql, "tests": tests});
        call(&service, user, "TestScript", &body)
    };
    let results = test("shop", CASES).expect(200);
    let cases = results["cases"].as_array().unwrap();
    let statuses: Vec<_> = cases
        .iter()
        .map(|case| case["status"].as_str().unwrap())
        .collect();
    assert_eq!(
        statuses,
        ["STATUS_PASSED", "STATUS_FAILED", "STATUS_ERROR"],
        "{results}"
    );
    let difference = cases[1]["message"].as_str().unwrap();
    assert!(
        difference.contains("line 3: table 't' differs"),
        "{results}"
    );
    assert_refused(&test("pay", CASES), "permission denied");
    let with_file = CASES.replace("[{n: 2}]", "shop/in.csv");
    assert_refused(&test("shop", &with_file), "write the rows as a list");
    assert_refused(
        &test("shop", &"#".repeat((1 << 20) + 1)),
        "the limit is 1 MiB",
    );
}
