//! `weir serve` with authentication, and a principal that is limited to some applications.

use serde_json::json;
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_tests::service::{Service, ServiceOptions};

use super::site::*;

fn http_status(service: &Service, path: &str, headers: &[(&str, &str)]) -> u16 {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut request = client.get(format!("http://{}{path}", service.http));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    block_on(async { request.send().await })
        .unwrap()
        .status()
        .as_u16()
}

#[test]
fn a_limited_principal_reaches_only_its_applications() {
    let site = Site::new();
    let auth = json!({"tokens": site.tokens()["tokens"]});
    let options = ServiceOptions {
        environment: site.configure(json!({"auth": auth})),
        ..ServiceOptions::default()
    };
    let mut service = Service::with_options(options).unwrap();
    service.client_token = Some(OPERATOR.to_owned());
    let shop = |arguments: &[&str]| cli(&service.grpc, LIMITED, arguments);
    let operator = |arguments: &[&str]| cli(&service.grpc, OPERATOR, arguments);
    let script = site.write("job.sql", ENDLESS);
    let script = script.to_str().unwrap();

    shop(&["app", "deploy", script, "--name", "shop-orders"]).fine();
    operator(&["app", "deploy", script, "--name", "billing"]).fine();
    let plain = operator(&["job", "run", script]).fine().trim().to_owned();
    let job_of = |name: &str| service.status(name)["job_id"].as_str().unwrap().to_owned();
    let (own, other) = (job_of("shop-orders"), job_of("billing"));

    let create = "CREATE TABLE shared (a INT) WITH ('connector' = 'blackhole');";
    let denied: [&[&str]; 3] = [
        &["app", "snapshot", "billing"],
        &["sql", "-e", "SELECT 1;"],
        &["job", "cancel", &own],
    ];
    for arguments in denied {
        shop(arguments).refuses(&["limited to applications whose names start with 'shop-'"]);
    }
    shop(&["sql", "-e", create]);
    assert!(
        !operator(&["sql", "-e", "SHOW TABLES;"])
            .fine()
            .contains("shared")
    );

    let applications = shop(&["app", "list", "--format", "json"]).fine().to_owned();
    assert!(
        applications.contains("shop-orders") && !applications.contains("billing"),
        "{applications}"
    );
    let jobs = shop(&["job", "list", "--format", "json"]).fine().to_owned();
    for (job, visible) in [(&own, true), (&other, false), (&plain, false)] {
        assert_eq!(jobs.contains(job.as_str()), visible, "{jobs}");
        let status = block_on(async {
            let mut client = JobServiceClient::new(bearer(LIMITED).connect(&service.grpc).unwrap());
            client
                .get_job(v1::GetJobRequest {
                    job_id: job.clone(),
                })
                .await
        });
        assert_eq!(status.is_ok(), visible, "{status:?}");
    }
    shop(&["app", "snapshot", "shop-orders", "first"]).fine();

    assert_eq!(
        summary(&audit_lines(&service.log_text()), "CreateSnapshot"),
        [
            "shop application/billing denied",
            "shop application/shop-orders/snapshot/first ok"
        ]
    );

    let (viewer, limited) = (format!("Bearer {VIEWER}"), format!("Bearer {LIMITED}"));
    assert_eq!(http_status(&service, "/healthz", &[]), 200);
    assert_eq!(http_status(&service, "/metrics", &[]), 401);
    assert_eq!(
        http_status(&service, "/metrics", &[("authorization", &viewer)]),
        200
    );
    assert_eq!(
        http_status(&service, "/metrics", &[("authorization", &limited)]),
        403
    );
    assert_eq!(
        http_status(&service, "/healthz", &[("host", "rebound.test")]),
        403
    );
}
