//! The sink for OpenSearch and Elasticsearch, with the options of Flink's connectors: a row is a document, written at least once.

mod action;
mod bulk;
mod catalog;
mod clashes;
mod cluster;
mod dates;
mod index;
mod json;
mod mapping;
mod merge;
mod numbers;
mod options;
mod pairs;
mod patrol;
mod progress;
mod simulate;
mod strays;
mod table;
mod target;
mod templates;
#[cfg(test)]
mod tests;
mod upsert;
mod values;
mod writer;

use arrow::datatypes::{Schema, SchemaRef};
use weir_common::settings::TIME_ZONE;
use weir_connectors_api::{
    Accepts, ConnectionCheck, ConnectorFactory, LocalPath, Location, OptionClass, OptionReader,
    SecretOption, SinkContext, SinkDescription, SinkFactory, location,
};
use weir_connectors_batching::AsyncSink;
use weir_connectors_support::aws;
use weir_dataflow::{Result, SinkWriter, WholeUpdates};
use weir_expr::Zone;
use weir_proto::v1;

use crate::client::{PUBLIC_HEADERS, certificate_paths};
use crate::option_classes;
use action::Actions;
use cluster::Cluster;
use dates::Timestamps;
use options::Options;
use table::Table;
use writer::Writer;

const SECRETS: &[SecretOption] = &[
    SecretOption::Value("password"),
    SecretOption::Group {
        name: "header.",
        except: PUBLIC_HEADERS,
    },
];

pub(crate) struct Factory(pub &'static str);

impl ConnectorFactory for Factory {
    fn name(&self) -> &'static str {
        self.0
    }

    fn supports_variant(&self) -> bool {
        true
    }

    fn supports_uuid(&self) -> bool {
        true
    }

    fn option_classes(&self) -> Vec<OptionClass> {
        [
            option_classes::SEARCH,
            aws::OPTION_CLASSES,
            weir_connectors_batching::OPTION_CLASSES,
        ]
        .concat()
    }

    fn location(&self, options: &weir_connectors_api::Options) -> Location {
        let hosts = Vec::from_iter(location::list(options, "hosts")).join(",");
        let mut location = Location::of_target("index", options);
        location.addresses.insert("hosts", hosts);
        location
    }

    fn sink(&self) -> Option<&dyn SinkFactory> {
        Some(self)
    }

    fn connection_check(&self) -> Option<ConnectionCheck> {
        Some(|reader, context| {
            let options = Options::read(reader)?;
            context.wait(async { Cluster::connect(options).await?.check().await })
        })
    }

    fn secrets(&self) -> Vec<SecretOption> {
        [aws::SECRETS, SECRETS].concat()
    }

    fn local_paths(&self, key: &str, value: &str) -> Vec<LocalPath> {
        certificate_paths(key, value)
    }
}

impl SinkFactory for Factory {
    fn describe(
        &self,
        reader: OptionReader<'_>,
        schema: &Schema,
        primary_key: &[u32],
    ) -> Result<SinkDescription> {
        let schema = SchemaRef::new(schema.clone());
        Actions::new(&Options::read(reader)?, &schema, primary_key)?;
        Ok(SinkDescription::new(Accepts::by_key(primary_key)))
    }

    fn open(
        &self,
        reader: OptionReader<'_>,
        spec: &v1::Sink,
        context: SinkContext,
    ) -> Result<Box<dyn SinkWriter>> {
        let options = Options::read(reader)?;
        let mut actions = Actions::new(&options, &context.schema, &spec.primary_key)?;
        let zone = context.job_options.get(TIME_ZONE.key);
        let zone = zone.and_then(|name| Zone::parse(name)).unwrap_or(Zone::Utc);
        actions.index.use_clock(context.clock.clone(), zone);
        let timestamps = Timestamps {
            standard: options.json.timestamps,
            zone,
        };
        let table = Table::new(&context.schema, &spec.primary_key, timestamps)?;
        let requests = options.requests.clone();
        let connect = Writer::connect(options, table);
        let sink = AsyncSink::open(self.0, &spec.table, &context, requests, actions, connect)?;
        Ok(Box::new(
            sink.with_whole_updates(Some(WholeUpdates::NewRow)),
        ))
    }
}
