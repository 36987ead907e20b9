//! Decides where reading continues when the position of a split no longer exists.

use rdkafka::Offset;
use weir_dataflow::{Error, Result};

use super::consumer::Position;
use super::options::{RESET, Reset, Start};
use super::split::Split;

/// The rule of one table.
#[derive(Debug, Clone, Copy)]
pub struct ResetPolicy(Reset);

impl ResetPolicy {
    /// As in Flink, `auto.offset.reset` governs `group-offsets`, and the other startup modes continue. In those, Weir always reads the records
    /// that remain, and an explicit `none` fails the job.
    pub fn new(start: &Start, reset: Option<Reset>) -> Self {
        Self(match (start, reset) {
            (Start::Group, _) | (_, Some(Reset::None)) => reset.unwrap_or(Reset::None),
            _ => Reset::Earliest,
        })
    }

    /// Where to continue after a broker has rejected the position.
    pub fn out_of_range(self, split: &Split) -> Result<Offset> {
        match self.0 {
            Reset::Earliest => Ok(Offset::Beginning),
            Reset::Latest => Ok(Offset::End),
            Reset::None => Err(Error::Data(format!(
                "kafka: offset {} is out of range for partition {} of topic '{}': records were \
                 deleted before they were read. Set '{RESET}' = 'earliest' to continue without them",
                split.next_offset, split.partition, split.topic
            ))),
        }
    }

    /// Checks that a recreated topic may be read from its beginning.
    pub fn recreated(self, split: &Split) -> Result<()> {
        let remedy = match self.0 {
            _ if split.stop_offset != i64::MAX => {
                "The records of this bounded read no longer exist".to_owned()
            }
            Reset::None => {
                format!("Set '{RESET}' = 'earliest' to read the new topic from its beginning")
            }
            _ => return Ok(()),
        };
        Err(Error::Data(format!(
            "kafka: topic '{}' was deleted and created again, so offset \
             {} of partition {} is no longer valid. {remedy}",
            split.topic, split.next_offset, split.partition
        )))
    }
}

/// The position at which the leader's log diverges from the one that was read (KIP-320). librdkafka has it only in the text of its offset reset
/// error. `None` if that error has another cause, and a negative offset if the leader does not know the epoch.
///
/// Letting librdkafka reset by itself would lose records: it discards what it has prefetched and continues at the divergence, even if the reader
/// has not come that far.
pub fn divergence(error: &str) -> Option<Position> {
    let (_, rest) = error.split_once("broker end offset is ")?;
    let (offset, rest) = rest.split_once(" (offset leader epoch ")?;
    let (epoch, _) = rest.split_once(')')?;
    Some((
        offset.parse().ok()?,
        epoch.parse().ok().filter(|epoch| *epoch >= 0),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_startup_mode_and_the_property_decide_where_reading_continues() {
        let bounded = Split::default();
        let split = Split {
            stop_offset: i64::MAX,
            ..Split::default()
        };
        for (start, reset, expected) in [
            (Start::Earliest, None, Some(Offset::Beginning)),
            (Start::Latest, Some(Reset::Latest), Some(Offset::Beginning)),
            (Start::Earliest, Some(Reset::None), None),
            (Start::Group, None, None),
            (Start::Group, Some(Reset::Earliest), Some(Offset::Beginning)),
            (Start::Group, Some(Reset::Latest), Some(Offset::End)),
        ] {
            let policy = ResetPolicy::new(&start, reset);
            assert_eq!(
                policy.out_of_range(&split).ok(),
                expected,
                "{start:?} {reset:?}"
            );
            assert_eq!(policy.recreated(&split).is_ok(), expected.is_some());
            assert!(policy.recreated(&bounded).is_err());
        }
    }

    #[test]
    fn a_truncation_is_told_from_a_missing_offset() {
        let parse = |end| {
            divergence(&format!(
                "at offset 20 (leader epoch 0): broker end offset is {end}. Reset"
            ))
        };
        assert_eq!(parse("10 (offset leader epoch 0)"), Some((10, Some(0))));
        assert_eq!(parse("-1 (offset leader epoch -1)"), Some((-1, None)));
        assert_eq!(divergence("Broker: Offset out of range (broker 1)"), None);
    }
}
