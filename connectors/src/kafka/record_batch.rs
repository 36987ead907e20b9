//! Records of one partition as they are written and stored: format 2 of a record batch (KIP-98), the only one that brokers have used since 2017.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::compression::{Compressor, Gzip, Lz4, Snappy, Zstd};
use kafka_protocol::records::Compression;
use weir_dataflow::Result;

use super::encode::Header;
use super::external;

/// Everything in front of the records.
pub const HEADER_BYTES: usize = 61;
/// Bytes in front of what the length counts.
pub const LENGTH_END: usize = 12;
pub const MAGIC_AT: usize = 16;
pub const CHECKSUM_AT: usize = 17;
/// The checksum is of what stands from here on.
pub const ATTRIBUTES_AT: usize = 21;
const PRODUCER_AT: usize = 43;
pub const MAGIC: u8 = 2;
pub const TRANSACTIONAL: u16 = 1 << 4;

/// Collects records.
#[derive(Debug, Default)]
pub struct OpenBatch {
    records: Vec<u8>,
    count: i32,
    first_ms: i64,
    last_ms: i64,
}

/// A batch that is ready but for who writes it.
#[derive(Debug, Clone)]
pub struct SealedBatch {
    pub bytes: Bytes,
    pub count: i32,
}

/// Who writes a batch, by which brokers know one that comes again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Writer {
    pub producer_id: i64,
    pub epoch: i16,
    pub is_transactional: bool,
}

impl Writer {
    /// Nobody who is known.
    pub const NONE: Self = Self {
        producer_id: -1,
        epoch: -1,
        is_transactional: false,
    };
}

impl OpenBatch {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// As long as it is not compressed.
    pub fn bytes(&self) -> usize {
        HEADER_BYTES + self.records.len()
    }

    /// Adds a record.
    pub fn push(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[Header],
    ) {
        if self.count == 0 {
            self.first_ms = timestamp_ms;
            self.last_ms = timestamp_ms;
        }
        self.last_ms = self.last_ms.max(timestamp_ms);
        let (time, place) = (timestamp_ms - self.first_ms, i64::from(self.count));
        let of_headers = headers
            .iter()
            .map(|(name, value)| part_bytes(Some(name.as_bytes())) + part_bytes(value.as_deref()));
        let length = 1
            + number_bytes(time)
            + number_bytes(place)
            + part_bytes(key)
            + part_bytes(value)
            + number_bytes(headers.len() as i64)
            + of_headers.sum::<usize>();
        let out = &mut self.records;
        out.reserve(length + 5);
        put_number(out, length as i64);
        out.push(0);
        put_number(out, time);
        put_number(out, place);
        put_part(out, key);
        put_part(out, value);
        put_number(out, headers.len() as i64);
        for (name, value) in headers {
            put_part(out, Some(name.as_bytes()));
            put_part(out, value.as_deref());
        }
        self.count += 1;
    }

    /// Ends the batch and begins a new one.
    ///
    /// # Errors
    /// If the records can't be compressed.
    pub fn seal(&mut self, compression: Compression) -> Result<SealedBatch> {
        let mut out = BytesMut::with_capacity(self.bytes());
        out.put_i64(0);
        out.put_i32(0);
        out.put_i32(-1);
        out.put_u8(MAGIC);
        out.put_u32(0);
        out.put_u16(compression as u16);
        out.put_i32(self.count - 1);
        out.put_i64(self.first_ms);
        out.put_i64(self.last_ms);
        out.put_i64(Writer::NONE.producer_id);
        out.put_i16(Writer::NONE.epoch);
        out.put_i32(-1);
        out.put_i32(self.count);
        compress(&self.records, compression, &mut out)
            .map_err(|error| external(format!("failed to compress records: {error}")))?;
        let length = (out.len() - LENGTH_END) as i32;
        put_at(&mut out, LENGTH_END - 4, &length.to_be_bytes());
        let count = std::mem::take(&mut self.count);
        self.records.clear();
        Ok(SealedBatch {
            bytes: out.freeze(),
            count,
        })
    }
}

fn compress(records: &[u8], how: Compression, out: &mut BytesMut) -> anyhow::Result<()> {
    fn put(records: &[u8], buffer: &mut impl BufMut) -> anyhow::Result<()> {
        buffer.put_slice(records);
        Ok(())
    }
    match how {
        Compression::None => put(records, out),
        Compression::Gzip => Gzip::compress(out, |buffer| put(records, buffer)),
        Compression::Snappy => Snappy::compress(out, |buffer| put(records, buffer)),
        Compression::Lz4 => Lz4::compress(out, |buffer| put(records, buffer)),
        Compression::Zstd => Zstd::compress(out, |buffer| put(records, buffer)),
    }
}

