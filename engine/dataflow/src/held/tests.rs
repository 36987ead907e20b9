use arrow::datatypes::DataType;
use bytes::Bytes;
use weir_proto::v1::operator_state::Redistribution;

use super::lifecycle::{self, Agreement, HELD_LIST};
use super::*;
use crate::row_problems::RowProblems;
use crate::testing::{batch, open_context, schema};
use crate::{OpenContext, OperatorInfo, OperatorStates};

fn context(subtask: u32, parallelism: u32, restored: OperatorStates) -> OpenContext {
    let mut context = open_context(Vec::new(), schema(&[]), subtask, parallelism);
    context.info.row_problems = RowProblems::default().of_operator(&v1::Operator {
        holding: Some(v1::Holding::default()),
        ..Default::default()
    });
    context.restored = restored;
    context
}

fn open(subtask: u32, parallelism: u32, restored: OperatorStates) -> OperatorInfo {
    let context = context(subtask, parallelism, restored);
    lifecycle::restore(&context).unwrap();
    context.info
}

fn held(info: &OperatorInfo) -> &HeldRows {
    info.row_problems.held().unwrap()
}

fn hold(info: &OperatorInfo, identity: Identity<'_>, error: &str) {
    let rows = batch(&schema(&[("n", DataType::Int64)]), "1").unwrap();
    let failure = Failure {
        rows: rows.data(),
        row: 0,
        error: error.to_owned(),
        is_rejected: false,
    };
    held(info).hold(identity, 1, failure);
}

fn list(name: &str, item: &'static [u8]) -> OperatorStates {
    let mut states = OperatorStates::default();
    states.put(name, Redistribution::Union, vec![Bytes::from_static(item)]);
    states
}

#[test]
fn a_savepoint_keeps_a_row_that_a_checkpoint_reports() {
    let info = open(0, 1, OperatorStates::default());
    hold(&info, Identity::Row(b"a"), "first");
    hold(&info, Identity::Row(b"b"), "second");
    lifecycle::decide(&info, Agreement::Savepoint).unwrap();
    let info = open(0, 1, lifecycle::snapshot(&info).unwrap());
    assert!(held(&info).cancel(Identity::Row(b"a"), 1));
    assert!(!held(&info).cancel(Identity::Row(b"a"), 1));
    let error = lifecycle::decide(&info, Agreement::Barrier).unwrap_err();
    assert_eq!(error.to_string(), "second");
}

#[test]
fn the_count_of_release_0_4_0_waits_for_the_end() {
    let info = open(0, 1, list("withheld", b"\x01\x04division by zero"));
    lifecycle::decide(&info, Agreement::Barrier).unwrap();
    assert!(held(&info).cancel(Identity::ProvisionalRow(b"a"), 1));
    let error = lifecycle::decide(&info, Agreement::End).unwrap_err();
    assert!(error.to_string().contains("no match for 1 of the rows"));
    assert!(held(&info).cancel(Identity::ProvisionalRow(b"b"), 1));
    lifecycle::decide(&info, Agreement::End).unwrap();
}

#[test]
fn the_list_of_release_0_5_0_restores() {
    // One subtask has two copies of a row with the ID 0 and the error "bad".
    let item = b"\x18\x01\x22\x19\x0a\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x10\x02\x1a\x03bad";
    let info = open(0, 1, list(HELD_LIST, item));
    assert_eq!(lifecycle::snapshot(&info).unwrap(), list(HELD_LIST, item));
    assert!(held(&info).cancel(Identity::Row(b"a"), 1));
    let error = lifecycle::decide(&info, Agreement::End).unwrap_err();
    assert_eq!(error.to_string(), "bad");
}

#[test]
fn many_rows_are_counted_in_bounded_memory_that_the_pool_knows() {
    let pool = MemoryPool::new(1 << 30);
    let mut context = context(0, 1, OperatorStates::default());
    context.memory_pool = Some(Arc::clone(&pool));
    lifecycle::restore(&context).unwrap();
    let info = &context.info;
    let rows = || (0..20 * DETAILED_ROWS).map(usize::to_be_bytes);
    for row in rows() {
        hold(info, Identity::Row(&row), "bad");
    }
    assert_eq!(pool.used_bytes(), held(info).memory_bytes());
    assert!((1..200 * DETAILED_ROWS).contains(&pool.used_bytes()));
    for row in rows() {
        assert!(lifecycle::decide(info, Agreement::End).is_err());
        assert!(held(info).cancel(Identity::Row(&row), 1));
    }
    lifecycle::decide(info, Agreement::End).unwrap();
    assert_eq!((pool.used_bytes(), pool.member_count()), (0, 0));
}

#[test]
fn an_audit_that_is_given_up_halfway_loses_no_cancellation() {
    let old = open(0, 1, OperatorStates::default());
    hold(&old, Identity::Row(b"a"), "bad");
    let [first, second] = [0, 1].map(|index| open(index, 2, lifecycle::snapshot(&old).unwrap()));
    let audit = |info, findings: &[Bytes], inputs_agree| {
        let states = lifecycle::audit(info, findings, inputs_agree).unwrap();
        states.get(HELD_LIST).to_vec()
    };
    let both = |findings: &[Bytes], inputs_agree| {
        [&first, &second]
            .map(|info| audit(info, findings, inputs_agree))
            .concat()
    };
    // The retraction is still in the backlog.
    let findings = both(&both(&[], false), false);
    assert!(held(&second).cancel(Identity::Row(b"a"), 1));
    let findings = both(&findings, true);
    audit(&second, &findings, true);
    // A new leader has no findings.
    let findings = both(&[], true);
    assert!(lifecycle::awaits_audit(&first));
    let findings = both(&findings, true);
    assert!(!lifecycle::awaits_audit(&first));
    assert!(both(&findings, true).is_empty());
    assert!(held(&first).is_empty() && held(&second).is_empty());
}

#[test]
fn an_operator_that_cannot_hold_rows_refuses_them() {
    let mut context = context(0, 1, list("withheld", b"\x01\x02bad"));
    context.info.row_problems = RowProblems::default();
    let error = lifecycle::restore(&context).unwrap_err();
    assert!(error.to_string().contains("run a backfill"), "{error}");
}
