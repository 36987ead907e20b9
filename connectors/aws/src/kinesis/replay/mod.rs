//! The replay of a backfill. No I/O.
//!
//! The keys of one shard can have different limits, because several subtasks may have read it. A shard is therefore read up to the nearest
//! limit. The slices that have reached it are set aside, and reading continues for the others.

mod limit;
mod start;
mod stop;
#[cfg(test)]
mod tests;

use weir_connectors_support::missing_input::MissingInput;
use weir_dataflow::Result;
use weir_proto::v1;

use self::limit::Limit;
pub(super) use self::stop::{Bound, Outcome, Stop};
use super::first_record::Oldest;
use super::frontier::Slice;
use super::options::Stream;
use super::state;

/// One round of the replay of a stream.
#[derive(Debug, Clone)]
pub(super) struct Replay {
    stream: String,
    start: v1::source_replay::Start,
    first_positions: Vec<Slice>,
    /// Of the job whose input is replayed.
    oldest: Oldest,
    not_before_ms: Option<i64>,
    missing_input: MissingInput,
    opened_ms: i64,
    pub(super) limit: Limit,
}

impl Replay {
    /// One for each stream.
    pub(super) fn read(
        replay: &v1::SourceReplay,
        connector: &str,
        streams: &[Stream],
        now_ms: i64,
    ) -> Result<Vec<Self>> {
        let [first, last] = [&replay.first_positions, &replay.limit].map(|positions| {
            positions
                .as_ref()
                .map_or(&[][..], |positions| &positions.items)
        });
        let decode = |items| state::decode(connector, streams, items);
        let positions = decode(first)?.into_iter().zip(decode(last)?);
        let first_records = state::first_records(connector, streams, last)?;
        let replays = streams.iter().zip(positions).zip(first_records).map(
            |((stream, (first_positions, limit)), oldest)| Self {
                stream: stream.shown_among(streams).to_owned(),
                start: replay.start(),
                first_positions,
                oldest,
                // The service refuses a time in the future.
                not_before_ms: replay.not_before_ms.map(|ms| ms.min(now_ms)),
                missing_input: MissingInput::of(replay),
                opened_ms: now_ms,
                limit: match replay.limit {
                    Some(_) => Limit::Positions(limit),
                    None => Limit::Time(now_ms + 1),
                },
            },
        );
        Ok(replays.collect())
    }

    /// Where to stop reading the shard that has these slices.
    pub(super) fn stop(&self, slices: &[Slice]) -> Stop {
        let bounds = slices.iter().filter_map(|slice| self.limit.bound(slice));
        let bound = bounds.min().unwrap_or(Bound::End);
        // A later start can lie beyond the record.
        let expects_record = self.not_before_ms.is_none()
            && slices.iter().any(|slice| {
                self.limit.bound(slice).as_ref() == Some(&bound) && self.limit.is_at_record(slice)
            });
        Stop::new(bound, expects_record, self.missing_input, self.opened_ms)
    }

    fn report(&self, cause: &str) -> Result<()> {
        let stream = &self.stream;
        self.missing_input.report(format!(
            "kinesis: cannot replay all of stream '{stream}': {cause}"
        ))
    }
}
