//! State calls in the packed format that `weir.host.bridge.KeyValueStore` describes.

use weir_common::key_group::KeyGroup;
use weir_dataflow::{Error, KeyedState, Result, StateWrites};

use crate::TABLE;

const ABSENT: i32 = -1;

/// When a scan ends. Each is checked after an entry, so a scan always makes progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScanLimits {
    pub entries: usize,
    pub bytes: usize,
}

pub(crate) fn get(state: &mut dyn KeyedState, key: &[u8]) -> Result<Option<bytes::Bytes>> {
    let key = split_key(state, key)?;
    Ok(state.multi_get(TABLE, &[key])?.pop().flatten())
}

pub(crate) fn multi_get(state: &mut dyn KeyedState, mut packed: &[u8]) -> Result<Vec<u8>> {
    let mut keys = Vec::new();
    while !packed.is_empty() {
        keys.push(take_key(state, &mut packed)?);
    }
    let mut values = Vec::new();
    for value in state.multi_get(TABLE, &keys)? {
        match value {
            Some(value) => put_field(&mut values, &[&value])?,
            None => values.extend(ABSENT.to_be_bytes()),
        }
    }
    Ok(values)
}

pub(crate) fn scan(
    state: &mut dyn KeyedState,
    from: &[u8],
    to: Option<&[u8]>,
    limits: ScanLimits,
) -> Result<Vec<u8>> {
    let (group, from) = split_key(state, from)?;
    let to = range_end(group, to)?;
    let (mut packed, mut entries) = (Vec::new(), 0);
    state.scan_range(TABLE, group, from, to, &mut |_, key, value| {
        put_field(&mut packed, &[&group.to_be_bytes(), key])?;
        put_field(&mut packed, &[value])?;
        entries += 1;
        Ok(entries < limits.entries && packed.len() < limits.bytes)
    })?;
    Ok(packed)
}

pub(crate) fn write(state: &mut dyn KeyedState, mut packed: &[u8], behind: bool) -> Result<()> {
    let mut writes = StateWrites::default();
    while !packed.is_empty() {
        let (key_group, key) = take_key(state, &mut packed)?;
        match take_field(&mut packed)? {
            Some(value) => writes.put(TABLE, key_group, key, value),
            None => writes.delete(TABLE, key_group, key),
        }
    }
    match behind {
        true => state.write_behind(writes),
        false => state.write(writes),
    }
}

fn split_key<'a>(state: &dyn KeyedState, key: &'a [u8]) -> Result<(KeyGroup, &'a [u8])> {
    let (group, rest) = key
        .split_first_chunk()
        .ok_or_else(|| malformed("a key has no key group"))?;
    let (group, own) = (KeyGroup::from_be_bytes(*group), state.key_groups());
    if !(own.first..=own.last).contains(&group) {
        return Err(Error::State(format!(
            "key group {group} is not in this subtask's range {} to {}; \
             the key's hashCode() must be deterministic",
            own.first, own.last
        )));
    }
    Ok((group, rest))
}

/// `None` is the end of the key group, which a key of a later group also stands for.
fn range_end(group: KeyGroup, to: Option<&[u8]>) -> Result<Option<&[u8]>> {
    let Some(to) = to else { return Ok(None) };
    match to.split_first_chunk() {
        Some((end, rest)) if KeyGroup::from_be_bytes(*end) == group => Ok(Some(rest)),
        Some((end, _)) if KeyGroup::from_be_bytes(*end) > group => Ok(None),
        _ => Err(malformed("a range ends before its key group")),
    }
}

fn take_key<'a>(state: &dyn KeyedState, packed: &mut &'a [u8]) -> Result<(KeyGroup, &'a [u8])> {
    let key = take_field(packed)?.ok_or_else(|| malformed("a key is absent"))?;
    split_key(state, key)
}

fn take_field<'a>(packed: &mut &'a [u8]) -> Result<Option<&'a [u8]>> {
    let truncated = || malformed("a field is truncated");
    let (length, rest) = packed.split_first_chunk().ok_or_else(truncated)?;
    *packed = rest;
    match i32::from_be_bytes(*length) {
        ABSENT => Ok(None),
        length => {
            let length = usize::try_from(length).map_err(|_| truncated())?;
            packed.split_off(..length).map(Some).ok_or_else(truncated)
        }
    }
}

fn put_field(packed: &mut Vec<u8>, parts: &[&[u8]]) -> Result<()> {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let length = i32::try_from(length).map_err(|_| malformed("a value is larger than 2 GiB"))?;
    packed.extend(length.to_be_bytes());
    parts.iter().for_each(|part| packed.extend_from_slice(part));
    Ok(())
}

fn malformed(reason: &str) -> Error {
    Error::Internal(format!("invalid state call from the JVM: {reason}"))
}

#[cfg(test)]
mod tests {
    use weir_common::key_group::KeyGroupRange;
    use weir_dataflow::testing::MemoryState;

    use super::*;

    const ALL: ScanLimits = ScanLimits {
        entries: usize::MAX,
        bytes: usize::MAX,
    };

    fn fields(fields: &[Option<&[u8]>]) -> Vec<u8> {
        let mut packed = Vec::new();
        for field in fields {
            match field {
                Some(field) => put_field(&mut packed, &[field]).unwrap(),
                None => packed.extend(ABSENT.to_be_bytes()),
            }
        }
        packed
    }

    fn change(key: &[u8], value: Option<&[u8]>) -> Vec<u8> {
        fields(&[Some(key), value])
    }

    fn filled() -> MemoryState {
        let mut state = MemoryState::new(KeyGroupRange { first: 1, last: 2 });
        let keys: [&[u8]; 4] = [b"\0\x01a", b"\0\x01b", b"\0\x01c", b"\0\x02a"];
        let changes = keys.map(|key| change(key, Some(&key[2..])));
        write(&mut state, &changes.concat(), false).unwrap();
        state
    }

    #[test]
    fn an_empty_value_differs_from_an_absent_one() {
        let mut state = filled();
        let changes = [change(b"\0\x01a", Some(b"")), change(b"\0\x01b", None)];
        write(&mut state, &changes.concat(), false).unwrap();
        let keys = fields(&[Some(b"\0\x01a"), Some(b"\0\x01b"), Some(b"\0\x01c")]);
        let values = fields(&[Some(b""), None, Some(b"c")]);
        assert_eq!(multi_get(&mut state, &keys).unwrap(), values);
    }

    #[test]
    fn a_scan_ends_at_its_bound_its_limit_or_its_key_group() {
        let mut state = filled();
        let only_b = fields(&[Some(b"\0\x01b"), Some(b"b")]);
        let mut from_b = |to, limits| scan(&mut state, b"\0\x01b", to, limits).unwrap();
        assert_eq!(from_b(Some(b"\0\x01c"), ALL), only_b);
        assert_eq!(from_b(None, ScanLimits { entries: 1, ..ALL }), only_b);
        assert_eq!(from_b(None, ScanLimits { bytes: 1, ..ALL }), only_b);
        let rest = [only_b, fields(&[Some(b"\0\x01c"), Some(b"c")])].concat();
        assert_eq!(from_b(Some(b"\0\x02z"), ALL), rest);
    }

    #[test]
    fn foreign_key_groups_and_truncated_calls_are_errors() {
        let mut state = filled();
        let error = get(&mut state, b"\0\x03a").unwrap_err().to_string();
        assert!(error.contains("key group 3"), "{error}");
        let whole = change(b"\0\x01a", Some(b"value"));
        for length in 1..whole.len() {
            assert!(write(&mut state, &whole[..length], false).is_err());
        }
    }
}
