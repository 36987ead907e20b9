//! 'sink.partitioner': which partition a record goes to.

use weir_connectors_api::OptionReader;
use weir_dataflow::Result;

use super::ffi::produce::partition_of_key;

/// The ways that Flink names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partitioning {
    /// By key as the Java client does it, and one batch at a time without one.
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

/// How much the Java client writes to one partition before it moves on: its default 'batch.size'.
const JAVA_STICKY_BYTES: usize = 16_384;

/// Chooses the partitions of one topic's records.
#[derive(Debug, Clone)]
pub struct Partitioner {
    way: Partitioning,
    ignores_keys: bool,
    subtask: usize,
    /// The partition of the next record that is not placed by its key.
    current: usize,
    /// How many bytes go to `current` before the next partition follows, and how many went there.
    sticky_bytes: usize,
    used_bytes: usize,
}

impl Partitioner {
    pub fn new(way: Partitioning, ignores_keys: bool, subtask: u32, batch_bytes: usize) -> Self {
        Self {
            way,
            ignores_keys,
            subtask: subtask as usize,
            // Subtasks do not all begin at the same partition.
            current: subtask as usize,
            // Keys are ignored to spread the load, so it is spread as finely as in Flink.
            sticky_bytes: match ignores_keys {
                true => batch_bytes.min(JAVA_STICKY_BYTES),
                false => batch_bytes,
            },
            used_bytes: 0,
        }
    }

    /// The partition of a record of `bytes`, below `partitions`.
    pub fn choose(&mut self, key: Option<&[u8]>, bytes: usize, partitions: usize) -> usize {
        let number = match (self.way, key) {
            (Partitioning::Fixed, _) => self.subtask,
            (Partitioning::RoundRobin, _) => {
                self.current = self.current.wrapping_add(1);
                self.current.wrapping_sub(1)
            }
            (Partitioning::Default, Some(key)) if !self.ignores_keys => {
                partition_of_key(key, partitions)
            }
            (Partitioning::Default, _) => {
                if self.used_bytes + bytes > self.sticky_bytes {
                    self.turn();
                }
                self.used_bytes += bytes;
                self.current
            }
        };
        number % partitions.max(1)
    }

    /// Moves on to the next partition for records without a key, unless the current one is unused.
    pub fn turn(&mut self) {
        if std::mem::take(&mut self.used_bytes) > 0 {
            self.current = self.current.wrapping_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_fixed_or_taken_in_turn() {
        let places = |way, subtask| {
            let mut own = Partitioner::new(way, false, subtask, 30);
            [(); 4].map(|()| own.choose(None, 10, 3))
        };
        assert_eq!(places(Partitioning::Fixed, 4), [1; 4]);
        assert_eq!(places(Partitioning::RoundRobin, 1), [1, 2, 0, 1]);
        assert_eq!(places(Partitioning::Default, 5), [2, 2, 2, 0]);
    }

    #[test]
    fn ignored_keys_are_spread_over_all_partitions() {
        let places = |ignores_keys| {
            let mut own = Partitioner::new(Partitioning::Default, ignores_keys, 0, 1_000_000);
            [(); 5].map(|()| own.choose(Some(b"abc"), 10_000, 4))
        };
        assert_eq!(places(false), [3; 5]);
        assert_eq!(places(true), [0, 1, 2, 3, 0]);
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
            let partition = partition_of_key(key.as_bytes(), i32::MAX as usize);
            assert_eq!(partition as i32, expected & i32::MAX, "{key}");
        }
    }
}
