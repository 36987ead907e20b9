use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1;
use weir_proto::v1::ApplicationStatus as Phase;
use weir_proto::v1::application_health::Condition as Health;
use weir_proto::v1::application_operation::Status;
use weir_proto::v1::restore::Kind;

use super::attempt::{Call, Observed, accept, advance, refuse, superseded_backfill};
use super::desired::Desired;
use super::{report, retry};
use crate::resources::{Attempt, Outcome, REDEPLOY_ANNOTATION, WeirApplication};

const NOW_MS: i64 = 10_000;

fn resource(generation: i64, spec: Value) -> WeirApplication {
    let metadata = json!({"name": "orders", "namespace": "shop", "generation": generation});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
}

fn desired(generation: i64, mut spec: Value) -> Desired {
    spec["sql"] = json!("INSERT INTO a SELECT * FROM b");
    Desired::new(&resource(generation, spec), None, NOW_MS)
}

fn config_map(script: &str) -> ConfigMap {
    serde_json::from_value(json!({"data": {"job.sql": script}})).unwrap()
}

fn observed(phase: Phase, health: Health, version: u64) -> Observed {
    let summary = v1::ApplicationSummary {
        status: phase.into(),
        health: Some(v1::ApplicationHealth {
            condition: health.into(),
            ..Default::default()
        }),
        version,
        owner: "kubernetes/shop/orders".to_owned(),
        ..Default::default()
    };
    let application = v1::GetApplicationResponse {
        application: Some(summary),
        ..Default::default()
    };
    Observed {
        application: Some(application),
        operation: None,
    }
}

fn running() -> Observed {
    observed(Phase::Running, Health::Healthy, 1)
}

fn with_operation(mut observed: Observed, status: Status) -> Observed {
    observed.operation = Some(v1::ApplicationOperation {
        id: 7,
        status: status.into(),
        rolled_back: status == Status::Failed,
        ..Default::default()
    });
    observed
}

/// Runs an attempt whose calls all succeed, and returns it with the calls.
fn apply(stored: Option<&Attempt>, desired: &Desired, observed: &Observed) -> (Attempt, Vec<Call>) {
    let (mut attempt, mut next) = advance(stored, desired, observed);
    let mut calls = Vec::new();
    while let Some(call) = next {
        calls.push(call);
        assert!(calls.len() <= 2, "{calls:?}");
        let answer = v1::DeployApplicationResponse {
            version: 1,
            ..Default::default()
        };
        accept(&mut attempt, answer);
        (attempt, next) = advance(Some(&attempt), desired, observed);
    }
    (attempt, calls)
}

fn restore_kind(calls: &[Call]) -> Kind {
    let Some(Call::Deploy(request)) = calls.last() else {
        panic!("no deployment in {calls:?}");
    };
    request.restore.as_ref().unwrap().kind()
}

#[test]
fn invalid_specs_are_refused_without_a_call() {
    let source = |key: &str| json!({"name": "jobs", "key": key});
    for (spec, expected) in [
        (json!({"code": "job.sql"}), "code: expected an s3:// URL"),
        (
            json!({"code": "file:///jobs/job.sql"}),
            "code: expected an s3:// URL",
        ),
        (json!({}), "exactly one of"),
        (
            json!({"sql": "x", "config_map": source("job.sql")}),
            "exactly one of",
        ),
        (
            json!({"config_map": source("other.sql")}),
            "has no key 'other.sql'",
        ),
        (json!({"config_map": source("job.sql")}), "is empty"),
        (json!({"config_map": source("job.jar")}), "config_map.key: "),
        (json!({"sql": " "}), "sql: is empty"),
        (
            json!({"sql": "x", "backfill": {"from": "soon"}}),
            "backfill.from: expected 'oldest'",
        ),
        (
            json!({"sql": "x", "checkpoints": {"interval": "soon"}}),
            "checkpoints.interval: ",
        ),
        (
            json!({"sql": "x", "restore": {"no_state": true, "from_snapshot": "a"}}),
            "at most one",
        ),
    ] {
        let desired = Desired::new(&resource(1, spec), Some(&config_map("")), NOW_MS);
        let (attempt, call) = advance(None, &desired, &Observed::default());
        assert_eq!((attempt.outcome, call), (Some(Outcome::Refused), None));
        assert!(
            attempt.message.as_ref().unwrap().contains(expected),
            "{attempt:?}"
        );
    }
}

