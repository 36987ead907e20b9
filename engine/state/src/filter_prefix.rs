//! The part of a key that RocksDB's Bloom filters hold in addition to the whole key, so that a scan skips files without that part.
//!
//! Tables with several entries per key start their keys with a length (LEB128) and that many bytes. The prefix ends after these. For
//! other keys this rule selects an arbitrary prefix or none, which is harmless.

use rocksdb::{ReadOptions, SliceTransform};

use crate::key::PREFIX_BYTES;

/// Stored in every file. RocksDB ignores the filters of files with another name, so a change to [`of`] needs a new one.
const NAME: &str = "weir.LengthPrefixed.1";

pub(crate) fn extractor() -> SliceTransform {
    SliceTransform::create(
        NAME,
        |key| of(key).unwrap_or(key),
        Some(|key| of(key).is_some()),
    )
}

/// The prefix of a RocksDB key. All keys that start with it have the same one.
pub(crate) fn of(key: &[u8]) -> Option<&[u8]> {
    let length = match *key.get(PREFIX_BYTES..)? {
        [low @ ..0x80, ..] => 1 + usize::from(low),
        [low, high @ ..0x80, ..] => 2 + usize::from(low & 0x7f) + (usize::from(high) << 7),
        _ => return None,
    };
    key.get(..PREFIX_BYTES + length)
}

/// For an iterator that passes over keys with different prefixes. With the default options, it would miss entries.
pub(crate) fn across_prefixes() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options
}

/// For an iterator that reads only keys with the prefix of its seek target.
pub(crate) fn within_prefix() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_prefix_same_as_start(true);
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_ends_after_the_counted_bytes() {
        let key = |length: &[u8], bytes: usize| [&[0, 1, 2], length, &vec![0xff; bytes]].concat();
        for (length, bytes) in [(&[0][..], 0), (&[127], 127), (&[0x81, 2], 257)] {
            let prefix = key(length, bytes);
            assert_eq!(of(&prefix), Some(&prefix[..]));
            assert_eq!(of(&key(length, bytes + 9)), Some(&prefix[..]));
            assert_eq!(of(&prefix[..prefix.len() - 1]), None);
        }
        assert_eq!(of(&key(&[0x80, 0x80, 1], 20_000)), None);
    }
}
