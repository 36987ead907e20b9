//! The connector of the model's tables. The simulated jobs read and write them.

use arrow::datatypes::Schema;
use bytes::Bytes;
use weir_common::impact::Impact;
use weir_connectors_api::location::list;
use weir_connectors_api::replay::Replayable;
use weir_connectors_api::{
    Accepts, ConnectorFactory, ConnectorRegistry, Formats, Location, OptionClass, OptionReader,
    Options, SinkContext, SinkDescription, SinkFactory, SourceContext, SourceDescription,
    SourceFactory,
};
use weir_dataflow::{Error, Result, SinkWriter, SourceReader};
use weir_proto::v1;

use super::job::{decode, skipped_row};

pub const CONNECTORS: ConnectorRegistry = ConnectorRegistry::new(&[&[&Streams]], Formats::NONE);

struct Streams;

impl ConnectorFactory for Streams {
    fn name(&self) -> &'static str {
        "streams"
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        vec![
            OptionClass::both(Impact::NAME, &["names"]),
            OptionClass::operational(&["transactional"]),
        ]
    }

    fn location(&self, options: &Options) -> Location {
        Location::new(
            list(options, "names").map(|name| format!("stream '{name}'")),
            options,
        )
    }

    fn source(&self) -> Option<&dyn SourceFactory> {
        Some(self)
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }
}

impl SourceFactory for Streams {
    fn describe(&self, _: OptionReader<'_>, _: &Schema, _: &[u32]) -> Result<SourceDescription> {
        Ok(SourceDescription {
            bounded: false,
            emits_updates: false,
            emits_upserts: false,
            metadata: Vec::new(),
        })
    }

    fn open(
        &self,
        _: OptionReader<'_>,
        _: &v1::Source,
        _: SourceContext,
    ) -> Result<Box<dyn SourceReader>> {
        Err(Error::Config("a stream is only simulated".to_owned()))
    }

    fn replayable(&self, _: &v1::Source) -> Replayable {
        Replayable::Exactly
    }

    fn check_skipped_record(
        &self,
        _: OptionReader<'_>,
        _: &v1::Source,
        _: &v1::RecordPosition,
    ) -> Result<()> {
        Ok(())
    }

    fn has_passed(&self, positions: &[Bytes], record: &v1::RecordPosition) -> Option<bool> {
        let record = skipped_row(record);
        let mut positions = decode(positions).into_iter();
        Some(positions.any(|next| next.stream == record.stream && next.value > record.value))
    }

    fn positions_of(&self, name: &str, positions: &[Bytes]) -> Option<Vec<Bytes>> {
        let is_own = |item: &&Bytes| name == format!("stream '{}'", char::from(item[0]));
        Some(positions.iter().filter(is_own).cloned().collect())
    }
}

impl SinkFactory for Streams {
    fn describe(
        &self,
        options: OptionReader<'_>,
        _: &Schema,
        key: &[u32],
    ) -> Result<SinkDescription> {
        Ok(SinkDescription {
            transactional: options.text("transactional") == Some("true"),
            ..SinkDescription::new(if key.is_empty() {
                Accepts::InsertOnly
            } else {
                Accepts::Upsert
            })
        })
    }

    fn open(
        &self,
        _: OptionReader<'_>,
        _: &v1::Sink,
        _: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        Err(Error::Config("a stream is only simulated".to_owned()))
    }
}
