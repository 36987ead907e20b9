//! The contract of `ApplicationService` for clients other than the CLI.

use tonic::Status;
use weir_common::config::{S3Config, Secret};
use weir_proto::v1;
use weir_proto::v1::deploy_application_response::Change;
use weir_snapshot::Store;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::service::TIMEOUT;
use weir_tests::services;

use super::{Api, BY_PAGE, TABLES};

fn script() -> String {
    format!("{TABLES}\n{BY_PAGE}").replace("${input.rate}", "50")
}

fn upload(s3: &services::Service, key: &str, content: Vec<u8>) {
    let config = S3Config {
        endpoint: Some(s3.endpoint()),
        region: Some("us-east-1".to_owned()),
        access_key_id: Some("weirtest".to_owned()),
        secret_access_key: Some(Secret("weirtest123".to_owned())),
        ..S3Config::default()
    };
    let bucket = Store::open("s3://weir", &config).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(bucket.put(key, content.into())).unwrap();
}

type Edit = fn(&mut v1::DeployApplicationRequest);

fn deploy(
    api: &Api,
    request_id: &str,
    edit: Edit,
) -> Result<v1::DeployApplicationResponse, Status> {
    let mut request = v1::DeployApplicationRequest {
        request_id: request_id.to_owned(),
        spec: Some(v1::ApplicationSpec {
            name: "clicks".to_owned(),
            code: "s3://weir/code/clicks.sql".to_owned(),
            ..Default::default()
        }),
        owner: "controller".to_owned(),
        ..Default::default()
    };
    edit(&mut request);
    api.call(async |mut client| client.deploy_application(request).await)
}

fn spec(request: &mut v1::DeployApplicationRequest) -> &mut v1::ApplicationSpec {
    request.spec.as_mut().unwrap()
}

fn wait_for_success(api: &Api, id: u64) {
    let mut known_steps = 0;
    let operation = eventually("the operation ends", TIMEOUT, || {
        let request = v1::GetOperationRequest {
            name: "clicks".to_owned(),
            id,
            wait_ms: 10_000,
            known_steps,
        };
        let response = api.call(async |mut client| client.get_operation(request).await);
        let operation = response.ok()?.operation?;
        known_steps = operation.steps.len() as u32;
        (operation.ended_ms > 0).then_some(operation)
    });
    assert_eq!(
        operation.unwrap().status(),
        v1::application_operation::Status::Successful
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_follower_deploys_code_from_s3_once_per_request_id() {
    let s3 = services::Service::s3("application-code").unwrap();
    let utf16 = format!("\u{feff}{}", script().replace('\n', "\r\n"));
    upload(
        &s3,
        "code/clicks.sql",
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    );
    let storage = (
        "applications.storage".to_owned(),
        "s3://weir/applications".to_owned(),
    );
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 3,
        task_managers: 1,
        slots: 1,
        s3_endpoint: Some(s3.endpoint()),
        job_manager_conf: vec![storage],
        ..ClusterOptions::default()
    })
    .unwrap();
    let leader = cluster.leader().unwrap();
    let api = Api::at(&cluster.addresses[(leader + 1) % 3]);
    let create =
        || eventually("an answer", TIMEOUT, || deploy(&api, "first", |_| ()).ok()).unwrap();
    assert_eq!(create().change(), Change::Create);
    wait_for_success(&api, 1);
    let inline = deploy(&api, "inline", |it| it.code = script().into_bytes()).unwrap();
    assert_eq!((inline.change(), inline.operation), (Change::None, None));

    let missing = deploy(&api, "", |request| spec(request).code.push('2')).unwrap_err();
    assert!(
        missing.message().contains("clicks.sql2 does not exist"),
        "{missing:?}"
    );

    cluster.kill_job_manager(leader);
    let repeated = create();
    assert_eq!((repeated.change(), repeated.version), (Change::Create, 1));
    assert_eq!(repeated.operation.unwrap().id, 1);
}
