//! Consumers with a throughput of their own: registered, found, removed.

use std::time::Duration;

use aws_sdk_kinesis::types::ConsumerStatus;
use tokio::time::Instant;
use weir_connectors_api::retry::Retry;
use weir_connectors_support::aws::Failure;
use weir_dataflow::{Error, Result};

use super::client::{Attempts, Kinesis};
use super::options::{ConsumerOptions, Stream};

const MISSING: &str = "ResourceNotFoundException";
/// Another subtask was faster.
const REGISTERED: &str = "ResourceInUseException";
/// Too many calls, which passes, or too many consumers, which does not: only the message tells them apart.
const LIMITED: &str = "LimitExceededException";
const TOO_MANY_CALLS: &str = "Rate exceeded";
const PATIENCE: Duration = Duration::from_secs(30);

/// The stream takes no more consumers.
fn is_full(failure: &Failure) -> bool {
    failure.code == LIMITED && !failure.message.contains(TOO_MANY_CALLS)
}

impl Kinesis {
    async fn arn(&self, stream: &Stream) -> Result<String> {
        if let Some(arn) = &stream.arn {
            return Ok(arn.clone());
        }
        let context = self.context("describe", stream);
        let call = || {
            let request = self.client.describe_stream_summary();
            request.stream_name(&stream.name).send()
        };
        let answer = self.insist(&context, call).await?;
        let summary = answer.stream_description_summary;
        Ok(summary.map_or_default(|summary| summary.stream_arn))
    }

    /// ARN of the consumer, once it may be used. Registers it if it is not there and the job manages it.
    pub(super) async fn consumer(
        &self,
        stream: &Stream,
        options: &ConsumerOptions,
    ) -> Result<String> {
        let arn = self.arn(stream).await?;
        let name = &options.name;
        let context = self.context(&format!("find consumer '{name}' of"), stream);
        let mut attempts = Attempts::new(PATIENCE);
        let mut waits = Retry::new(options.describe_delay, options.describe_delay_limit).backoff();
        let mut has_registered = false;
        while waits.failures() < options.describe_attempts {
            let request = self.client.describe_stream_consumer();
            let request = request.stream_arn(&arn).consumer_name(name);
            match request.send().await {
                Ok(answer) => {
                    attempts.succeeded();
                    let found = answer.consumer_description;
                    let found =
                        found.filter(|found| found.consumer_status == ConsumerStatus::Active);
                    if let Some(found) = found {
                        return Ok(found.consumer_arn);
                    }
                    tokio::time::sleep(waits.next_delay()).await;
                }
                Err(error) => {
                    let failure = Failure::of_call(&error);
                    if failure.code != MISSING || !options.is_managed {
                        attempts.wait(failure, &context).await?;
                        continue;
                    }
                    // A new consumer may take a moment to become visible.
                    if std::mem::replace(&mut has_registered, true) {
                        tokio::time::sleep(waits.next_delay()).await;
                    }
                    self.register(stream, &arn, name).await?;
                }
            }
        }
        let attempts = options.describe_attempts;
        let message = format!("{context}: the consumer is not ACTIVE after {attempts} attempts");
        Err(Error::external("kinesis", message))
    }

    async fn register(&self, stream: &Stream, arn: &str, name: &str) -> Result<()> {
        let context = self.context(&format!("register consumer '{name}' of"), stream);
        let mut attempts = Attempts::new(PATIENCE);
        let began = Instant::now();
        loop {
            let request = self.client.register_stream_consumer();
            let answer = request.stream_arn(arn).consumer_name(name).send().await;
            let failure = answer.err().map(|error| Failure::of_call(&error));
            let Some(failure) = failure.filter(|failure| failure.code != REGISTERED) else {
                return Ok(());
            };
            // Not at once: consumers that are being made or removed count, too.
            if is_full(&failure) && began.elapsed() >= PATIENCE {
                let message = format!(
                    "{context}: {failure}; deregister a consumer that is not used, or set 'source.reader.type' = 'POLLING'"
                );
                return Err(Error::external("kinesis", message));
            }
            attempts.wait(failure, &context).await?;
        }
    }

    /// Removes it. A consumer that stays costs money, but no records.
    pub(super) async fn remove_consumer(&self, stream: &Stream, options: &ConsumerOptions) {
        let Ok(arn) = self.arn(stream).await else {
            return;
        };
        let request = self.client.deregister_stream_consumer();
        let request = request.stream_arn(arn).consumer_name(&options.name);
        if let Err(error) = request.send().await {
            let failure = Failure::of_call(&error);
            let (stream, consumer) = (&stream.name, &options.name);
            tracing::warn!(stream, consumer, %failure, "kinesis: failed to deregister the consumer");
        }
    }
}
