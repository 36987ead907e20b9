//! Logs in and looks up a table's topics. It joins no group and fences no producer.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use weir_connectors_api::{CheckContext, OptionReader};
use weir_dataflow::Result;

use crate::client::{ClientEvents, metadata_config};
use crate::external;
use crate::options::{SinkOptions, SourceOptions};
use crate::topics::Topics;

const MAX_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A poll serves one event, and does not tell whether there are more.
const POLLS: usize = 100;

pub fn connection(reader: OptionReader<'_>, context: &CheckContext) -> Result<()> {
    let (topics, mut settings) = if context.table.is_sink {
        SinkOptions::read(&reader).map(|options| (options.topics, options.client))?
    } else {
        SourceOptions::read(&reader).map(|options| (options.topics, options.client))?
    };
    settings.answer_timeout = settings.answer_timeout.min(MAX_ANSWER_TIMEOUT);
    let events = ClientEvents::new(&settings);
    let consumer: BaseConsumer<ClientEvents> =
        events.create(&metadata_config(&settings), events.clone())?;
    let poll = || {
        for _ in 0..POLLS {
            // `events` has recorded the failures.
            let _ = consumer.poll(Duration::ZERO);
        }
    };
    let brokers = settings.brokers.join(",");
    let Topics::Named(names) = &topics else {
        let all = events.metadata(consumer.client(), None, poll)?;
        if all
            .topics()
            .iter()
            .any(|topic| topics.contains(topic.name()))
        {
            return Ok(());
        }
        return Err(external(format!(
            "no topic at '{brokers}' matches 'topic-pattern'; check the pattern and the ACLs"
        )));
    };
    for name in names {
        let metadata = events.metadata(consumer.client(), Some(name.as_str()), poll)?;
        let error = metadata.topics().first().and_then(|topic| topic.error());
        match error.map(RDKafkaErrorCode::from) {
            None | Some(RDKafkaErrorCode::LeaderNotAvailable) => {}
            Some(RDKafkaErrorCode::UnknownTopicOrPartition) => {
                return Err(external(format!(
                    "topic '{name}' does not exist at '{brokers}'; create it or correct 'topic'"
                )));
            }
            Some(code) => {
                let action = format!("failed to look up topic '{name}'");
                return Err(events.describe(&action, &KafkaError::MetadataFetch(code)));
            }
        }
    }
    Ok(())
}