#[test]
fn the_config_map_and_the_annotation_change_the_fingerprint() {
    let mut resource = resource(1, json!({"config_map": {"name": "jobs", "key": "job.sql"}}));
    let of = |it: &WeirApplication, script| {
        Desired::new(it, Some(&config_map(script)), NOW_MS).fingerprint
    };
    let first = of(&resource, "a");
    assert_eq!(of(&resource, "a"), first);
    assert_ne!(of(&resource, "b"), first);
    assert_ne!(Desired::new(&resource, None, NOW_MS).fingerprint, first);
    resource.metadata.annotations = Some([(REDEPLOY_ANNOTATION.to_owned(), "1".to_owned())].into());
    assert_ne!(of(&resource, "a"), first);
}

#[test]
fn a_spec_with_a_final_outcome_is_not_sent_again() {
    let spec = desired(1, json!({}));
    let (sent, call) = advance(None, &spec, &running());
    assert!(call.is_some());
    let mut refused = sent.clone();
    refuse(&mut refused, Problem::new(ErrorCode::Invalid, "line 1"));
    let (rolled_back, _) = advance(
        Some(&sent),
        &spec,
        &with_operation(running(), Status::Failed),
    );
    assert_eq!(rolled_back.outcome, Some(Outcome::RolledBack));
    for attempt in [refused, rolled_back] {
        assert_eq!(
            advance(Some(&attempt), &spec, &running()),
            (attempt.clone(), None)
        );
        let (next, call) = advance(Some(&attempt), &desired(2, json!({})), &running());
        assert_eq!((next.number, call.is_some()), (2, true));
    }
}

#[test]
fn a_spec_whose_job_keeps_trying_is_deployed() {
    let spec = desired(1, json!({}));
    let (sent, _) = advance(None, &spec, &Observed::default());
    let failure = Problem::new(ErrorCode::OperationFailed, "stop it");
    let retrying = (failure.clone()).marking(Action::CorrectOrStop.worded("stop it"));
    for (problem, outcome) in [(failure, Outcome::Failed), (retrying, Outcome::Succeeded)] {
        let mut observed = observed(Phase::Running, Health::RestartLoop, 1);
        observed.operation = Some(v1::ApplicationOperation {
            status: Status::Failed.into(),
            error: problem.message.clone(),
            error_detail: Some(problem.detail()),
            ..Default::default()
        });
        let (attempt, _) = advance(Some(&sent), &spec, &observed);
        assert_eq!(attempt.outcome, Some(outcome));
    }
}

#[test]
fn a_call_without_an_answer_is_repeated_unless_its_operation_exists() {
    let spec = desired(1, json!({}));
    let first = advance(None, &spec, &Observed::default());
    assert_eq!(advance(Some(&first.0), &spec, &Observed::default()), first);
    let accepted = with_operation(running(), Status::InProgress);
    let (attempt, call) = advance(Some(&first.0), &spec, &accepted);
    assert_eq!((attempt.operation, call), (Some(7), None));
}

#[test]
fn a_failed_application_is_stopped_if_the_spec_says_so() {
    let stop = desired(1, json!({"state": "stopped"}));
    let (_, call) = advance(None, &stop, &observed(Phase::Ready, Health::Failed, 1));
    assert_eq!(call, Some(Call::Stop { force: false }));
}

#[test]
fn an_edit_waits_for_an_operation_unless_that_is_stuck() {
    let (first, _) = advance(None, &desired(1, json!({})), &Observed::default());
    let (edit, stop) = (
        desired(2, json!({})),
        desired(2, json!({"state": "stopped"})),
    );
    let force = Some(Call::Stop { force: true });
    for (phase, health, next, expected) in [
        (Phase::Starting, Health::NotRunning, &edit, None),
        (
            Phase::Starting,
            Health::WaitingForCapacity,
            &edit,
            force.clone(),
        ),
        (Phase::Starting, Health::NotRunning, &stop, force.clone()),
        (Phase::Updating, Health::WaitingForCapacity, &edit, None),
        (Phase::Updating, Health::Healthy, &stop, None),
        (
            Phase::Updating,
            Health::WaitingForCapacity,
            &stop,
            force.clone(),
        ),
    ] {
        let observed = with_operation(observed(phase, health, 1), Status::InProgress);
        assert_eq!(
            advance(Some(&first), next, &observed).1,
            expected,
            "{phase:?} {health:?}"
        );
    }
}

