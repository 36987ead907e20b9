//! The parts of Avro's binary encoding that arrow-avro does not expose.

use serde_json::Value;

use super::types::{Id, Scalar, Type, Types};

/// Nesting of a default value, which a recursive record can make endless.
const MAX_DEFAULT_DEPTH: usize = 16;

/// Takes a zigzag-encoded integer. `None` if it is cut off or too long.
#[inline]
pub(crate) fn take_long(input: &mut &[u8]) -> Option<i64> {
    let mut value = 0_u64;
    for (index, byte) in input.iter().take(10).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            *input = &input[index + 1..];
            return Some((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    None
}

#[inline]
pub(crate) fn put_long(out: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest > 0x7f {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_long(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

/// Takes the encoding of a scalar. `None` if it is cut off.
#[inline]
pub(super) fn take_scalar<'a>(input: &mut &'a [u8], scalar: Scalar) -> Option<&'a [u8]> {
    let whole = *input;
    let length = match scalar {
        Scalar::Null => 0,
        Scalar::Boolean => 1,
        Scalar::Float => 4,
        Scalar::Double => 8,
        Scalar::Fixed(size) => size,
        Scalar::Int | Scalar::Long => take_long(input).map(|_| 0)?,
        Scalar::Bytes | Scalar::String => usize::try_from(take_long(input)?).ok()?,
    };
    *input = input.get(length..)?;
    Some(&whole[..whole.len() - input.len()])
}

/// Encodes the default value of a field. `None` if it is not of the field's type.
pub(super) fn default_value(types: &Types, id: Id, value: &Value) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    put_value(&mut out, types, id, value, 0).map(|()| out)
}

fn put_value(out: &mut Vec<u8>, types: &Types, id: Id, value: &Value, depth: usize) -> Option<()> {
    let depth = Some(depth + 1).filter(|depth| *depth <= MAX_DEFAULT_DEPTH)?;
    match &types[id] {
        Type::Scalar(scalar, _) => put_scalar(out, *scalar, value)?,
        Type::Enum { symbols, .. } => {
            put_long(out, symbols.iter().position(|it| value == it)? as i64);
        }
        Type::Array(of) => {
            for item in value.as_array()? {
                put_long(out, 1);
                put_value(out, types, *of, item, depth)?;
            }
            put_long(out, 0);
        }
        Type::Map(of) => {
            for (key, item) in value.as_object()? {
                put_long(out, 1);
                put_bytes(out, key.as_bytes());
                put_value(out, types, *of, item, depth)?;
            }
            put_long(out, 0);
        }
        Type::Union(branches) => {
            let start = out.len();
            (0..).zip(branches).find_map(|(tag, branch)| {
                out.truncate(start);
                put_long(out, tag);
                put_value(out, types, *branch, value, depth)
            })?;
        }
        Type::Record(members) => {
            for member in members {
                let given = value.as_object()?.get(&member.name);
                let value = given.or(member.default.as_ref()).unwrap_or(&Value::Null);
                put_value(out, types, member.of, value, depth)?;
            }
        }
    }
    Some(())
}

fn put_scalar(out: &mut Vec<u8>, scalar: Scalar, value: &Value) -> Option<()> {
    // In a default, each character of a string stands for one byte.
    let bytes = || -> Option<Vec<u8>> {
        let characters = value.as_str()?.chars();
        characters.map(|it| u8::try_from(it).ok()).collect()
    };
    match scalar {
        Scalar::Null => value.as_null()?,
        Scalar::Boolean => out.push(u8::from(value.as_bool()?)),
        Scalar::Int | Scalar::Long => put_long(out, value.as_i64()?),
        Scalar::Float => out.extend((value.as_f64()? as f32).to_le_bytes()),
        Scalar::Double => out.extend(value.as_f64()?.to_le_bytes()),
        Scalar::String => put_bytes(out, value.as_str()?.as_bytes()),
        Scalar::Bytes => put_bytes(out, &bytes()?),
        Scalar::Fixed(size) => out.extend(bytes().filter(|bytes| bytes.len() == size)?),
    }
    Some(())
}
