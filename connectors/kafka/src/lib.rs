//! The connectors `kafka`, which reads and writes records, and `upsert-kafka`, which reads and writes updates by key.
//!
//! librdkafka does all consuming, producing and metadata lookups; [`client`] creates its clients from a table's [`options`]. Only
//! [`coordinator`] speaks the Kafka protocol itself, to finish the transactions of producers that no longer exist.
//!
//! The source keeps its offsets in checkpoints. The sink is at-least-once, or exactly-once with one transaction per checkpoint.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod check;
mod client;
mod consumer;
mod coordinator;
mod decode;
mod discovery;
mod encode;
mod factory;
mod failure;
mod fetch_policy;
mod fetcher;
mod ffi;
mod flink_start;
mod history;
mod horizon;
mod key_checks;
mod lag;
mod metadata;
mod offsets;
mod option_classes;
mod options;
mod outbox;
mod partitioner;
mod partitions;
mod properties;
mod raw_records;
mod record;
#[cfg(test)]
mod record_tests;
mod replay;
mod reset;
mod restored;
mod schema_lookup;
mod security;
mod sink;
mod skipped_records;
mod source;
mod split;
mod task;
mod tombstones;
mod topics;

use std::sync::Arc;

use arrow::datatypes::Schema;
use weir_connectors_api::{
    Accepts, OptionReader, SecretOption, SinkDescription, SourceDescription,
};
use weir_connectors_formats::Layout;
use weir_dataflow::{Error, Result};

use decode::RecordDecoder;
use encode::RecordEncoder;
pub use factory::FACTORIES;
use options::{Guarantee, SinkOptions, SourceOptions, Stop};
use record::RecordFormat;

pub(crate) const SECRETS: &[SecretOption] = &[
    SecretOption::Value("properties.sasl.jaas.config"),
    SecretOption::Value("properties.sasl.oauthbearer.client.credentials.client.secret"),
    SecretOption::Value("properties.sasl.password"),
    SecretOption::Public("properties.sasl.oauthbearer.token.endpoint.url"),
    SecretOption::Url("properties.sasl.oauthbearer.token.endpoint.url", |_, _| {
        true
    }),
    SecretOption::Value("properties.ssl.key.password"),
    SecretOption::Value("properties.ssl.key.pem"),
    SecretOption::Value("properties.ssl.keystore.key"),
    SecretOption::Value("properties.ssl.keystore.password"),
    SecretOption::Value("properties.ssl.truststore.password"),
];

pub(crate) fn describe_source(
    reader: OptionReader<'_>,
    schema: &Schema,
    primary_key: &[u32],
) -> Result<SourceDescription> {
    let connector = reader.connector().to_owned();
    let options = SourceOptions::read(&reader)?;
    let format = RecordFormat::read(&reader, schema, primary_key)?;
    metadata::check(schema, &format.value, false)?;
    let layout = Layout::new(&Arc::new(schema.clone()));
    let stored = layout.physical();
    RecordDecoder::new(&format, stored, stored)?;
    reader.finish()?;
    options.check_group(&connector)?;
    Ok(SourceDescription {
        bounded: !matches!(options.stop, Stop::Never),
        emits_updates: format.value.emits_updates(),
        emits_upserts: format.is_upsert,
        metadata: metadata::columns(&format.value),
    })
}

pub(crate) fn describe_sink(
    reader: OptionReader<'_>,
    schema: &Schema,
    primary_key: &[u32],
) -> Result<SinkDescription> {
    let options = SinkOptions::read(&reader)?;
    let format = RecordFormat::read(&reader, schema, primary_key)?;
    metadata::check(schema, &format.value, true)?;
    RecordEncoder::new(&format, &options.topics, &Arc::new(schema.clone()))?;
    reader.finish()?;
    Ok(SinkDescription {
        accepts: if format.is_upsert {
            Accepts::Upsert
        } else {
            format.value.accepts()
        },
        transactional: options.guarantee == Guarantee::ExactlyOnce,
        gathered_by: None,
        moves_keys: options.topics.single().is_none(),
    })
}

fn external(message: impl Into<String>) -> Error {
    Error::external("kafka", message)
}
