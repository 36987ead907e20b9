//! Flink programs, and scripts that run on Flink's operators.

use weir_common::problem::{Action, ErrorCode};
use weir_proto::v1;
use weir_proto::v1::deploy_application_response::Change;
use weir_proto::v1::restore::Kind;

use super::service::{FLINK_SAVEPOINT, Service};
use super::{COUNT, edited, refusal, request, restore, script, spec};
use crate::resume::plan_stored;

type Edit = fn(&mut v1::DeployApplicationRequest);

fn jar() -> v1::DeployApplicationRequest {
    edited(request(COUNT), |request| {
        request.code = b"PK\x03\x04 classes".into();
        spec(request).code = "orders.jar".to_owned();
    })
}

async fn running_jar() -> Service {
    let mut service = Service::default();
    service.deploy(jar()).await;
    service.calls_of_main.lock().clear();
    service
}

#[tokio::test]
async fn main_runs_only_if_its_inputs_change() {
    let cases: [(&str, Edit, Change, usize); 5] = [
        ("nothing", |_| {}, Change::None, 0),
        (
            "the description",
            |request| spec(request).description = "new".into(),
            Change::Policy,
            0,
        ),
        (
            "the parallelism",
            |request| spec(request).parallelism = 3,
            Change::Rescale,
            0,
        ),
        ("the jar", |request| request.code.push(0), Change::Update, 1),
        (
            "a setting",
            |request| spec(request).settings = [("any.key".into(), "1".into())].into(),
            Change::Update,
            1,
        ),
    ];
    for (name, edit, change, calls) in cases {
        let service = running_jar().await;
        let response = service.check(edited(jar(), edit)).await.unwrap().response;
        assert_eq!(
            (response.change(), service.calls_of_main.lock().len()),
            (change, calls),
            "{name}"
        );
    }
}

#[tokio::test]
async fn a_start_runs_main_again() {
    let mut service = running_jar().await;
    service.stop().await;
    plan_stored(
        service.candidate(&jar().spec.unwrap()),
        1,
        &v1::Restore::default(),
    )
    .await
    .unwrap();
    assert_eq!(service.calls_of_main.lock().len(), 1);

    let changed = v1::ApplicationSpec {
        arguments: vec!["--other-id".to_owned()],
        ..jar().spec.unwrap()
    };
    let problem =
        refusal(plan_stored(service.candidate(&changed), 1, &v1::Restore::default()).await);
    assert!(
        problem
            .message
            .starts_with("main() now builds a job that cannot start"),
        "{problem}"
    );
}

#[tokio::test]
async fn a_savepoint_of_flink_is_given_to_main() {
    let service = running_jar().await;
    let import = edited(jar(), |request| {
        request.restore = Some(restore(Kind::Savepoint, FLINK_SAVEPOINT))
    });
    assert_eq!(
        service.check(import).await.unwrap().response.effects[0].action,
        "migrate"
    );
    assert_eq!(
        service.calls_of_main.lock()[0].flink_savepoint,
        FLINK_SAVEPOINT
    );
}

#[tokio::test]
async fn refusals_of_programs() {
    let cases: [(Edit, ErrorCode, &str); 3] = [
        (
            |request| spec(request).main_class = "Missing".into(),
            ErrorCode::InvalidCode,
            "no class Missing",
        ),
        (
            |request| spec(request).arguments = vec!["--other-id".into()],
            ErrorCode::IncompatibleState,
            "operator 2",
        ),
        (
            |request| request.require_connections = true,
            ErrorCode::FailedPrecondition,
            "only the connections of native SQL",
        ),
    ];
    let service = running_jar().await;
    for (edit, code, words) in cases {
        let problem = refusal(service.check(edited(jar(), edit)).await);
        assert!(
            problem.code == code && problem.message.contains(words),
            "{:?}: {problem}",
            problem.code
        );
    }
}

#[tokio::test]
async fn native_and_hosted_operators_never_share_state() {
    let dropping = edited(request(COUNT), |request| {
        request
            .restore
            .get_or_insert_default()
            .allow_non_restored_state = true
    });
    let problem = refusal(running_jar().await.check(dropping).await);
    assert!(
        problem.offers(Action::HostScript) && problem.offers(Action::SkipState),
        "{problem}"
    );

    let hosted = edited(request(COUNT), |request| {
        request.code = format!("SET 'table.exec.planner' = 'flink'; {}", script(COUNT)).into()
    });
    let problem = refusal(Service::running(COUNT).await.check(hosted.clone()).await);
    assert!(
        problem
            .message
            .contains("written by Weir's native SQL operators"),
        "{problem}"
    );
    let version = Service::default()
        .check(hosted)
        .await
        .unwrap()
        .command
        .version
        .unwrap();
    assert_eq!(version.flink_version, "1.20");
}

#[tokio::test]
async fn a_hosted_script_needs_its_local_jars() {
    let adding = |path: &str| {
        edited(request(COUNT), |request| {
            request.code = format!(
                "SET 'table.exec.planner' = 'flink'; ADD JAR '{path}'; {}",
                script(COUNT)
            )
            .into()
        })
    };
    let mut service = Service::default();
    assert!(
        refusal(service.check(adding("udf.jar")).await)
            .message
            .contains("needs the jar 'udf.jar'")
    );
    service
        .objects
        .insert("s3://code/udf.jar".to_owned(), "classes".into());
    service.check(adding("s3://code/udf.jar")).await.unwrap();
    assert_eq!(service.calls_of_main.lock()[0].jars[0].name, "udf.jar");
}
