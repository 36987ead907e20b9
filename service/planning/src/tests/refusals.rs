//! What refuses a deployment, with its code and its words.

use weir_common::limits::SQL_SCRIPT_BYTES;
use weir_common::problem::{Action, ErrorCode};
use weir_common::settings::{MAX_PARALLELISM, RESTORE_PATH};
use weir_proto::v1;
use weir_proto::v1::restore::Kind;

use super::service::{FLINK_SAVEPOINT, NOW_MS, Service, UNREACHABLE};
use super::{COUNT, DOUBLED, FILTERED, OTHER_KEY, edited, refusal, request, restore, script, spec};
use crate::deploy::rescale_request;
use crate::state::{State, check};
use crate::trial::plan_for_tests;

type Edit = fn(&mut v1::DeployApplicationRequest);

async fn assert_refused(service: &Service, edit: Edit, code: ErrorCode, words: &str) {
    let result = service.check(edited(request(COUNT), edit)).await;
    assert!(result.is_err(), "expected: {words}");
    let problem = refusal(result);
    assert!(
        problem.to_string().contains(words),
        "expected: {words}\nfound: {problem}"
    );
    assert_eq!(problem.code, code, "{problem}");
}

async fn assert_all_refused(service: &Service, cases: &[(Edit, ErrorCode, &str)]) {
    for (edit, code, words) in cases {
        assert_refused(service, *edit, *code, words).await;
    }
}

fn backfill(request: &mut v1::DeployApplicationRequest) -> &mut v1::Backfill {
    request.code = script(DOUBLED).into();
    request.backfill.get_or_insert_default()
}

fn prepend(request: &mut v1::DeployApplicationRequest, statement: &str) {
    request.code.splice(..0, statement.bytes());
}

#[tokio::test]
async fn invalid_requests() {
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| spec(request).name = "a b".into(),
            ErrorCode::Invalid,
            "name: ",
        ),
        (
            |request| request.owner = "o".repeat(2000),
            ErrorCode::Invalid,
            "owner: must not be longer",
        ),
        (
            |request| request.tags = [(String::new(), String::new())].into(),
            ErrorCode::Invalid,
            "tag",
        ),
        (
            |request| (request.require_connections, request.defer_checks) = (true, true),
            ErrorCode::Invalid,
            "require_connections: cannot be combined",
        ),
        (
            |request| request.restore = Some(restore(Kind::Savepoint, "")),
            ErrorCode::Invalid,
            "path is missing",
        ),
        (
            |request| request.restore = Some(restore(Kind::Latest, "monday")),
            ErrorCode::Invalid,
            "restore.source: requires",
        ),
        (
            |request| request.restore = Some(restore(Kind::Snapshot, "a b")),
            ErrorCode::Invalid,
            "snapshot: ",
        ),
        (
            |request| spec(request).main_class = "Main".into(),
            ErrorCode::Invalid,
            "main_class: applies only to a Flink program",
        ),
        (
            |request| spec(request).settings = [("parallelism.defualt".into(), "2".into())].into(),
            ErrorCode::Invalid,
            "settings.parallelism.defualt: ",
        ),
        (
            |request| spec(request).settings = [(RESTORE_PATH.to_string(), "/tmp".into())].into(),
            ErrorCode::Invalid,
            "resumes from its own state",
        ),
        (
            |request| prepend(request, "SET 'jobmanager.scheduler' = 'adaptive';"),
            ErrorCode::Invalid,
            "the script sets 'jobmanager.scheduler'",
        ),
        (
            |request| spec(request).parallelism = 200,
            ErrorCode::Invalid,
            "parallelism: 200 exceeds",
        ),
    ];
    let service = Service::running(COUNT).await;
    assert_all_refused(&service, cases).await;
    assert!(
        refusal(rescale_request(service.record(), 0))
            .message
            .contains("at least 1")
    );
}