#[test]
fn a_stopped_spec_stops_first_and_deploys_without_starting() {
    let (_, calls) = apply(None, &desired(1, json!({"state": "stopped"})), &running());
    assert_eq!(calls[0], Call::Stop { force: false });
    assert!(matches!(&calls[1], Call::Deploy(request) if request.no_start));
}

#[test]
fn a_restore_source_is_applied_once() {
    let from = |name: &str| json!({"restore": {"from_snapshot": name}});
    let stopped = json!({"state": "stopped", "restore": {"from_snapshot": "b"}});
    let mut attempt = apply(None, &desired(1, json!({})), &Observed::default()).0;
    let edits = [
        (from("a"), Kind::Snapshot),
        (from("a"), Kind::Latest),
        (stopped, Kind::Latest),
        (from("b"), Kind::Snapshot),
        (json!({}), Kind::Latest),
        (from("b"), Kind::Snapshot),
    ];
    for (generation, (spec, expected)) in (2..).zip(edits) {
        let (next, calls) = apply(Some(&attempt), &desired(generation, spec), &running());
        assert_eq!(restore_kind(&calls), expected, "generation {generation}");
        attempt = next;
    }

    // Reverting a refused edit does not rewind the state, and neither does a lost status.
    let (mut refused, _) = advance(Some(&attempt), &desired(10, from("typo")), &running());
    refuse(
        &mut refused,
        Problem::new(ErrorCode::Invalid, "no such snapshot"),
    );
    for stored in [Some(&refused), None] {
        let (_, calls) = apply(stored, &desired(11, from("b")), &running());
        assert_eq!(restore_kind(&calls), Kind::Latest);
    }
}

#[test]
fn changes_by_other_clients_are_reported_and_not_undone() {
    let spec = desired(1, json!({}));
    let (attempt, _) = apply(None, &spec, &Observed::default());
    for (observed, expected) in [
        (running(), "Running"),
        (observed(Phase::Running, Health::Lagging, 1), "Running"),
        (
            observed(Phase::Running, Health::RestartLoop, 1),
            "RestartLoop",
        ),
        (observed(Phase::Ready, Health::Failed, 1), "Failed"),
        (observed(Phase::Ready, Health::NotRunning, 1), "Stopped"),
        (observed(Phase::Running, Health::Healthy, 2), "Modified"),
        (Observed::default(), "NotFound"),
    ] {
        assert_eq!(advance(Some(&attempt), &spec, &observed).1, None);
        let mut resource = resource(1, json!({}));
        let report =
            |it: &WeirApplication, now| report::progress(it, &attempt, &spec, &observed, now);
        let (status, events) = report(&resource, Timestamp::UNIX_EPOCH);
        assert_eq!(status.conditions[0].reason, expected);
        assert_eq!(status.conditions[0].status == "True", expected == "Running");
        assert!(!events.is_empty());

        // The same observation later causes neither a write nor an event.
        resource.status = Some(status.clone());
        assert_eq!(report(&resource, Timestamp::MAX), (status, Vec::new()));
    }
}

#[test]
fn only_the_creator_owns_an_application() {
    let mut resource = resource(1, json!({}));
    let mut current = running().application.unwrap();
    assert_eq!(report::conflict(&resource, Some(&current)), None);
    resource.metadata.namespace = Some("other".to_owned());
    let conflict = report::conflict(&resource, Some(&current)).unwrap();
    assert!(
        conflict
            .message
            .contains("belongs to kubernetes/shop/orders")
    );
    current.application.as_mut().unwrap().owner.clear();
    assert!(report::conflict(&resource, Some(&current)).is_some());
}

#[test]
fn a_backfill_is_requested_unless_the_spec_stops_or_chooses_other_state() {
    let exact = v1::Backfill {
        only_if_needed: true,
        ..Default::default()
    };
    let recent = v1::Backfill {
        allow_inexact: true,
        from_ms: Some(NOW_MS - 3000),
        ..exact
    };
    let (first, _) = apply(None, &desired(1, json!({})), &Observed::default());
    for (spec, expected) in [
        (json!({}), None),
        (json!({"backfill": {}}), Some(exact)),
        (json!({"backfill": {"from": "3s"}}), Some(recent)),
        (json!({"backfill": {}, "state": "stopped"}), None),
        (json!({"backfill": {}, "restore": {"no_state": true}}), None),
    ] {
        let (_, calls) = apply(Some(&first), &desired(2, spec), &running());
        assert!(
            matches!(calls.last(), Some(Call::Deploy(request)) if request.backfill == expected),
            "{calls:?}"
        );
    }
}

