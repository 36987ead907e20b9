//! Starts, rollbacks and deferred planning.

use weir_application::reconcile::RecordExt as _;
use weir_common::problem::{Action, ErrorCode};
use weir_proto::v1;
use weir_proto::v1::restore::Kind;

use super::service::{NOW_MS, Service};
use super::{COUNT, DOUBLED, FILTERED, OTHER_KEY, edited, refusal, request, restore, spec};
use crate::error::Result;
use crate::resume::{Rollback, plan_stored, rollback, rollback_target, start};

async fn roll_back(
    service: &Service,
    to_version: u64,
    allow_repeated_output: bool,
) -> Result<Rollback> {
    let request = v1::RollbackApplicationRequest {
        to_version,
        allow_repeated_output,
        ..Default::default()
    };
    let version = rollback_target(service.record(), &request)?;
    rollback(service.context(), service.record(), version, &request).await
}

fn dropping_state(query: &str) -> v1::DeployApplicationRequest {
    edited(request(query), |request| {
        request
            .restore
            .get_or_insert_default()
            .allow_non_restored_state = true
    })
}

#[tokio::test]
async fn a_start_checks_the_state_and_the_current_rules() {
    let mut service = Service::running(COUNT).await;
    service.snapshot("first").await;
    service
        .deploy(edited(dropping_state(OTHER_KEY), |request| {
            spec(request).parallelism = 2
        }))
        .await;
    service.stop().await;
    let (context, record, first) = (
        service.context(),
        service.record(),
        restore(Kind::Snapshot, "first"),
    );
    assert!(
        start(context, record, v1::Restore::default(), false)
            .await
            .is_ok()
    );
    assert!(start(context, record, first.clone(), true).await.is_ok());
    let problem = refusal(start(context, record, first, false).await);
    assert!(
        problem
            .message
            .starts_with("version 2 cannot start from snapshot 'first'"),
        "{problem}"
    );
    assert!(
        problem
            .message
            .contains("`weir app start --allow-non-restored-state`"),
        "{problem}"
    );

    service.max_slots = Some(1);
    let problem = refusal(
        start(
            service.context(),
            service.record(),
            v1::Restore::default(),
            false,
        )
        .await,
    );
    assert!(problem.message.contains("quota"), "{problem}");
}

#[tokio::test]
async fn a_rollback_needs_an_earlier_version() {
    let service = Service::running(COUNT).await;
    assert_eq!(
        refusal(roll_back(&service, 0, false).await).code,
        ErrorCode::NoPreviousVersion
    );
    let problem = refusal(roll_back(&service, 7, false).await);
    assert!(
        problem.code == ErrorCode::NoVersion && problem.offers(Action::ListVersions),
        "{problem}"
    );
}

#[tokio::test]
async fn a_rollback_continues_from_state_that_fits() {
    let mut service = Service::running(COUNT).await;
    service.deploy(request(DOUBLED)).await;
    let Rollback {
        restore, response, ..
    } = roll_back(&service, 0, true).await.unwrap();
    assert_eq!(restore, v1::Restore::default());
    assert!(response.warnings.is_empty() && response.verdict.is_some());
}

#[tokio::test]
async fn a_rollback_may_undo_what_the_update_was_allowed() {
    let mut service = Service::running(COUNT).await;
    let allowed = [(
        "execution.state-recovery.allow-changed-filters".to_owned(),
        "true".to_owned(),
    )];
    service
        .deploy(edited(request(FILTERED), |request| {
            spec(request).settings = allowed.into()
        }))
        .await;
    service.stop().await;
    assert_eq!(
        roll_back(&service, 0, false).await.unwrap().restore.kind(),
        Kind::Latest
    );
}

#[tokio::test]
async fn a_rollback_repeats_output_only_with_permission() {
    let mut service = Service::running(COUNT).await;
    service.snapshot("before").await;
    service.deploy(dropping_state(OTHER_KEY)).await;
    let problem = refusal(roll_back(&service, 0, false).await);
    assert_eq!(problem.code, ErrorCode::IncompatibleState);
    assert!(
        problem
            .message
            .contains("with --allow-repeated-output, the rollback starts from snapshot 'before'"),
        "{problem}"
    );

    let rewind = roll_back(&service, 0, true).await.unwrap();
    assert_eq!(rewind.restore, restore(Kind::Snapshot, "before"));
    assert!(rewind.response.warnings[0].contains("the output to 'o'"));

    // The history of operations is pruned, so only the ledger tells.
    service.state_mut().ledger = Some(v1::Ledger {
        backfilled_ms: NOW_MS,
        ..Default::default()
    });
    assert!(
        refusal(roll_back(&service, 0, true).await)
            .message
            .contains("a backfill has changed the sinks")
    );

    service.record.as_mut().unwrap().snapshots.clear();
    assert!(
        refusal(roll_back(&service, 0, true).await)
            .message
            .contains("no snapshot of version 1 is left")
    );
}

