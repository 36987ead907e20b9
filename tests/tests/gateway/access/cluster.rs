//! The gateway of `weir cluster jobmanager`: followers, mutual TLS and HTTPS.

use serde_json::{Value, json};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::gateway::{Gateway, OPERATOR, VIEWER, auth_section};
use weir_tests::ports::free_port;
use weir_tests::process::weir;
use weir_tests::said::said;
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::tls;

use super::{cookie, create, msf, presign, rpc};

/// HOST:PORT of the gateway that a job manager has logged.
pub fn http_address(cluster: &Cluster, index: usize) -> anyhow::Result<String> {
    eventually("the gateway starts", TIMEOUT, || {
        let log = cluster.job_managers[index].as_ref()?.log_text();
        let mut lines = log
            .lines()
            .filter_map(|it| serde_json::from_str::<Value>(it).ok());
        let line = lines.find(|it| it["message"] == "serving the HTTP gateway")?;
        Some(line["url"].as_str()?.strip_prefix("http://")?.to_owned())
    })
}

#[test]
fn followers_serve_as_the_caller_under_mutual_tls() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    tls::write_certificates(dir.path())?;
    let mut auth = auth_section(dir.path());
    auth["certificates"] = json!([{"san": "localhost", "role": "member"}]);
    let config = json!({"auth": auth, "log": {"format": "json"},
        "applications": {"storage": dir.path().join("applications")}});
    let path = dir.path().join("weir.yaml");
    std::fs::write(&path, config.to_string())?;
    let cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        tls: Some(dir.path().to_owned()),
        environment: vec![("WEIR_CONFIG".to_owned(), path.display().to_string())],
        ..ClusterOptions::default()
    })?;
    let addresses = (0..3).map(|index| http_address(&cluster, index));
    let addresses = addresses.collect::<anyhow::Result<Vec<_>>>()?;
    // An election can interrupt any call.
    let succeed = |request: weir_tests::gateway::Request| {
        let mut last = String::new();
        let reply = eventually("the request succeeds", TIMEOUT, || {
            let reply = request.send();
            last = format!("{reply:?}");
            (reply.status == 200).then(|| reply.json())
        });
        reply.unwrap_or_else(|error| panic!("{error}: {last}"))
    };

    for (index, address) in addresses.iter().enumerate() {
        let name = format!("app-{index}");
        succeed(create(address, &name).user(OPERATOR));
        create(address, &name).send().expect(401);
        create(address, &name).user(VIEWER).send().expect(403);
        let describe = msf(
            address,
            "DescribeApplication",
            &json!({"ApplicationName": name}),
        );
        succeed(describe.signed(VIEWER));

        let other = &addresses[(index + 1) % 3];
        let url = succeed(presign(address, &name).signed(OPERATOR));
        let (_, path) = url["AuthorizedUrl"]
            .as_str()
            .unwrap()
            .split_once(address.as_str())
            .unwrap();
        let session = cookie(&weir_tests::gateway::Request::new(other, "GET", path).send());
        let list = rpc(other, "ApplicationService/ListApplications", &json!({}));
        let seen = succeed(list.header("cookie", session));
        let names: Vec<_> = seen["applications"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| &it["name"])
            .collect();
        assert_eq!(names, [&name]);
    }

    let logs: String = cluster
        .job_managers
        .iter()
        .flatten()
        .map(|it| it.log_text())
        .collect();
    let lines = logs
        .lines()
        .filter_map(|it| serde_json::from_str::<Value>(it).ok());
    let deployments: Vec<_> = lines
        .filter(|it| it["action"] == "DeployApplication" && it["outcome"] == "ok")
        .collect();
    assert!(
        deployments
            .iter()
            .all(|it| it["principal"] == OPERATOR.name && it["peer"].is_string())
    );
    assert!(
        deployments.iter().any(|it| it["via"].is_string()),
        "{deployments:?}"
    );
    Ok(())
}

#[test]
fn https_is_served_and_client_certificates_are_not_bypassed() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    tls::write_certificates(dir.path())?;
    let file = |name: &str| dir.path().join(name).display().to_string();
    let options = ServiceOptions {
        conf: tls::settings(dir.path()).into(),
        ..ServiceOptions::default()
    };
    let service = Service::with_options(options)?;
    let refusal = create(&service.http, "orders").send().expect(404);
    assert!(
        refusal["message"]
            .as_str()
            .unwrap()
            .contains("gateway.enabled")
    );
    drop(service);

    let address = format!("127.0.0.1:{}", free_port());
    let conf = [
        ("gateway.bind", format!("\"{address}\"")),
        ("gateway.certificate", file("cert.pem")),
        ("gateway.key", file("key.pem")),
    ];
    let _cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        job_manager_conf: conf.map(|(key, value)| (key.to_owned(), value)).into(),
        ..ClusterOptions::default()
    })?;
    let authority = reqwest::Certificate::from_pem(&std::fs::read(file("ca.pem"))?)?;
    let client = reqwest::Client::builder()
        .no_proxy()
        .add_root_certificate(authority)
        .build()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let response = eventually("HTTPS is served", TIMEOUT, || {
        let request = client.post(format!("https://{address}/auth/session"));
        runtime.block_on(async { request.json(&json!({"token": "a"})).send().await.ok() })
    })?;
    assert!(
        response.headers()["set-cookie"]
            .to_str()?
            .ends_with("Secure")
    );
    Ok(())
}

#[test]
fn a_job_manager_refuses_an_unusable_gateway_configuration() -> anyhow::Result<()> {
    let running = Gateway::start()?;
    let refuses = |arguments: &[&str], parts: &[&str]| {
        let mut command = weir();
        command.args([
            "cluster",
            "jobmanager",
            "--conf",
            "jobmanager.bind=\"127.0.0.1:0\"",
        ]);
        said(command.args(arguments).current_dir(running.dir.path())).refuses(parts);
    };
    refuses(
        &["--http", &running.http],
        &["--http", &running.http, "in use"],
    );
    refuses(&["--http", "0.0.0.0:0"], &["without authentication"]);
    refuses(
        &["--conf", "gateway.key=key.pem"],
        &["gateway.certificate", "required"],
    );
    refuses(
        &["--conf", "gateway.public_url=https://a.test/weir"],
        &["gateway.public_url"],
    );
    refuses(
        &["--conf", "gateway.max_connections=1"],
        &["gateway.max_connections", "64"],
    );
    Ok(())
}