impl SealedBatch {
    /// Says who writes it; `sequence`: how many records of this writer the partition has before it.
    pub fn sign(&mut self, writer: Writer, sequence: i32) {
        let mut bytes = BytesMut::from(std::mem::take(&mut self.bytes));
        let compression = u16::from(bytes.get(ATTRIBUTES_AT + 1).copied().unwrap_or(0)) & 7;
        let transactional = if writer.is_transactional {
            TRANSACTIONAL
        } else {
            0
        };
        put_at(
            &mut bytes,
            ATTRIBUTES_AT,
            &(compression | transactional).to_be_bytes(),
        );
        put_at(&mut bytes, PRODUCER_AT, &writer.producer_id.to_be_bytes());
        put_at(&mut bytes, PRODUCER_AT + 8, &writer.epoch.to_be_bytes());
        put_at(&mut bytes, PRODUCER_AT + 10, &sequence.to_be_bytes());
        let checksum = crc32c::crc32c(bytes.get(ATTRIBUTES_AT..).unwrap_or_default());
        put_at(&mut bytes, CHECKSUM_AT, &checksum.to_be_bytes());
        self.bytes = bytes.freeze();
    }
}

fn put_at(bytes: &mut BytesMut, at: usize, value: &[u8]) {
    if let Some(place) = bytes.get_mut(at..at + value.len()) {
        place.copy_from_slice(value);
    }
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

fn number_bytes(value: i64) -> usize {
    let bits = 64 - (zigzag(value) | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

fn put_number(out: &mut Vec<u8>, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn part_bytes(part: Option<&[u8]>) -> usize {
    part.map_or(1, |part| number_bytes(part.len() as i64) + part.len())
}

/// Length and bytes; a length of -1 if there is none.
fn put_part(out: &mut Vec<u8>, part: Option<&[u8]>) {
    put_number(out, part.map_or(-1, |part| part.len() as i64));
    out.extend_from_slice(part.unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;

    #[test]
    fn another_decoder_reads_what_is_written() {
        let headers = [
            ("h".to_owned(), Some(b"x".to_vec())),
            ("n".to_owned(), None),
        ];
        let long = vec![b'v'; 300];
        for compression in [
            Compression::None,
            Compression::Gzip,
            Compression::Snappy,
            Compression::Lz4,
            Compression::Zstd,
        ] {
            let mut open = OpenBatch::default();
            open.push(1000, Some(b"k"), Some(&long), &headers);
            open.push(900, None, None, &[]);
            open.push(100_000, Some(b""), Some(b"w"), &[]);
            let mut sealed = open.seal(compression).unwrap();
            assert!(open.is_empty() && sealed.count == 3);
            let writer = Writer {
                producer_id: 7,
                epoch: 3,
                is_transactional: true,
            };
            sealed.sign(Writer::NONE, 5);
            sealed.sign(writer, 40);
            let mut bytes = sealed.bytes;
            let records = RecordBatchDecoder::decode(&mut bytes).unwrap().records;
            let text = |part: &Option<Bytes>| part.as_deref().map(<[u8]>::to_vec);
            let found: Vec<_> = records
                .iter()
                .map(|record| (record.timestamp, text(&record.key), text(&record.value)))
                .collect();
            let expected = [
                (1000, Some(b"k".to_vec()), Some(long.clone())),
                (900, None, None),
                (100_000, Some(Vec::new()), Some(b"w".to_vec())),
            ];
            assert_eq!(found, expected, "{compression:?}");
            let first = &records[0];
            assert!(first.transactional && first.headers.len() == 2);
            assert_eq!((first.producer_id, first.producer_epoch), (7, 3));
            assert_eq!([first.sequence, records[2].sequence], [40, 42]);
        }
    }

    #[test]
    fn numbers_have_the_length_that_was_counted() {
        for value in [0, -1, 63, 64, -64, -65, 8191, 8192, i64::MAX, i64::MIN] {
            let mut out = Vec::new();
            put_number(&mut out, value);
            assert_eq!(out.len(), number_bytes(value), "{value}");
        }
    }
}
