//! Remembers which keys have left a cache, so that a key that was never stored needs no read.

const BITS_PER_KEY: usize = 12;
const SATURATED_KEYS_PER_WORD: usize = 24;
/// A filter of this size is allowed under any budget.
const SMALL_BYTES: usize = 4 << 10;

/// A Bloom filter of key hashes that grows by adding layers. All bits of a key are in one word of a layer.
#[derive(Debug, Default)]
pub struct KeyFilter {
    layers: Vec<Vec<u64>>,
    /// Keys in the last layer.
    count: usize,
}

impl KeyFilter {
    /// Adds hashes. At `limit` bytes the filter stops growing, and false positives become more frequent instead.
    pub fn extend(&mut self, hashes: impl ExactSizeIterator<Item = u64>, limit: usize) {
        let last = self.layers.last().map_or(0, Vec::len);
        if (self.count + hashes.len()) * BITS_PER_KEY > last * 64 {
            let room = limit.max(SMALL_BYTES).saturating_sub(self.memory()) / 8;
            let words = (4 * last.max((hashes.len() * BITS_PER_KEY).div_ceil(64))).min(room);
            if words > last {
                self.layers.push(vec![0; words]);
                self.count = 0;
            }
        }
        let Some(layer) = self.layers.last_mut() else {
            return;
        };
        for hash in hashes {
            let (word, bits) = place(hash, layer.len());
            self.count += usize::from(layer[word] & bits != bits);
            layer[word] |= bits;
        }
    }

    /// `false` if the hash was never added.
    #[inline]
    pub fn may_contain(&self, hash: u64) -> bool {
        self.layers.iter().any(|layer| {
            let (word, bits) = place(hash, layer.len());
            layer[word] & bits == bits
        })
    }

    /// Whether most lookups of other hashes are false positives.
    pub fn is_saturated(&self) -> bool {
        self.count > self.layers.last().map_or(0, Vec::len) * SATURATED_KEYS_PER_WORD
    }

    /// Whether the filter is within `limit` bytes.
    pub fn fits(&self, limit: usize) -> bool {
        self.memory() <= limit.max(SMALL_BYTES)
    }

    /// Bytes in memory.
    pub fn memory(&self) -> usize {
        self.layers.iter().map(|layer| layer.len() * 8).sum()
    }
}

/// The upper bits of a subtask's hashes are alike, because they select the key group, so the lower half selects the word.
#[inline]
fn place(hash: u64, words: usize) -> (usize, u64) {
    let word = (u64::from(hash as u32) * words as u64) >> 32;
    let mixed = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bits = [58, 52, 46, 40, 34].map(|shift| 1 << ((mixed >> shift) & 63));
    (
        word as usize,
        bits.into_iter().fold(0, |all, bit| all | bit),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_keys_are_found_and_others_rarely_while_there_is_room() {
        let hash = |key: u32| weir_common::key_group::hash_key(&key.to_le_bytes());
        for (limit, most_false) in [(0, 10_000), (1 << 20, 500)] {
            let mut filter = KeyFilter::default();
            (0..50).for_each(|at| filter.extend((at * 1000..(at + 1) * 1000).map(hash), limit));
            let found = |keys: std::ops::Range<u32>| {
                keys.filter(|key| filter.may_contain(hash(*key))).count()
            };
            assert_eq!(found(0..50_000), 50_000);
            assert!(found(50_000..60_000) <= most_false && filter.fits(limit));
        }
    }
}
