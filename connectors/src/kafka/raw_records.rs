//! Records as the brokers have them, collected into one buffer a part.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryBuilder, MapBuilder, StringArray, StringBuilder};

use super::record_set::{Headers, Record};

/// What is kept besides values, offsets and times.
#[derive(Debug, Clone, Copy, Default)]
pub struct Wanted {
    pub keys: bool,
    pub headers: bool,
    pub timestamp_types: bool,
}

/// Records of one partition, in order.
pub struct RawRecords {
    /// Number of the split, as the fetcher numbers them.
    pub split: u32,
    bytes: Vec<u8>,
    /// End of each payload in `bytes`; `None`: the record has no value.
    ends: Vec<(usize, bool)>,
    keys: Option<Keys>,
    headers: Option<MapBuilder<StringBuilder, BinaryBuilder>>,
    timestamp_types: Option<Vec<&'static str>>,
    pub offsets: Vec<i64>,
    pub timestamps_ms: Vec<i64>,
    /// After the last record.
    pub next_offset: i64,
}

impl RawRecords {
    /// No records, and room for so many bytes of values.
    pub fn new(split: u32, wanted: Wanted, payload_bytes: usize) -> Self {
        let headers = || MapBuilder::new(None, StringBuilder::new(), BinaryBuilder::new());
        Self {
            split,
            keys: wanted.keys.then(Keys::default),
            headers: wanted.headers.then(headers),
            timestamp_types: wanted.timestamp_types.then(Vec::new),
            bytes: Vec::with_capacity(payload_bytes),
            ends: Vec::new(),
            offsets: Vec::new(),
            timestamps_ms: Vec::new(),
            next_offset: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.offsets.len()
    }

    /// Of all values together.
    pub fn payload_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The value of a record; `None`: it has none.
    pub fn payload(&self, index: usize) -> Option<&[u8]> {
        piece(&self.bytes, &self.ends, index)
    }

    /// The key of a record; `None`: it has none, or keys are not fetched.
    pub fn key(&self, index: usize) -> Option<&[u8]> {
        let keys = self.keys.as_ref()?;
        piece(&keys.bytes, &keys.ends, index)
    }

    /// Adds a record with all that is kept of it.
    pub fn push(&mut self, record: &Record<'_>) {
        if let Some(types) = &mut self.timestamp_types {
            types.push(match record.is_append_time {
                _ if record.timestamp_ms < 0 => "NoTimestampType",
                false => "CreateTime",
                true => "LogAppendTime",
            });
        }
        if let Some(all) = &mut self.headers {
            push_headers(all, &record.headers);
        }
        let timestamp_ms = record.timestamp_ms.max(0);
        self.append(record.key, record.value, record.offset, timestamp_ms);
    }

    /// Adds a record.
    pub fn append(
        &mut self,
        key: Option<&[u8]>,
        payload: Option<&[u8]>,
        offset: i64,
        timestamp_ms: i64,
    ) {
        self.bytes.extend_from_slice(payload.unwrap_or_default());
        self.ends.push((self.bytes.len(), payload.is_some()));
        if let Some(keys) = &mut self.keys {
            keys.bytes.extend_from_slice(key.unwrap_or_default());
            keys.ends.push((keys.bytes.len(), key.is_some()));
        }
        self.offsets.push(offset);
        self.timestamps_ms.push(timestamp_ms);
        self.next_offset = offset + 1;
    }
}

impl RawRecords {
    /// A map for each record; none if they are not fetched.
    pub fn headers(&self) -> ArrayRef {
        let headers = self.headers.as_ref();
        Arc::new(headers.map_or_else(
            || MapBuilder::new(None, StringBuilder::new(), BinaryBuilder::new()).finish(),
            MapBuilder::finish_cloned,
        ))
    }

    /// Flink's names of them; none if they are not fetched.
    pub fn timestamp_types(&self) -> ArrayRef {
        Arc::new(StringArray::from(
            self.timestamp_types.clone().unwrap_or_default(),
        ))
    }
}

/// A name that is there several times counts with its last value, as in Flink's map.
fn push_headers(all: &mut MapBuilder<StringBuilder, BinaryBuilder>, headers: &Headers<'_>) {
    let headers: Vec<_> = headers.iter().collect();
    for (index, (name, value)) in headers.iter().enumerate() {
        let again = headers.get(index + 1..).unwrap_or_default();
        if again.iter().all(|(later, _)| later != name) {
            all.keys().append_value(name);
            all.values().append_option(*value);
        }
    }
    // Keys and values are always of the same number.
    if let Err(error) = all.append(true) {
        tracing::error!(%error, "kafka: failed to decode record headers");
    }
}

/// The keys of records.
#[derive(Default)]
struct Keys {
    bytes: Vec<u8>,
    /// As of the payloads.
    ends: Vec<(usize, bool)>,
}

/// A part's bytes among those of all.
fn piece<'a>(bytes: &'a [u8], ends: &[(usize, bool)], index: usize) -> Option<&'a [u8]> {
    let before = index.checked_sub(1).and_then(|before| ends.get(before));
    let start = before.map_or(0, |(end, _)| *end);
    match ends.get(index) {
        Some((end, true)) => bytes.get(start..*end),
        _ => None,
    }
}
