//! Turns records that exceed a topic's 'max.message.bytes' into dead letters before they are sent.
//!
//! A rejection by the brokers would come too late, because it ends the transaction.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use weir_dataflow::row_problems::{Occurrence, ProblemKind, Record, Reporter};
use weir_dataflow::{OperatorInfo, Result};

use super::producer::Producer;
use crate::encode::{Header, Records};
use crate::options::SinkOptions;

/// How soon a changed limit is noticed.
const LIMIT_AGE: Duration = Duration::from_secs(10);
const BATCH_HEADER_BYTES: usize = 61;

pub struct Oversized {
    rejected: Reporter,
    limits: HashMap<Arc<str>, Limit>,
}

struct Limit {
    /// `None` if the client may not read it.
    bytes: Option<usize>,
    read: Instant,
}

impl Oversized {
    /// `None` without a dead-letter table, or with compression: the limit applies to the compressed size.
    pub fn new(options: &SinkOptions, info: &OperatorInfo) -> Option<Self> {
        let codec = options.send.producer.get("compression.type");
        let is_plain = codec.is_none_or(|codec| codec == "none");
        (is_plain && info.row_problems.diverts_errors()).then(|| Self {
            rejected: Reporter::new(info, ProblemKind::Rejected, None),
            limits: HashMap::new(),
        })
    }

    /// Reports the record at `index` if it is too large.
    pub fn rejects(
        &mut self,
        producer: &mut Producer,
        topic: &Arc<str>,
        records: &Records,
        index: usize,
    ) -> Result<bool> {
        let (key, value) = records.record(index);
        let bytes = batch_bytes(key, value, records.headers(index));
        let exceeded = self.limit(producer, topic)?.filter(|limit| bytes > *limit);
        let Some((limit, (rows, row))) = exceeded.zip(records.row(index)) else {
            return Ok(false);
        };
        self.rejected.report(None, 1, |_| Occurrence {
            reason: format!(
                "a record needs {bytes} bytes, but the topic's 'max.message.bytes' is {limit}"
            ),
            record: Record::Row(rows, row),
            ..Default::default()
        });
        Ok(true)
    }

    fn limit(&mut self, producer: &mut Producer, topic: &Arc<str>) -> Result<Option<usize>> {
        let known = self.limits.get(topic);
        if let Some(limit) = known.filter(|limit| limit.read.elapsed() < LIMIT_AGE) {
            return Ok(limit.bytes);
        }
        // A producer from the pool may not know the topic yet.
        producer.count_partitions(topic)?;
        let previous = known.and_then(|limit| limit.bytes);
        let bytes = producer.max_batch_bytes(topic).or(previous);
        let read = Instant::now();
        self.limits.insert(Arc::clone(topic), Limit { bytes, read });
        Ok(bytes)
    }
}

/// The size of an uncompressed batch with only this record.
fn batch_bytes(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> usize {
    let varint = |number: usize| (2 * number + 1).ilog2() as usize / 7 + 1;
    let field = |part: Option<&[u8]>| part.map_or(1, |part| varint(part.len()) + part.len());
    let header = |(name, value): &Header| field(Some(name.as_bytes())) + field(value.as_deref());
    let headers = varint(headers.len()) + headers.iter().map(header).sum::<usize>();
    // The attributes, the timestamp delta and the offset delta take one byte each.
    let record = 3 + field(key) + field(value) + headers;
    BATCH_HEADER_BYTES + varint(record) + record
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_zigzag_varints() {
        let of_value = |length: usize| batch_bytes(None, Some("x".repeat(length).as_bytes()), &[]);
        assert_eq!([0, 57, 58, 63, 64].map(of_value), [68, 125, 127, 132, 134]);
        assert_eq!(batch_bytes(None, None, &[("h".to_owned(), None)]), 71);
    }
}
