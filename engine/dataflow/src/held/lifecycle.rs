//! The runtime restores, stores and decides an operator's held rows with these functions. Each function does nothing for an operator that holds none.

use bytes::Bytes;
use prost::Message as _;
use weir_common::limits::CONTROL_MESSAGE_BYTES;
use weir_common::metric_names::FAILED_RECORDS;
use weir_proto::v1;
use weir_proto::v1::operator_state::Redistribution;

use super::rows::{Bag, Rows, UNNAMED};
use crate::error::{Error, Result};
use crate::operator::{OpenContext, OperatorInfo, OperatorStates};
use crate::row_problems::{Occurrence, ProblemKind, Record, Reporter};

/// This list has one [`v1::HeldRows`] for each subtask that holds rows.
pub const HELD_LIST: &str = "held";
/// Release 0.4.0 stored only the number of provisional rows.
const COUNT_LIST: &str = "withheld";
/// The list travels in the acknowledgement of a snapshot, together with the others.
const MAX_STORED_BYTES: usize = CONTROL_MESSAGE_BYTES / 2;

/// A point at which the inputs of an operator agree: no change of a source has arrived only in part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Agreement {
    /// A savepoint or a stop, which a user may have asked for to correct the query. It stores the rows instead of failing.
    Savepoint,
    /// An aligned checkpoint or an audit, after the sources have read their backlog.
    Barrier,
    /// The end of the inputs.
    End,
}

/// Restores the held rows. The call must precede the operator's first row.
///
/// # Errors
/// If the rows are damaged, or the operator no longer holds any.
pub fn restore(context: &OpenContext) -> Result<()> {
    let info = &context.info;
    let items = decode(context.restored.get(HELD_LIST))?;
    let counts = context.restored.get(COUNT_LIST);
    let Some(held) = info.row_problems.held() else {
        if items.is_empty() && counts.is_empty() {
            return Ok(());
        }
        return Err(Error::Restore(format!(
            "the snapshot has failing rows that operator '{}' was holding, but it cannot hold any in \
             this job; use the query that created the snapshot, or run a backfill",
            info.name
        )));
    };
    let mut store = held.store.lock();
    store.rows = Rows::restore(&items, info.subtask, info.parallelism)?;
    for item in counts {
        store.rows.provisional.add(UNNAMED, decode_count(item)?);
    }
    store.pool.clone_from(&context.memory_pool);
    store.account();
    Ok(())
}

fn damaged() -> Error {
    Error::Restore("the list of held rows is damaged".to_owned())
}

fn decode(items: &[Bytes]) -> Result<Vec<v1::HeldRows>> {
    let decoded = items.iter().cloned().map(v1::HeldRows::decode);
    decoded.map(|item| item.map_err(|_| damaged())).collect()
}

/// The item has a version, the positive number in zigzag LEB128, and the error.
fn decode_count(item: &[u8]) -> Result<v1::HeldRow> {
    let mut rest = item.get(1..).ok_or_else(damaged)?;
    let zigzag = prost::encoding::decode_varint(&mut rest).map_err(|_| damaged())?;
    Ok(v1::HeldRow {
        count: zigzag >> 1,
        error: String::from_utf8_lossy(rest).into_owned(),
        ..Default::default()
    })
}

/// The list for the operator's snapshot.
///
/// # Errors
/// If the rows are too many for it.
pub fn snapshot(info: &OperatorInfo) -> Result<OperatorStates> {
    let mut states = OperatorStates::default();
    let held = info.row_problems.held();
    let Some(item) = held.and_then(|held| held.store.lock().rows.encode()) else {
        return Ok(states);
    };
    if item.encoded_len() > MAX_STORED_BYTES {
        let mut rows = item.own.iter().chain(&item.provisional).chain(&item.shared);
        return Err(Error::Expression(format!(
            "{}. More rows fail than the {} MiB that a subtask can hold in a snapshot; guard the \
             expression, or raise the parallelism",
            rows.next().map_or("", |row| row.error.as_str()),
            MAX_STORED_BYTES >> 20
        )));
    }
    states.put_union(HELD_LIST, item.encode_to_vec());
    Ok(states)
}

/// Turns the rows that are still there into dead letters.
///
/// # Errors
/// If there is such a row, and the dead-letter table does not apply.
pub fn decide(info: &OperatorInfo, agreement: Agreement) -> Result<()> {
    let Some(held) = info.row_problems.held() else {
        return Ok(());
    };
    let mut store = held.store.lock();
    let rows = &mut store.rows;
    if held.diverts {
        report(info, &std::mem::take(&mut rows.own));
        if agreement == Agreement::End {
            report(info, &std::mem::take(&mut rows.provisional));
        }
        store.account();
        return Ok(());
    }
    if agreement != Agreement::Savepoint
        && let Some(row) = rows.own.example()
    {
        return Err(error_of(row, info));
    }
    if agreement == Agreement::End
        && let Some(row) = rows.provisional.example()
    {
        let count: u64 = rows.provisional.rows().map(|row| row.count).sum();
        return Err(Error::Expression(format!(
            "{}. The input has ended, and a subquery has no match for {count} of the rows; divide by NULLIF(count, 0) to get NULL",
            row.error
        )));
    }
    Ok(())
}

fn error_of(row: &v1::HeldRow, info: &OperatorInfo) -> Error {
    if row.is_rejected {
        Error::Data(row.error.clone())
    } else if info.row_problems.has_dead_letter_table() {
        Error::Expression(format!(
            "{}. The dead-letter table does not apply to a result that an outer join or a subquery would replace with NULL",
            row.error
        ))
    } else {
        Error::Expression(row.error.clone())
    }
}

fn report(info: &OperatorInfo, bag: &Bag) {
    if bag.is_empty() {
        return;
    }
    let rejected = Reporter::new(info, ProblemKind::Rejected, None);
    let failed = Reporter::with_metric(info, ProblemKind::Failed, FAILED_RECORDS);
    for row in bag.rows() {
        let reporter = if row.is_rejected { &rejected } else { &failed };
        let record = row.record.as_ref().map(String::as_bytes);
        reporter.report(None, row.count as usize, |_| Occurrence {
            detail: row.error.clone(),
            record: record.map_or(Record::Unknown, Record::Bytes),
            ..Occurrence::default()
        });
    }
}

/// Takes part in an [audit](v1::Audit), and returns the list for its acknowledgement.
///
/// # Errors
/// If [`decide`] fails, or a finding is damaged.
pub fn audit(
    info: &OperatorInfo,
    findings: &[Bytes],
    inputs_agree: bool,
) -> Result<OperatorStates> {
    let mut states = OperatorStates::default();
    let Some(held) = info.row_problems.held() else {
        return Ok(states);
    };
    if inputs_agree {
        let mut findings = decode(findings)?;
        findings.retain(|finding| finding.operator_uid == *info.uid);
        held.store.lock().rows.learn(&findings)?;
        decide(info, Agreement::Barrier)?;
    }
    let mut store = held.store.lock();
    store.account();
    if let Some(mut finding) = store.rows.finding(inputs_agree) {
        finding.operator_uid = info.uid.to_string();
        let items = vec![finding.encode_to_vec().into()];
        states.put(HELD_LIST, Redistribution::Union, items);
    }
    Ok(states)
}

/// Whether the operator answers for rows that only audits can decide. Its subtask must not end before that.
pub fn awaits_audit(info: &OperatorInfo) -> bool {
    let held = info.row_problems.held();
    held.is_some_and(|held| held.store.lock().rows.awaits_findings())
}
