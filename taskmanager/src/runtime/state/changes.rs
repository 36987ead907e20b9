//! The encoding of writes to keyed state, for journals and for the network.

use weir_common::key_group::{KeyGroup, KeyGroupRange};
use weir_dataflow::state::{StateRange, StateWrite};
use weir_dataflow::{Result, StateTable, StateWrites};
use weir_proto::v1::StateChanges;
use weir_proto::v1::state_changes::{Entry, Range};

use super::handover_error;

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

/// The changes that belong to these key groups, if there are any.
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

/// Adds `next` to the changes of its operator in `all`, with the same effect as applying one after the other.
pub fn append(all: &mut Vec<StateChanges>, mut next: StateChanges) {
    let uid = &next.operator_uid;
    let Some(earlier) = all.iter_mut().find(|it| it.operator_uid == *uid) else {
        return all.push(next);
    };
    // Ranges are deleted first, so they would miss the earlier entries.
    for range in next.deleted_ranges {
        earlier.entries.retain(|entry| !covers(&range, entry));
        earlier.deleted_ranges.push(range);
    }
    earlier.entries.append(&mut next.entries);
}

fn covers(range: &Range, entry: &Entry) -> bool {
    (range.table, range.key_group) == (entry.table, entry.key_group)
        && range.from <= entry.key
        && range.to.as_ref().is_none_or(|to| entry.key < *to)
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
        _ => Err(handover_error(format!(
            "there is no table {table} of key group {key_group}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// By operator, table and key group.
    type Stored = BTreeMap<(String, u32, u32), BTreeMap<Vec<u8>, Vec<u8>>>;

    fn apply(stored: &mut Stored, changes: &StateChanges) {
        let place = |table, group| (changes.operator_uid.clone(), table, group);
        for range in &changes.deleted_ranges {
            let keys = stored.entry(place(range.table, range.key_group));
            let keys = keys.or_default();
            let mut rest = keys.split_off(&range.from);
            if let Some(to) = &range.to {
                keys.append(&mut rest.split_off(to));
            }
        }
        for entry in &changes.entries {
            let keys = stored.entry(place(entry.table, entry.key_group));
            match &entry.value {
                Some(value) => keys.or_default().insert(entry.key.clone(), value.clone()),
                None => keys.or_default().remove(&entry.key),
            };
        }
        stored.retain(|_, keys| !keys.is_empty());
    }

    fn changes() -> impl Strategy<Value = StateChanges> {
        let key = || vec(0..2u8, 0..3);
        let range = (0..2u32, 0..2u32, key(), option::of(key()));
        let range = range.prop_map(|(table, key_group, from, to)| Range {
            table,
            key_group,
            from,
            to,
        });
        let entry = (0..2u32, 0..2u32, key(), option::of(vec(any::<u8>(), 0..2)));
        let entry = entry.prop_map(|(table, key_group, key, value)| Entry {
            table,
            key_group,
            key,
            value,
        });
        let parts = ("[ab]", vec(range, 0..3), vec(entry, 0..8));
        parts.prop_map(|(operator_uid, deleted_ranges, entries)| StateChanges {
            operator_uid,
            deleted_ranges,
            entries,
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn merged_changes_have_the_effect_of_their_parts(
            before in vec(changes(), 0..6),
            parts in vec(changes(), 0..12),
        ) {
            let mut expected = Stored::new();
            before.iter().for_each(|it| apply(&mut expected, it));
            let (mut actual, mut merged) = (expected.clone(), Vec::new());
            for part in parts {
                apply(&mut expected, &part);
                append(&mut merged, part);
            }
            merged.iter().for_each(|it| apply(&mut actual, it));
            prop_assert_eq!(actual, expected);
            prop_assert!(merged.len() <= 2, "one for each operator");
        }
    }
}
