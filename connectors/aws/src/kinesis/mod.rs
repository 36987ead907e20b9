//! Amazon Kinesis Data Streams: streams as tables.
//!
//! Guarantees: the source keeps the positions of all keys in the snapshot, over splits and merges of shards; the sink is at-least-once.

mod aggregated;
mod aggregation;
mod client;
mod consumer;
mod expiry;
mod fetch_size;
mod fetcher;
mod first_record;
pub(crate) mod flink_start;
mod frontier;
mod gzip;
mod hash_range;
mod history;
mod lag;
pub(crate) mod legacy;
mod links;
mod options;
mod records;
mod replay;
mod retention;
mod shard;
mod shard_end;
mod sink;
mod source;
mod state;

use std::sync::Arc;

use arrow::datatypes::Schema;
use bytes::Bytes;
use weir_connectors_api::history::HistoryFactory;
use weir_connectors_api::location::list;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::skipped_records::{check_offset, invalid_split, is_number};
use weir_connectors_api::{
    CheckContext, Connection, ConnectionCheck, ConnectorFactory, Location, OptionClass,
    OptionReader, Options, Partitioning, SecretOption, SinkContext, SinkDescription, SinkFactory,
    SourceContext, SourceDescription, SourceFactory,
};
use weir_connectors_formats::{Format, Layout};
use weir_connectors_support::aws;
use weir_connectors_support::gaps::Gap;
use weir_connectors_support::history::{Idle, link};
use weir_dataflow::types::LogicalType;
use weir_dataflow::{Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::option_classes;
use options::SourceOptions;

/// Metadata columns of a record.
fn metadata() -> Vec<(String, LogicalType)> {
    let text = || LogicalType::VarChar(u32::MAX);
    vec![
        ("timestamp".to_owned(), LogicalType::TimestampLtz(3)),
        ("shard-id".to_owned(), text()),
        ("sequence-number".to_owned(), text()),
        ("partition-key".to_owned(), text()),
        (link::KEY.to_owned(), text()),
    ]
}

pub(crate) struct Factory {
    pub name: &'static str,
}

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        self.name
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        option_classes::with_shared(option_classes::KINESIS)
    }

    fn change_time_key(&self, options: &Options) -> Option<&'static str> {
        weir_connectors_formats::change_time_key(options)
    }

    fn location(&self, options: &Options) -> Location {
        let region = options.get("aws.region").map(|region| region.trim());
        let streams = list(options, "stream.arn").chain(list(options, "stream"));
        Location::new(streams.map(|stream| stream_name(stream, region)), options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn partitioning(&self) -> Partitioning {
        Partitioning::InRecords
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(check_connection)
    }

    fn secrets(&self) -> Vec<SecretOption> {
        aws::SECRETS.to_vec()
    }
}

/// The same for a stream's ARN, and for its name and region.
fn stream_name(written: &str, region: Option<&str>) -> String {
    let parts: Vec<&str> = written.splitn(6, ':').collect();
    let (name, region) = match parts[..] {
        ["arn", _, _, region, _, resource] => {
            (resource.trim_start_matches("stream/"), Some(region))
        }
        _ => (written, region),
    };
    match region {
        Some(region) => format!("stream '{name}' in {region}"),
        None => format!("stream '{name}'"),
    }
}

impl SourceFactory for Factory {
    fn describe(
        &self,
        reader: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SourceDescription> {
        SourceOptions::read(&reader)?;
        sink::declare(&reader)?;
        let format = Format::required(&reader, "")?;
        let layout = Layout::with_partitions(&Arc::new(schema.clone()));
        format.decoder(layout.physical(), layout.physical())?;
        reader.finish()?;
        Ok(SourceDescription {
            bounded: false,
            emits_updates: format.emits_updates(),
            emits_upserts: false,
            metadata: metadata(),
        })
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        spec: &v1::Source,
        mut context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        // Two subtasks can share a shard, and neither would know the record before its own.
        if link::is_read(&context.schema) {
            if context.info.subtask > 0 {
                return Ok(Box::new(Idle {
                    is_bounded: false,
                    is_replay: context.replay.is_some(),
                }));
            }
            context.info.parallelism = 1;
        }
        let source = source::KinesisSource::open(reader, spec, &context)?;
        Ok(Box::new(source))
    }

    fn history(&self) -> Option<&dyn HistoryFactory> {
        Some(&history::STREAM)
    }

    /// A subscription to a consumer would also end that of the job which uses it.
    fn disable_side_effects(&self, options: &mut Options) {
        options.remove("scan.stream.recordpublisher");
        options.insert("source.reader.type".to_owned(), "POLLING".to_owned());
    }

    fn reports_quiet_splits(&self) -> bool {
        true
    }

    fn missing_start(&self, options: &Options) -> Option<&'static str> {
        let keys = ["source.init.position", "scan.stream.initpos"];
        (!keys.iter().any(|key| options.contains_key(*key)))
            .then_some("'source.init.position' = 'TRIM_HORIZON'")
    }

    fn idle_timeout_ms(&self, options: &OptionReader<'_>) -> Result<Option<u64>> {
        legacy::idle_timeout_ms(options)
    }

    fn alignment(&self, options: &OptionReader<'_>) -> Result<Option<v1::WatermarkAlignment>> {
        legacy::alignment(options)
    }

    fn check_skipped_record(
        &self,
        reader: OptionReader<'_>,
        _: &v1::Source,
        position: &v1::RecordPosition,
    ) -> Result<()> {
        let split = &position.split;
        if !split.strip_prefix("shardId-").is_some_and(is_number) {
            let expected = "a shard ID, such as 'shardId-000000000000'";
            return Err(invalid_split(split, expected));
        }
        if Gap::of(position).is_some() {
            return Ok(());
        }
        Format::required(&reader, "")?.check_skippable()?;
        let expected =
            "the record's sequence number, and after a colon its index in an aggregated record";
        match position.offset.split_once(':') {
            Some((number, index)) => {
                check_offset::<String>(number, expected).and(check_offset::<usize>(index, expected))
            }
            None => check_offset::<String>(&position.offset, expected),
        }
    }

    fn has_passed(&self, positions: &[Bytes], record: &v1::RecordPosition) -> Option<bool> {
        let number = record.offset.split(':').next().filter(|it| is_number(it))?;
        let slices = state::slices(positions).ok()?;
        let after = frontier::Position::After(number.to_owned());
        let own = slices.iter().filter(|slice| slice.shard.id == record.split);
        // The keys of a shard that has ended are in later ones.
        let is_later = |slice: &frontier::Slice| frontier::is_older(&record.split, &slice.shard.id);
        let passed = own.map(|slice| slice.position >= after).max();
        Some(passed.unwrap_or_else(|| slices.iter().any(is_later)))
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }

    fn positions_of(&self, name: &str, positions: &[Bytes]) -> Option<Vec<Bytes>> {
        // See `stream_name`. The name of a stream has no quotes.
        state::items_of(name.split('\'').nth(1)?, positions)
    }

    fn flink_starts(&self, positions: &[Bytes]) -> Result<Vec<v1::SourceStart>> {
        flink_start::starts(positions)
    }
}

impl SinkFactory for Factory {
    fn partitions_changelogs(&self) -> bool {
        true
    }

    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        _: &[u32],
    ) -> Result<SinkDescription> {
        sink::describe(options, schema)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        sink::open(options, spec, &context)
    }
}

pub(crate) fn check_connection(
    reader: OptionReader<'_>,
    context: &CheckContext,
) -> Result<Connection> {
    if context.table.is_sink {
        return sink::check_connection(reader, context);
    }
    let options = SourceOptions::read(&reader)?;
    context.wait(async {
        let kinesis = client::Kinesis::new(&options.aws).await?;
        for stream in &options.streams {
            kinesis.shards(stream, None).await?;
        }
        Ok(())
    })
}
