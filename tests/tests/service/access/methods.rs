//! Both servers have the access layer. Its own tests have every method and role.

use serde_json::json;
use tonic::Code;
use weir_proto::transport::Credentials;

use super::site::*;

const HEALTH: &str = "/grpc.health.v1.Health/Check";
const REFLECTION: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
const CANCEL_ATTEMPT: &str = "/weir.v1.TaskManagerControl/Cancel";
const UNKNOWN: &str = "/weir.v1.JobService/Unknown";

#[test]
fn job_managers_and_task_managers_refuse_strangers_and_audit_each_denial() {
    let site = Site::new();
    let cluster = site.cluster(json!({"auth": site.tokens()}), 1, 1);
    let job_manager = &cluster.addresses[0];
    let task_manager = &describe(job_manager, &bearer(VIEWER))
        .task_managers
        .remove(0)
        .address;
    let stranger = Credentials::default;
    for (address, credentials, path) in [
        (job_manager, stranger(), HEALTH),
        (task_manager, stranger(), HEALTH),
        (job_manager, bearer(VIEWER), REFLECTION),
    ] {
        assert_eq!(call(address, &credentials, path).code(), Code::Ok, "{path}");
    }
    let denials = [
        (job_manager, stranger(), LIST_JOBS, Code::Unauthenticated),
        (job_manager, stranger(), REFLECTION, Code::Unauthenticated),
        (
            job_manager,
            bearer(VIEWER),
            CANCEL_JOB,
            Code::PermissionDenied,
        ),
        (
            job_manager,
            bearer(ADMIN),
            DESCRIBE_MEMBER,
            Code::PermissionDenied,
        ),
        (job_manager, bearer(ADMIN), UNKNOWN, Code::Unimplemented),
        (
            task_manager,
            stranger(),
            CANCEL_ATTEMPT,
            Code::Unauthenticated,
        ),
        (
            task_manager,
            stranger(),
            "/weir.v1.Exchange/Open",
            Code::Unauthenticated,
        ),
        // A task manager does not load the tokens of users.
        (
            task_manager,
            bearer(ADMIN),
            CANCEL_ATTEMPT,
            Code::Unauthenticated,
        ),
    ];
    for (address, credentials, path, code) in &denials {
        assert_eq!(
            call(address, credentials, path).code(),
            *code,
            "{path} at {address}"
        );
    }
    let lines = audit(&cluster);
    let denied = lines.iter().filter(|line| line["outcome"] == "denied");
    assert_eq!(denied.count(), denials.len());
    assert_eq!(summary(&lines, UNKNOWN), ["root  denied"]);
    assert!(is_admitted(&call(
        task_manager,
        &bearer(MEMBER),
        CANCEL_ATTEMPT
    )));
}
