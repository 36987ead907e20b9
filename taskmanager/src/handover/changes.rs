//! Writes to keyed state as a journal has them, and as they travel.

use weir_common::key_group::{KeyGroup, KeyGroupRange};
use weir_dataflow::state::{StateRange, StateWrite};
use weir_dataflow::{Result, StateTable, StateWrites};
use weir_proto::v1::StateChanges;
use weir_proto::v1::state_changes::{Entry, Range};

use super::failed;

pub fn encode(operator_uid: &str, writes: &StateWrites) -> StateChanges {
    let range = |range: &StateRange| Range {
        table: range.table.0.into(),
        key_group: range.key_group.into(),
        from: range.from.clone(),
        to: range.to.clone(),
    };
    let entry = |write: StateWrite<'_>| Entry {
        table: write.table.0.into(),
        key_group: write.key_group.into(),
        key: write.key.to_vec(),
        value: write.value.map(<[u8]>::to_vec),
    };
    StateChanges {
        operator_uid: operator_uid.to_owned(),
        deleted_ranges: writes.deleted_ranges.iter().map(range).collect(),
        entries: writes.entries().map(entry).collect(),
    }
}

/// Those of some key groups, if there are any.
pub fn within(mut changes: StateChanges, groups: KeyGroupRange) -> Option<StateChanges> {
    let groups = u32::from(groups.first)..=u32::from(groups.last);
    changes
        .deleted_ranges
        .retain(|range| groups.contains(&range.key_group));
    changes
        .entries
        .retain(|entry| groups.contains(&entry.key_group));
    (!changes.deleted_ranges.is_empty() || !changes.entries.is_empty()).then_some(changes)
}

/// Adds `next` to `all`, within the last changes of its operator if that has the same effect.
pub fn append(all: &mut Vec<StateChanges>, mut next: StateChanges) {
    let uid = &next.operator_uid;
    match all.iter_mut().rfind(|it| it.operator_uid == *uid) {
        // Ranges are deleted first, so they cannot follow entries.
        Some(last) if next.deleted_ranges.is_empty() || last.entries.is_empty() => {
            last.deleted_ranges.append(&mut next.deleted_ranges);
            last.entries.append(&mut next.entries);
        }
        _ => all.push(next),
    }
}

pub fn decode(changes: StateChanges) -> Result<StateWrites> {
    let range = |range: Range| {
        let (table, key_group) = place(range.table, range.key_group)?;
        Ok(StateRange {
            table,
            key_group,
            from: range.from,
            to: range.to,
        })
    };
    let ranges = changes.deleted_ranges.into_iter().map(range);
    let mut writes = StateWrites::of_ranges(ranges.collect::<Result<_>>()?);
    for entry in &changes.entries {
        let (table, key_group) = place(entry.table, entry.key_group)?;
        writes.push(StateWrite {
            table,
            key_group,
            key: &entry.key,
            value: entry.value.as_deref(),
        });
    }
    Ok(writes)
}

fn place(table: u32, key_group: u32) -> Result<(StateTable, KeyGroup)> {
    match (table.try_into(), key_group.try_into()) {
        (Ok(table), Ok(key_group)) => Ok((StateTable(table), key_group)),
        _ => Err(failed(format!(
            "there is no table {table} of key group {key_group}"
        ))),
    }
}