#[tokio::test]
async fn invalid_code() {
    fn at(request: &mut v1::DeployApplicationRequest, url: &str) {
        request.code.clear();
        spec(request).code = url.to_owned();
    }
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| request.code = script("SELEC").into(),
            ErrorCode::SqlSyntax,
            "line 3",
        ),
        (
            |request| request.code = script("SELECT c, 1 FROM t").into(),
            ErrorCode::SqlUnknownName,
            "line 3",
        ),
        (
            |request| request.code = b"PK\x03\x04".into(),
            ErrorCode::InvalidCode,
            "must end with .jar or .zip",
        ),
        (
            |request| request.code = vec![b' '; SQL_SCRIPT_BYTES + 1],
            ErrorCode::InvalidCode,
            "too large",
        ),
        (
            |request| at(request, "s3://code/large.sql"),
            ErrorCode::InvalidCode,
            "too large",
        ),
        (
            |request| at(request, "s3://code/absent.sql"),
            ErrorCode::InvalidCode,
            "does not exist",
        ),
        (
            |request| request.code_from_version = 1,
            ErrorCode::InvalidCode,
            "'code_from_version' cannot be combined",
        ),
        (
            |request| (request.code, request.code_from_version) = (Vec::new(), 9),
            ErrorCode::NoVersion,
            "version 9 not found; `weir app history orders`",
        ),
        (
            |request| {
                (request.code, request.code_from_version, request.code_kind) =
                    (Vec::new(), 1, v1::program::Kind::Jar.into())
            },
            ErrorCode::InvalidCode,
            "cannot change between",
        ),
        (
            |request| request.program = Some(v1::Program::default()),
            ErrorCode::InvalidCode,
            "either 'code' or 'program'",
        ),
        (
            |request| (request.code, request.program) = (Vec::new(), Some(v1::Program::default())),
            ErrorCode::InvalidCode,
            "needs its 'code' and its 'kind'",
        ),
        (
            |request| {
                (request.python, request.python_from_version) =
                    (Some(v1::PythonBundle::default()), 1)
            },
            ErrorCode::InvalidCode,
            "either 'python' or",
        ),
        (
            |request| {
                request.python.get_or_insert_default().sources = Some(v1::PythonSources::default())
            },
            ErrorCode::InvalidCode,
            "only the job manager",
        ),
        (
            |request| {
                request.code = script("SELECT f(a), 1 FROM t").into();
                prepend(
                    request,
                    "SET 'python.files' = 's3://code/m.py'; CREATE FUNCTION f AS 'm.f' LANGUAGE PYTHON;",
                );
            },
            ErrorCode::InvalidCode,
            "cannot import the module",
        ),
    ];
    let mut service = Service::running(COUNT).await;
    service.objects.insert(
        "s3://code/large.sql".to_owned(),
        vec![b' '; SQL_SCRIPT_BYTES + 1].into(),
    );
    service
        .objects
        .insert("s3://code/m.py".to_owned(), "def".into());
    assert_all_refused(&service, cases).await;
}

#[tokio::test]
async fn failed_preconditions() {
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| request.create_only = true,
            ErrorCode::ApplicationExists,
            "orders",
        ),
        (
            |request| request.expected_version = 2,
            ErrorCode::WrongVersion,
            "is 1, not 2",
        ),
        (
            |request| request.precondition.get_or_insert_default().version = 2,
            ErrorCode::WrongVersion,
            "2",
        ),
        (
            |request| request.precondition.get_or_insert_default().created_ms = 1,
            ErrorCode::WrongCreationTime,
            "orders",
        ),
        (
            |request| request.owner = "kubernetes/a/b".into(),
            ErrorCode::OtherOwner,
            "not managed by kubernetes/a/b",
        ),
    ];
    let mut service = Service::running(COUNT).await;
    assert_all_refused(&service, cases).await;
    assert_refused(
        &Service::default(),
        cases[2].0,
        ErrorCode::NoApplication,
        "orders",
    )
    .await;

    let deletion = v1::OperationProgress {
        kind: v1::application_operation::Kind::Delete.into(),
        ..Default::default()
    };
    service.state_mut().queue.push(deletion);
    assert!(
        refusal(service.check(request(COUNT)).await)
            .message
            .contains("being deleted")
    );
    service.state_mut().taken_by = "standby".to_owned();
    assert_refused(&service, |_| {}, ErrorCode::OtherCluster, "standby").await;
}

#[tokio::test]
async fn rules_of_the_cluster() {
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| spec(request).set_isolation(v1::Isolation::Dedicated),
            ErrorCode::FailedPrecondition,
            "isolation: ",
        ),
        (
            |request| spec(request).parallelism = 3,
            ErrorCode::FailedPrecondition,
            "quota",
        ),
        (
            |request| request.require_connections = true,
            ErrorCode::FailedPrecondition,
            "nothing was changed\n  table 't': access denied",
        ),
    ];
    let service = Service {
        max_slots: Some(2),
        connection_error: "access denied".to_owned(),
        ..Service::running(COUNT).await
    };
    assert_all_refused(&service, cases).await;
}

