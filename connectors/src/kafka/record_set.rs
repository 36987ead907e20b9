//! What a broker answers with: record batches one after the other, the last one perhaps cut off. Gives the records that count.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use kafka_protocol::compression::{Decompressor, Gzip, Lz4, Snappy, Zstd};
use kafka_protocol::messages::fetch_response::AbortedTransaction;

use super::record_batch::{
    ATTRIBUTES_AT, CHECKSUM_AT, HEADER_BYTES, LENGTH_END, MAGIC, MAGIC_AT, TRANSACTIONAL,
};

const LOG_APPEND_TIME: u16 = 1 << 3;
/// The batch is the end of a transaction.
const CONTROL: u16 = 1 << 5;

/// A record as it lies in its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    pub offset: i64,
    pub timestamp_ms: i64,
    /// The broker has set the time.
    pub is_append_time: bool,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
}

/// Names and values; NULL is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Headers<'a> {
    count: usize,
    bytes: &'a [u8],
}

impl<'a> Headers<'a> {
    /// In their order. What is broken is left out.
    pub fn iter(&self) -> impl Iterator<Item = (&'a str, Option<&'a [u8]>)> {
        let mut rest = self.bytes;
        (0..self.count).map_while(move |_| {
            let name = std::str::from_utf8(take_part(&mut rest)??).ok()?;
            Some((name, take_part(&mut rest)?))
        })
    }
}

/// Which records of a partition count: those that transactions have not taken back.
#[derive(Debug, Default)]
pub struct Aborted {
    /// By first offset, then producer; those that were not reached yet.
    coming: BTreeSet<(i64, i64)>,
    /// Producers whose transaction is one of these.
    open: BTreeSet<i64>,
}

impl Aborted {
    /// What the broker says of the batches of one answer; nothing if all records are read.
    pub fn new(transactions: Option<&[AbortedTransaction]>) -> Self {
        let all = transactions.unwrap_or_default().iter();
        Self {
            coming: all.map(|it| (it.first_offset, it.producer_id.0)).collect(),
            open: BTreeSet::new(),
        }
    }

    fn counts(&mut self, batch: &Batch) -> bool {
        while let Some((first, producer)) = self.coming.first().copied()
            && first <= batch.last_offset
        {
            self.coming.pop_first();
            self.open.insert(producer);
        }
        if batch.has(CONTROL) {
            self.open.remove(&batch.producer_id);
            return false;
        }
        !(batch.has(TRANSACTIONAL) && self.open.contains(&batch.producer_id))
    }
}

struct Batch {
    base_offset: i64,
    last_offset: i64,
    attributes: u16,
    first_ms: i64,
    last_ms: i64,
    producer_id: i64,
    count: usize,
    records: Bytes,
}

impl Batch {
    fn has(&self, attribute: u16) -> bool {
        self.attributes & attribute != 0
    }

    /// Takes the next one; `None` if there is no whole one.
    fn take(set: &mut Bytes) -> Result<Option<Self>, String> {
        let length = set.get(LENGTH_END - 4..LENGTH_END);
        let Some(length) = length.and_then(|bytes| bytes.try_into().ok()) else {
            return Ok(None);
        };
        let end = usize::try_from(i32::from_be_bytes(length))
            .map_err(|_| "corrupt record batch: invalid length".to_owned())?
            + LENGTH_END;
        if set.len() < end {
            return Ok(None);
        }
        let mut batch = set.split_to(end);
        match batch.get(MAGIC_AT) {
            Some(&MAGIC) if end >= HEADER_BYTES => {}
            Some(old) if *old < MAGIC => {
                return Err(format!(
                    "message format v{old} (Kafka before 0.11) is not supported"
                ));
            }
            _ => return Err("corrupt record batch: unknown message format".to_owned()),
        }
        let base_offset = batch.get_i64();
        batch.advance(CHECKSUM_AT - 8);
        let checksum = batch.get_u32();
        if crc32c::crc32c(&batch) != checksum {
            return Err("corrupt record batch: checksum mismatch".to_owned());
        }
        debug_assert_eq!(CHECKSUM_AT + 4, ATTRIBUTES_AT);
        let attributes = batch.get_u16();
        let last_offset = base_offset + i64::from(batch.get_i32());
        let (first_ms, last_ms) = (batch.get_i64(), batch.get_i64());
        let producer_id = batch.get_i64();
        batch.advance(6);
        let count = usize::try_from(batch.get_i32()).unwrap_or_default();
        Ok(Some(Self {
            base_offset,
            last_offset,
            attributes,
            first_ms,
            last_ms,
            producer_id,
            count,
            records: batch,
        }))
    }

    fn decompressed(&self) -> Result<Bytes, String> {
        fn all(buffer: &mut impl Buf) -> anyhow::Result<Bytes> {
            Ok(buffer.copy_to_bytes(buffer.remaining()))
        }
        let mut records = self.records.clone();
        let records = match self.attributes & 7 {
            0 => return Ok(records),
            1 => Gzip::decompress(&mut records, all),
            2 => Snappy::decompress(&mut records, all),
            3 => Lz4::decompress(&mut records, all),
            4 => Zstd::decompress(&mut records, all),
            other => {
                return Err(format!("unknown compression codec {other}"));
            }
        };
        records.map_err(|error| format!("failed to decompress records: {error}"))
    }