fn with_backfill(status: Status) -> Observed {
    let mut observed = with_operation(running(), status);
    observed.operation.as_mut().unwrap().backfill = true;
    observed.application.as_mut().unwrap().progress = "5 rows".to_owned();
    observed
}

#[test]
fn a_backfill_reports_progress_and_gives_way_to_a_valid_edit() {
    let spec = desired(1, json!({"backfill": {}}));
    let replaying = with_backfill(Status::InProgress);
    let (sent, _) = advance(None, &spec, &running());
    let (attempt, _) = advance(Some(&sent), &spec, &replaying);
    let resource = resource(1, json!({}));
    let (status, _) = report::progress(&resource, &attempt, &spec, &replaying, Timestamp::MAX);
    assert_eq!(status.conditions[0].reason, "Backfilling");
    assert!(status.conditions[0].message.ends_with(": 5 rows"));

    let edit = desired(2, json!({}));
    let invalid = desired(2, json!({"backfill": {"from": "soon"}}));
    for (next, expected) in [(&spec, None), (&invalid, None), (&edit, Some(7))] {
        let (waiting, call) = advance(Some(&attempt), next, &replaying);
        assert_eq!(call, None);
        assert_eq!(superseded_backfill(&waiting, next, &replaying), expected);
    }
    for ended in [Status::Cancelled, Status::Failed].map(with_backfill) {
        assert_eq!(advance(Some(&attempt), &spec, &ended).1, None);
        assert!(advance(Some(&attempt), &edit, &ended).1.is_some());
    }
}

fn refused_with(code: ErrorCode, stored: Option<&Attempt>, spec: &Desired) -> Attempt {
    let (mut attempt, _) = advance(stored, spec, &running());
    attempt.retry = retry::schedule(&attempt, code, spec, &running(), NOW_MS);
    refuse(&mut attempt, Problem::new(code, "not yet"));
    attempt
}

#[test]
fn only_a_syntax_error_in_the_spec_itself_is_not_retried() {
    let inline = desired(1, json!({}));
    let in_s3 = Desired::new(&resource(1, json!({"code": "s3://a/b.sql"})), None, NOW_MS);
    for &code in ErrorCode::ALL {
        let is_retried = |spec| refused_with(code, None, spec).retry.is_some();
        assert!(is_retried(&in_s3), "{code}");
        assert_eq!(is_retried(&inline), code != ErrorCode::SqlSyntax, "{code}");
    }
}

#[test]
fn a_refusal_is_retried_with_backoff_until_it_is_accepted() {
    let spec = desired(1, json!({}));
    let mut attempt = refused_with(ErrorCode::InvalidCode, None, &spec);
    for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
        let due_ms = NOW_MS + seconds * 1000;
        assert!(retry::due_call(&mut attempt, &spec, &running(), due_ms - 1).is_none());
        assert!(retry::due_call(&mut attempt, &spec, &running(), due_ms).is_some());
        assert_eq!(
            (attempt.number, attempt.outcome),
            (1, Some(Outcome::Refused))
        );
        attempt = refused_with(ErrorCode::InvalidCode, Some(&attempt), &spec);
    }
    let done = with_operation(running(), Status::Successful);
    let (unanswered, _) = advance(Some(&attempt), &spec, &done);
    accept(&mut attempt, v1::DeployApplicationResponse::default());
    for attempt in [attempt, unanswered] {
        assert_eq!(attempt.outcome, Some(Outcome::Succeeded));
        assert_eq!(
            (attempt.retry, attempt.code, attempt.message),
            (None, None, None)
        );
    }
}

#[test]
fn a_retry_does_not_undo_the_change_of_another_client() {
    let spec = desired(1, json!({}));
    for (observed, is_retried) in [
        (observed(Phase::Ready, Health::Failed, 1), true),
        (observed(Phase::Stopping, Health::Healthy, 1), false),
        (observed(Phase::Ready, Health::NotRunning, 1), false),
        (observed(Phase::Running, Health::Healthy, 2), false),
        (Observed::default(), false),
    ] {
        let mut attempt = refused_with(ErrorCode::InvalidCode, None, &spec);
        let call = retry::due_call(&mut attempt, &spec, &observed, i64::MAX);
        assert_eq!(call.is_some(), is_retried, "{observed:?}");
    }
}
