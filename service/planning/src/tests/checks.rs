//! Which deployments check their connections and their memory.

use weir_proto::v1;

use super::service::Service;
use super::{COUNT, DOUBLED, edited, refusal, request, spec};

type Edit = fn(&mut v1::DeployApplicationRequest);

async fn unreachable(is_fatal: bool) -> Service {
    Service {
        connection_error: "access denied".to_owned(),
        is_connection_error_fatal: is_fatal,
        ..Service::running(COUNT).await
    }
}

#[tokio::test]
async fn a_fatal_error_refuses_a_deployment_that_starts_a_job() {
    let service = unreachable(true).await;
    let problem = refusal(service.check(request(DOUBLED)).await);
    assert_eq!(
        problem.message,
        "the connection check failed, so nothing was changed; to deploy anyway, run `weir app deploy --skip-connection-checks`\n  table 't': access denied"
    );
    let accepted: [Edit; 4] = [
        |request| request.skip_connection_checks = true,
        |request| request.defer_checks = true,
        |request| request.dry_run = true,
        // The job keeps running.
        |request| request.code = super::script(COUNT).into(),
    ];
    for edit in accepted {
        assert!(service.check(edited(request(DOUBLED), edit)).await.is_ok());
    }
}

#[tokio::test]
async fn a_rescale_does_not_wait_for_the_tables() {
    let service = unreachable(true).await;
    let (spec, request) = crate::deploy::rescale_request(service.record(), 2).unwrap();
    assert!(
        service
            .check(v1::DeployApplicationRequest {
                spec: Some(spec),
                ..request
            })
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn a_controller_creates_its_application_anyway() {
    let service = Service {
        connection_error: "access denied".to_owned(),
        is_connection_error_fatal: true,
        ..Service::default()
    };
    assert!(service.check(request(COUNT)).await.is_err());
    let owned = edited(request(COUNT), |request| {
        request.owner = "kubernetes/a/b".to_owned()
    });
    assert!(service.check(owned).await.is_ok());
}

#[tokio::test]
async fn an_error_that_may_pass_is_a_warning() {
    let response = unreachable(false)
        .await
        .check(request(DOUBLED))
        .await
        .unwrap()
        .response;
    assert!(
        response
            .warnings
            .contains(&"table 't': access denied".to_owned()),
        "{:?}",
        response.warnings
    );
}

#[tokio::test]
async fn memory_is_checked_even_without_connections() {
    let service = Service::running(COUNT).await;
    for dry_run in [false, true] {
        let large = edited(request(DOUBLED), |request| {
            (request.dry_run, request.skip_connection_checks) = (dry_run, true);
            spec(request).memory = "1tb".to_owned();
        });
        assert!(
            refusal(service.check(large).await)
                .message
                .contains("can never fit")
        );
    }
}
