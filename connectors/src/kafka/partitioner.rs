//! 'sink.partitioner': which partition a record goes to.

use weir_dataflow::Result;

use crate::options::OptionReader;

/// The ways that Flink names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partitioning {
    /// By key as the Java client does it, and at random without one.
    Default,
    /// Each subtask writes to one partition.
    Fixed,
    /// To each in turn.
    RoundRobin,
}

impl Partitioning {
    /// Reads 'sink.partitioner'.
    pub fn read(reader: &OptionReader<'_>) -> Result<Self> {
        const KEY: &str = "sink.partitioner";
        let value = reader.text(KEY).unwrap_or("default");
        match value {
            "default" => Ok(Self::Default),
            "fixed" => Ok(Self::Fixed),
            "round-robin" if reader.text("key.fields").is_some() => Err(reader.invalid(
                KEY,
                value,
                "'default' or 'fixed', because records with a key ('key.fields') cannot be \
                 partitioned round-robin",
            )),
            "round-robin" => Ok(Self::RoundRobin),
            _ => Err(reader.invalid(
                KEY,
                value,
                "'default', 'fixed' or 'round-robin'; custom partitioner classes are not supported",
            )),
        }
    }
}

/// Chooses the partitions of one topic's records.
#[derive(Debug)]
pub struct Partitioner {
    way: Partitioning,
    subtask: usize,
    /// Of records without a key that are not dealt out in turn: several of them make up a batch.
    current: usize,
}

impl Partitioner {
    pub fn new(way: Partitioning, subtask: u32) -> Self {
        Self {
            way,
            subtask: subtask as usize,
            // Subtasks do not all begin at the same partition.
            current: subtask as usize,
        }
    }

    /// Below `partitions`, which is not 0.
    pub fn choose(&mut self, key: Option<&[u8]>, partitions: usize) -> usize {
        let number = match (self.way, key) {
            (Partitioning::Fixed, _) => self.subtask,
            (Partitioning::RoundRobin, _) => {
                self.current = self.current.wrapping_add(1);
                self.current.wrapping_sub(1)
            }
            (Partitioning::Default, Some(key)) => (murmur2(key) & 0x7fff_ffff) as usize,
            (Partitioning::Default, None) => self.current,
        };
        number % partitions.max(1)
    }

    /// A batch is full: records without a key go elsewhere from now on.
    pub fn turn(&mut self) {
        if self.way == Partitioning::Default {
            self.current = rand::random::<u32>() as usize;
        }
    }
}

/// MurmurHash 2.0 by Austin Appleby with the seed of Kafka's Java client: a key lies in the same partition, whoever wrote it.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const FACTOR: u32 = 0x5bd1_e995;
    let mut hash = SEED ^ key.len() as u32;
    let (words, rest) = key.as_chunks::<4>();
    for word in words {
        let mut word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        word ^= word >> 24;
        hash = hash.wrapping_mul(FACTOR) ^ word.wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let bytes = rest.iter().rev();
        hash ^= bytes.fold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = hash.wrapping_mul(FACTOR);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(FACTOR);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_fixed_or_taken_in_turn() {
        let places = |way, subtask| {
            let mut own = Partitioner::new(way, subtask);
            [(); 4].map(|()| own.choose(None, 3))
        };
        assert_eq!(places(Partitioning::Fixed, 4), [1; 4]);
        assert_eq!(places(Partitioning::RoundRobin, 1), [1, 2, 0, 1]);
        assert_eq!(places(Partitioning::Default, 5), [2; 4]);
    }

    /// The values of Kafka's own tests.
    #[test]
    fn keys_have_the_hash_of_the_java_client() {
        for (key, expected) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            (
                "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), expected, "{key}");
        }
    }
}
