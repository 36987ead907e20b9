//! The Protobuf wire format, without a schema.

use prost::encoding::{WireType, decode_key, decode_varint, encode_varint, encoded_len_varint};

/// The nesting limit of Google's parsers.
const MAX_GROUP_DEPTH: usize = 100;
const TRUNCATED: &str = "the message is truncated";

/// Bytes that are not in the wire format.
#[derive(Debug)]
pub(super) struct Malformed {
    position: usize,
    reason: &'static str,
}

/// As the reason of a [`DecodeError`](crate::DecodeError).
impl From<Malformed> for String {
    fn from(error: Malformed) -> Self {
        format!("byte {}: {}", error.position, error.reason)
    }
}

/// A range of a record's bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Span {
    pub(super) start: usize,
    pub(super) end: usize,
}

impl Span {
    pub(super) fn all(bytes: &[u8]) -> Self {
        Self {
            start: 0,
            end: bytes.len(),
        }
    }

    pub(super) fn of(self, bytes: &[u8]) -> &[u8] {
        bytes.get(self.start..self.end).unwrap_or_default()
    }
}

/// A value on the wire: the bits of a number, or the content of a length-delimited field or group.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Raw {
    pub(super) bits: u64,
    pub(super) span: Span,
}

/// Reads one message, or the elements of a packed field.
pub(super) struct Reader<'r> {
    rest: &'r [u8],
    end: usize,
}

impl<'r> Reader<'r> {
    pub(super) fn new(record: &'r [u8], span: Span) -> Self {
        Self {
            rest: span.of(record),
            end: span.end,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The position in the record.
    fn position(&self) -> usize {
        self.end - self.rest.len()
    }

    fn error(&self, reason: &'static str) -> Malformed {
        Malformed {
            position: self.position(),
            reason,
        }
    }

    /// The number, wire type and value of the next field.
    pub(super) fn field(&mut self) -> Result<(u32, WireType, Raw), Malformed> {
        let (number, wire) = self.key()?;
        let value = match wire {
            WireType::StartGroup => self.group(number, 1)?,
            _ => self.value(wire)?,
        };
        Ok((number, wire, value))
    }

    fn key(&mut self) -> Result<(u32, WireType), Malformed> {
        decode_key(&mut self.rest).map_err(|_| self.error("invalid field tag"))
    }

    pub(super) fn value(&mut self, wire: WireType) -> Result<Raw, Malformed> {
        let bits = match wire {
            WireType::Varint => self.varint()?,
            WireType::ThirtyTwoBit => u32::from_le_bytes(self.fixed()?).into(),
            WireType::SixtyFourBit => u64::from_le_bytes(self.fixed()?),
            WireType::LengthDelimited => {
                let length = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
                let start = self.position();
                self.rest = self
                    .rest
                    .get(length..)
                    .ok_or_else(|| self.error(TRUNCATED))?;
                return Ok(content(start, self.position()));
            }
            WireType::StartGroup | WireType::EndGroup => {
                return Err(self.error("unexpected end of a group"));
            }
        };
        Ok(Raw {
            bits,
            span: Span::default(),
        })
    }

    fn varint(&mut self) -> Result<u64, Malformed> {
        decode_varint(&mut self.rest).map_err(|_| self.error("invalid or truncated varint"))
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (bytes, rest) = self
            .rest
            .split_first_chunk()
            .ok_or_else(|| self.error(TRUNCATED))?;
        self.rest = rest;
        Ok(*bytes)
    }

    fn group(&mut self, number: u32, depth: usize) -> Result<Raw, Malformed> {
        if depth > MAX_GROUP_DEPTH {
            return Err(self.error("groups are nested too deeply"));
        }
        let start = self.position();
        loop {
            let end = self.position();
            match self.key()? {
                (closed, WireType::EndGroup) if closed == number => return Ok(content(start, end)),
                (inner, WireType::StartGroup) => self.group(inner, depth + 1)?,
                (_, wire) => self.value(wire)?,
            };
        }
    }
}

fn content(start: usize, end: usize) -> Raw {
    Raw {
        bits: 0,
        span: Span { start, end },
    }
}

pub(super) fn write_number(out: &mut Vec<u8>, wire: WireType, bits: u64) {
    match wire {
        WireType::ThirtyTwoBit => out.extend_from_slice(&(bits as u32).to_le_bytes()),
        WireType::SixtyFourBit => out.extend_from_slice(&bits.to_le_bytes()),
        _ => encode_varint(bits, out),
    }
}

/// Appends what `write` appends, preceded by its length.
pub(super) fn write_delimited<E>(
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let prefix = out.len();
    out.push(0);
    write(out)?;
    let length = out.len() - prefix - 1;
    let prefix_length = encoded_len_varint(length as u64);
    if prefix_length > 1 {
        out.resize(prefix + prefix_length + length, 0);
        out.copy_within(prefix + 1..prefix + 1 + length, prefix + prefix_length);
    }
    encode_varint(length as u64, &mut &mut out[prefix..prefix + prefix_length]);
    Ok(())
}

pub(super) fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

pub(super) fn unzigzag(bits: u64) -> i64 {
    (bits >> 1) as i64 ^ -((bits & 1) as i64)
}