#[tokio::test]
async fn a_rollback_does_not_silently_start_an_operator_from_nothing() {
    let mut service = Service::running(COUNT).await;
    service
        .deploy(dropping_state("SELECT a, CAST(b AS BIGINT) FROM t"))
        .await;
    assert!(
        refusal(roll_back(&service, 0, false).await)
            .message
            .contains("GroupAggregate")
    );
}

#[tokio::test]
async fn a_deferred_version_gets_the_plan_of_a_checked_one() {
    let latest = v1::Restore::default();
    let deferred = async |request: v1::DeployApplicationRequest| {
        let mut service = Service::default();
        let spec = request.spec.clone().unwrap();
        service
            .deploy(edited(request, |request| request.defer_checks = true))
            .await;
        plan_stored(service.candidate(&spec), 1, &latest).await
    };
    let checked = Service::running(COUNT).await;
    assert_eq!(
        deferred(request(COUNT)).await.unwrap().summary.plan_sha256,
        checked.record().target_version().unwrap().plan_sha256
    );
    assert_eq!(
        refusal(deferred(request("SELEC")).await).code,
        ErrorCode::SqlSyntax
    );
    let without_code = edited(request(COUNT), |request| {
        request.no_start = true;
        request.code.clear();
        spec(request).code.clear();
    });
    assert_eq!(
        refusal(deferred(without_code).await).code,
        ErrorCode::NoCode
    );
}

#[tokio::test]
async fn drained_state_starts_only_with_permission_which_is_not_stored() {
    let mut service = Service::running(COUNT).await;
    let before = service.snapshot("before").await;
    service.stop().await;
    let path = service.record().state().resume.clone().unwrap().path;
    service.manifests.get_mut(&path).unwrap().drained = true;
    let (context, record) = (service.context(), service.record());
    for drained in [
        v1::Restore::default(),
        restore(Kind::Snapshot, "stop"),
        restore(Kind::Savepoint, &path),
    ] {
        let allowed = v1::Restore {
            allow_repeated_output: true,
            ..drained.clone()
        };
        for is_deferred in [false, true] {
            let refused = refusal(start(context, record, drained.clone(), is_deferred).await);
            assert!(refused.offers(Action::AllowRepeatedOutput), "{refused}");
            let started = start(context, record, allowed.clone(), is_deferred).await;
            assert_eq!(started.unwrap(), drained);
            let deployment = |restore: &v1::Restore, no_start| v1::DeployApplicationRequest {
                restore: Some(restore.clone()),
                defer_checks: is_deferred,
                no_start,
                ..request(DOUBLED)
            };
            let refused = refusal(service.check(deployment(&drained, false)).await);
            assert!(refused.offers(Action::AllowRepeatedOutput), "{refused}");
            assert!(service.check(deployment(&drained, true)).await.is_ok());
            let deployed = service.check(deployment(&allowed, false)).await.unwrap();
            assert_eq!(deployed.command.restore, drained);
        }
    }
    for other in [restore(Kind::None, ""), restore(Kind::Savepoint, &before)] {
        assert!(start(context, record, other, true).await.is_ok());
    }
}

#[tokio::test]
async fn a_diff_of_drained_state_has_the_verdict_of_the_deployment() {
    let mut service = Service::running(COUNT).await;
    service.stop().await;
    let path = service.record().state().resume.clone().unwrap().path;
    service.manifests.get_mut(&path).unwrap().drained = true;
    for query in [COUNT, DOUBLED] {
        for (is_allowed, no_start) in [(false, false), (true, false), (false, true)] {
            let compared = edited(request(query), |request| {
                (request.dry_run, request.no_start) = (true, no_start);
                request.diff = Some(v1::DiffOptions::default());
                request
                    .restore
                    .get_or_insert_default()
                    .allow_repeated_output = is_allowed;
            });
            let response = service.check(compared).await.unwrap().response;
            let refusal = response.diff.unwrap().refusal;
            let is_refused = !is_allowed && !no_start;
            assert_eq!(refusal.contains("--allow-repeated-output"), is_refused);
            if !no_start {
                assert_eq!(response.verdict.is_some(), is_allowed, "{query}");
            }
        }
    }
}

#[tokio::test]
async fn no_start_waits_behind_a_drain() {
    let mut service = Service::running(COUNT).await;
    service.state_mut().queue.push(v1::OperationProgress {
        drain: true,
        ..Default::default()
    });
    let started = start(
        service.context(),
        service.record(),
        Default::default(),
        false,
    )
    .await;
    assert!(refusal(started).offers(Action::AllowRepeatedOutput));
}