#[tokio::test]
async fn state_that_is_missing_or_does_not_fit() {
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| request.restore = Some(restore(Kind::Snapshot, "monday")),
            ErrorCode::NoSnapshot,
            "snapshot 'monday' not found; `weir app snapshots orders`",
        ),
        (
            |request| request.restore = Some(restore(Kind::Savepoint, "s3://a/b")),
            ErrorCode::Invalid,
            "choose other state",
        ),
        (
            |request| request.restore = Some(restore(Kind::Savepoint, UNREACHABLE)),
            ErrorCode::Unavailable,
            "cannot read savepoint",
        ),
        (
            |request| request.restore = Some(restore(Kind::Savepoint, FLINK_SAVEPOINT)),
            ErrorCode::IncompatibleState,
            "Flink",
        ),
        (
            |request| request.code = script(OTHER_KEY).into(),
            ErrorCode::IncompatibleState,
            "`weir app deploy --allow-non-restored-state`",
        ),
        (
            |request| request.code = script(FILTERED).into(),
            ErrorCode::IncompatibleState,
            "add `execution.state-recovery.allow-changed-filters: true` under `settings:`",
        ),
        (
            |request| spec(request).settings = [(MAX_PARALLELISM.to_string(), "64".into())].into(),
            ErrorCode::IncompatibleState,
            "128",
        ),
    ];
    let mut service = Service::running(COUNT).await;
    // A running job's state is derived from its plan, and a stopped one's is read.
    assert_all_refused(&service, cases).await;
    service.stop().await;
    assert_all_refused(&service, cases).await;
    assert_refused(
        &Service::default(),
        cases[0].0,
        ErrorCode::NoSnapshot,
        "the application is new",
    )
    .await;

    let problem = refusal(service.check(request(OTHER_KEY)).await);
    assert!(problem.message.contains("GroupAggregate"), "{problem}");
    assert!(problem.offers(Action::DropState) && problem.offers(Action::Backfill));
}

#[tokio::test]
async fn advice_suits_an_application() {
    let service = Service::running(COUNT).await;
    let problem = refusal(service.check(request(FILTERED)).await);
    assert!(!problem.message.contains("snapshot"), "{problem}");

    let latest = v1::Restore::default();
    let state = State::find(service.context(), &latest)
        .await
        .unwrap()
        .unwrap();
    let other = Service::running(OTHER_KEY).await.plan().await;
    // A rollback offers its own flags.
    let reasons = check(&other, &state, &latest).unwrap_err().reasons();
    assert!(!reasons.message.contains("--allow"), "{reasons}");
}

#[tokio::test]
async fn backfills_that_cannot_begin() {
    let cases: &[(Edit, ErrorCode, &str)] = &[
        (
            |request| {
                backfill(request);
                request.defer_checks = true;
            },
            ErrorCode::Invalid,
            "cannot be combined with defer_checks",
        ),
        (
            |request| {
                backfill(request);
                request.restore = Some(restore(Kind::None, ""));
            },
            ErrorCode::Invalid,
            "cannot start from other state",
        ),
        (
            |request| backfill(request).from_ms = Some(1),
            ErrorCode::Invalid,
            "from_ms requires allow_inexact",
        ),
        (
            |request| {
                *backfill(request) = v1::Backfill {
                    from_ms: Some(NOW_MS + 1),
                    allow_inexact: true,
                    only_if_needed: false,
                }
            },
            ErrorCode::Invalid,
            "between 1970 and now",
        ),
        (
            |request| {
                backfill(request);
                request.code =
                    script("SELECT a, COUNT(*) FROM t WHERE RAND() > 0.5 GROUP BY a").into();
            },
            ErrorCode::InexactBackfill,
            "nothing was changed",
        ),
    ];
    let mut service = Service::running(COUNT).await;
    assert_all_refused(&service, cases).await;
    let with_clock: Edit = |request| {
        backfill(request);
        request.code = script("SELECT a, UNIX_TIMESTAMP() FROM t").into();
    };
    assert_refused(
        &service,
        with_clock,
        ErrorCode::InexactBackfill,
        "UNIX_TIMESTAMP",
    )
    .await;

    service
        .propose(edited(request(COUNT), |request| {
            spec(request).parallelism = 2
        }))
        .await;
    assert_refused(
        &service,
        |request| _ = backfill(request),
        ErrorCode::Busy,
        "orders",
    )
    .await;

    let mut service = Service::running(COUNT).await;
    service.stop().await;
    assert_refused(
        &service,
        |request| {
            backfill(request);
            request.no_start = true;
        },
        ErrorCode::Invalid,
        "cannot stay stopped",
    )
    .await;
}

#[tokio::test]
async fn during_a_backfill_only_the_same_deployment_is_accepted() {
    let mut service = Service::running(COUNT).await;
    let deployment = edited(request(COUNT), |request| _ = backfill(request));
    service.propose(deployment.clone()).await;
    assert!(
        service
            .check(deployment)
            .await
            .unwrap()
            .command
            .version
            .is_none()
    );
    assert!(
        refusal(service.check(request(COUNT)).await)
            .message
            .contains("backfill")
    );
}

#[tokio::test]
async fn tests_accept_a_query_but_no_hosted_script() {
    let (service, spec) = (Service::default(), request(COUNT).spec.unwrap());
    let query = script(COUNT).replace("INSERT INTO o", "");
    assert!(
        plan_for_tests(service.candidate(&spec), query.clone())
            .await
            .is_ok()
    );
    let hosted = plan_for_tests(
        service.candidate(&spec),
        format!("SET 'table.exec.planner' = 'flink'; {query}"),
    )
    .await;
    assert!(
        refusal(hosted)
            .message
            .contains("tests of SQL that needs Flink's planner are not supported")
    );
}
