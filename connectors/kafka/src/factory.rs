//! The factories of 'kafka' and 'upsert-kafka'.

use std::time::Duration;

use arrow::datatypes::Schema;
use bytes::Bytes;
use weir_connectors_api::history::HistoryFactory;
use weir_connectors_api::location::{list, topic_name};
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    ConnectionCheck, ConnectorFactory, Factories, LocalPath, Location, OptionClass, OptionReader,
    Options, SecretOption, SinkContext, SinkDescription, SinkFactory, SourceContext,
    SourceDescription, SourceFactory,
};
use weir_connectors_support::aws;
use weir_dataflow::{Result, SinkWriter, SourceReader};
use weir_proto::v1;

use crate::option_classes::OPTION_CLASSES;
use crate::skipped_records::parse_split;
use crate::source::KafkaSource;
use crate::split::Split;
use crate::{
    SECRETS, describe_sink, describe_source, fetch_policy, properties, record, security, sink,
};

const PATTERN_PREFIX: &str = "topic pattern ";

/// The connectors of this crate.
pub const FACTORIES: Factories = &[
    &Kafka { name: "kafka" },
    &Kafka {
        name: record::UPSERT,
    },
];

struct Kafka {
    name: &'static str,
}

impl ConnectorFactory for Kafka {
    fn name(&self) -> &'static str {
        self.name
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        OPTION_CLASSES.to_vec()
    }

    fn change_time_key(&self, options: &Options) -> Option<&'static str> {
        weir_connectors_formats::change_time_key(options)
    }

    fn location(&self, options: &Options) -> Location {
        let topics = list(options, "topic").map(topic_name);
        let pattern = options
            .get("topic-pattern")
            .map(|pattern| format!("{PATTERN_PREFIX}'{}'", pattern.trim()));
        Location::new(topics.chain(pattern), options)
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(crate::check::connection)
    }

    fn secrets(&self) -> Vec<SecretOption> {
        [aws::SECRETS, SECRETS].concat()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        if key != "properties.sasl.jaas.config" {
            return Vec::new();
        }
        Vec::from_iter(security::key_tab(value).map(LocalPath::File))
    }

    fn check_spelling(&self, options: &Options) -> Result<()> {
        properties::check_spelling(options.keys().map(String::as_str))?;
        security::refuse_unused(&OptionReader::new(self.name, options))
    }
}

impl SourceFactory for Kafka {
    fn history(&self) -> Option<&dyn HistoryFactory> {
        Some(&crate::history::STREAM)
    }

    fn reports_quiet_splits(&self) -> bool {
        true
    }

    fn missing_start(&self, options: &Options) -> Option<&'static str> {
        (self.name != record::UPSERT && !options.contains_key("scan.startup.mode"))
            .then_some("'scan.startup.mode' = 'earliest-offset'")
    }

    fn has_passed(&self, positions: &[Bytes], record: &v1::RecordPosition) -> Option<bool> {
        let (topic, partition) = parse_split(&record.split)?;
        let offset: i64 = record.offset.parse().ok()?;
        let mut splits = positions.iter().filter_map(|item| Split::decode(item).ok());
        Some(splits.any(|split| {
            (split.topic.as_str(), split.partition) == (topic, partition)
                && split.next_offset > offset
        }))
    }

    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SourceDescription> {
        describe_source(options, schema, primary_key)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        context: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(KafkaSource::open(options, spec, context)?))
    }

    /// The group stays, because its offsets may be where the source starts.
    fn disable_side_effects(&self, options: &mut Options) {
        for key in [
            "properties.commit.offsets.on.checkpoint",
            "properties.enable.auto.commit",
        ] {
            options.insert(key.to_owned(), "false".to_owned());
        }
        options.remove("properties.allow.auto.create.topics");
    }

    fn select_written_rows(&self, options: &mut Options) {
        options.retain(|key, _| {
            !key.starts_with("scan.startup.") && !key.starts_with("scan.bounded.")
        });
        for (key, value) in [
            ("scan.startup.mode", "earliest-offset"),
            ("properties.isolation.level", "read_committed"),
        ] {
            options.insert(key.to_owned(), value.to_owned());
        }
    }

    fn wait(&self, options: &OptionReader<'_>, budget: Duration) -> Result<Duration> {
        fetch_policy::wait(options, budget)
    }

    fn check_skipped_record(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Source,
        position: &v1::RecordPosition,
    ) -> Result<()> {
        crate::skipped_records::check(&options, spec, position)
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }

    fn positions_of(&self, name: &str, positions: &[Bytes]) -> Option<Vec<Bytes>> {
        if name.starts_with(PATTERN_PREFIX) {
            return Some(positions.to_vec());
        }
        crate::restored::items_of(positions, |topic| topic_name(topic) == name)
    }

    fn flink_starts(&self, positions: &[Bytes]) -> Result<Vec<v1::SourceStart>> {
        crate::flink_start::starts(positions)
    }
}

impl SinkFactory for Kafka {
    fn partitions_changelogs(&self) -> bool {
        true
    }

    fn describe(
        &self,
        options: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        describe_sink(options, schema, primary_key)
    }

    fn open(
        &self,
        options: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(sink::open(options, spec, context)?))
    }
}