    fn each(&self, mut take: impl FnMut(Record<'_>)) -> Result<(), String> {
        let records = self.decompressed()?;
        let mut rest = records.as_ref();
        for _ in 0..self.count {
            let record = self
                .record(&mut rest)
                .ok_or("corrupt record: unexpected end of data")?;
            take(record);
        }
        Ok(())
    }

    fn record<'a>(&self, rest: &mut &'a [u8]) -> Option<Record<'a>> {
        let length = usize::try_from(take_number(rest)?).ok()?;
        let (mut record, behind) = rest.split_at_checked(length)?;
        *rest = behind;
        record = record.get(1..)?;
        let time = take_number(&mut record)?;
        let offset = self.base_offset + take_number(&mut record)?;
        let is_append_time = self.has(LOG_APPEND_TIME);
        Some(Record {
            offset,
            timestamp_ms: if is_append_time {
                self.last_ms
            } else {
                self.first_ms + time
            },
            is_append_time,
            key: take_part(&mut record)?,
            value: take_part(&mut record)?,
            headers: Headers {
                count: usize::try_from(take_number(&mut record)?).ok()?,
                bytes: record,
            },
        })
    }
}

/// Gives the records of a set from an offset on, and the offset behind the set: it may end with what is no record.
///
/// # Errors
/// For what is damaged, or in a format that is not known.
pub fn read(
    mut set: Bytes,
    from: i64,
    aborted: &mut Aborted,
    mut take: impl FnMut(Record<'_>),
) -> Result<i64, String> {
    let mut next = from;
    while let Some(batch) = Batch::take(&mut set)? {
        if aborted.counts(&batch) && batch.last_offset >= from {
            // A batch comes whole, whatever part of it was asked for.
            batch.each(|record| {
                if record.offset >= from {
                    take(record);
                }
            })?;
        }
        next = next.max(batch.last_offset + 1);
    }
    Ok(next)
}

fn take_number(rest: &mut &[u8]) -> Option<i64> {
    let mut value = 0u64;
    for shift in (0..64).step_by(7) {
        let (byte, behind) = rest.split_first()?;
        *rest = behind;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

/// The outer `None`: it is damaged.
fn take_part<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(take_number(rest)?) else {
        return Some(None);
    };
    let (part, behind) = rest.split_at_checked(length)?;
    *rest = behind;
    Some(Some(part))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ProducerId;
    use kafka_protocol::records::Compression;

    use super::*;
    use crate::kafka::record_batch::{OpenBatch, Writer};

    /// A batch at an offset, of a producer if its number is not 0.
    fn batch(offset: i64, producer_id: i64, values: &[&str], compression: Compression) -> Vec<u8> {
        let mut open = OpenBatch::default();
        for value in values {
            let header = [("h".to_owned(), Some(value.as_bytes().to_vec()))];
            open.push(5, None, Some(value.as_bytes()), &header);
        }
        let mut sealed = open.seal(compression).unwrap();
        let writer = Writer {
            producer_id,
            epoch: 0,
            is_transactional: producer_id > 0,
        };
        sealed.sign(writer, 0);
        let mut bytes = sealed.bytes.to_vec();
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        bytes
    }

    /// The end of a transaction.
    fn end(offset: i64, producer_id: i64) -> Vec<u8> {
        let mut bytes = batch(offset, producer_id, &["marker"], Compression::None);
        bytes[ATTRIBUTES_AT + 1] |= CONTROL as u8;
        let checksum = crc32c::crc32c(&bytes[ATTRIBUTES_AT..]);
        bytes[CHECKSUM_AT..ATTRIBUTES_AT].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    fn values(set: Vec<u8>, from: i64, aborted: &[(i64, i64)]) -> (String, i64) {
        let aborted: Vec<AbortedTransaction> = aborted
            .iter()
            .map(|(producer, first)| {
                AbortedTransaction::default()
                    .with_producer_id(ProducerId(*producer))
                    .with_first_offset(*first)
            })
            .collect();
        let mut found = String::new();
        let next = read(
            set.into(),
            from,
            &mut Aborted::new(Some(&aborted)),
            |record| {
                let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                let (name, header) = record.headers.iter().next().unwrap();
                assert_eq!((name, header.unwrap()), ("h", value.as_bytes()));
                found += &format!("{}{value} ", record.offset);
            },
        );
        (found, next.unwrap())
    }

    #[test]
    fn records_are_read_from_an_offset_on() {
        let set = [
            batch(10, 0, &["a", "b", "c"], Compression::None),
            batch(13, 0, &["d"], Compression::Zstd),
            batch(14, 0, &["e", "f"], Compression::Lz4),
        ];
        let mut set = set.concat();
        assert_eq!(
            values(set.clone(), 11, &[]),
            ("11b 12c 13d 14e 15f ".into(), 16)
        );
        set.truncate(set.len() - 1);
        assert_eq!(
            values(set.clone(), 13, &[]),
            ("13d ".into(), 14),
            "the last one is cut off"
        );
        set[70] ^= 1;
        let error = read(set.into(), 0, &mut Aborted::default(), |_| {}).unwrap_err();
        assert!(error.contains("checksum"), "{error}");
    }

    #[test]
    fn transactions_that_were_taken_back_do_not_count() {
        let set = [
            batch(0, 7, &["x"], Compression::None),
            batch(1, 8, &["a"], Compression::None),
            batch(2, 7, &["y"], Compression::None),
            end(3, 7),
            batch(4, 7, &["b"], Compression::None),
            end(5, 7),
            end(6, 8),
        ];
        let found = values(set.concat(), 0, &[(7, 0)]);
        assert_eq!(found, ("1a 4b ".into(), 7));
        let all = values(set.concat(), 0, &[]).0;
        assert_eq!(all, "0x 1a 2y 4b ");
    }
}
