//! Calls that all readers of shards share: which shards there are, and what follows on one that has ended.

use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_kinesis::Client;
use aws_sdk_kinesis::config::StalledStreamProtectionConfig;
use aws_sdk_kinesis::types::{self, ShardFilter, ShardFilterType};
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::DateTime;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use tokio::time::{Instant, sleep};
use weir_connectors_api::retry::{Delays, Retry};
use weir_connectors_support::aws::{AwsOptions, Class, Failure};
use weir_dataflow::{Error, Result};

use super::frontier::{Shard, is_older, place};
use super::hash_range::HashRange;
use super::options::Stream;

/// How long a call that a start waits for is repeated while nothing answers.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// How long a job that reads goes on without an answer, before it is restarted with the error. Throttling is no reason.
pub(super) const OUTAGE: Duration = Duration::from_secs(600);
const FIRST_WAIT: Duration = Duration::from_millis(200);
const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// The service in one region.
#[derive(Debug, Clone)]
pub(super) struct Kinesis {
    pub(super) client: Client,
    pub(super) region: String,
    /// The endpoint has no TLS, so it is not AWS.
    pub(super) is_emulated: bool,
}

/// Counts failures of one thing, and waits after each.
pub(super) struct Attempts {
    backoff: Delays,
    patience: Duration,
    failing_since: Option<Instant>,
}

impl Attempts {
    pub(super) fn new(patience: Duration) -> Self {
        Self {
            backoff: Retry::new(FIRST_WAIT, LONGEST_WAIT).backoff(),
            patience,
            failing_since: None,
        }
    }

    pub(super) fn succeeded(&mut self) {
        self.backoff.reset();
        self.failing_since = None;
    }

    /// Whether the last call failed for another reason than throttling.
    pub(super) fn is_failing(&self) -> bool {
        self.failing_since.is_some()
    }

    /// Waits after a failure that may pass; gives the others back, and those that last.
    pub(super) async fn wait(&mut self, failure: Failure, context: &str) -> Result<()> {
        // A service that throttles is there.
        self.failing_since = (failure.class == Class::Transient)
            .then(|| self.failing_since.unwrap_or_else(Instant::now));
        let patience = failure.patience(self.patience);
        let lasts = self
            .failing_since
            .is_some_and(|at| at.elapsed() >= patience);
        if lasts || !failure.is_retryable() {
            return Err(failure.into_error("kinesis", context));
        }
        let wait = self.backoff.next_delay();
        // One failure is nothing; a row of them should be found in the log.
        if self.backoff.failures().is_power_of_two() && self.backoff.failures() >= 4 {
            tracing::warn!(%failure, failures = self.backoff.failures(), "kinesis: {context}; \
                retrying");
        }
        sleep(wait).await;
        Ok(())
    }
}

impl Kinesis {
    /// Makes the client. No call is made.
    pub(super) async fn new(options: &AwsOptions) -> Result<Self> {
        Ok(Self::with(&options.load().await?))
    }

    /// The same with another configuration.
    pub(super) fn with(config: &SdkConfig) -> Self {
        let region = config.region().map(ToString::to_string);
        let endpoint = config.endpoint_url();
        let is_emulated = endpoint.is_some_and(|url| url.starts_with("http://"));
        let config = aws_sdk_kinesis::config::Builder::from(config)
            // A shard without records is silent.
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled());
        Self {
            client: Client::from_conf(config.build()),
            region: region.unwrap_or_default(),
            is_emulated,
        }
    }

    /// For errors: what was attempted with which stream.
    pub(super) fn context(&self, attempted: &str, stream: &Stream) -> String {
        format!(
            "cannot {attempted} stream '{}' in region '{}'",
            stream.name, self.region
        )
    }

    /// Repeats a call until it succeeds, fails for good, or nothing has answered for a while.
    pub(super) async fn insist<T, E, F>(
        &self,
        context: &str,
        mut call: impl FnMut() -> F,
    ) -> Result<T>
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
        F: Future<Output = Result<T, SdkError<E, HttpResponse>>>,
    {
        let mut attempts = Attempts::new(PATIENCE);
        loop {
            match call().await {
                Ok(answer) => return Ok(answer),
                Err(error) => attempts.wait(Failure::of_call(&error), context).await?,
            }
        }
    }

    /// In the order in which they were made: those that were open at a time, or else all within the retention period.
    pub(super) async fn shards(
        &self,
        stream: &Stream,
        open_at_ms: Option<i64>,
    ) -> Result<Vec<types::Shard>> {
        let filter = open_at_ms.map(|ms| {
            let filter = ShardFilter::builder().r#type(ShardFilterType::AtTimestamp);
            filter.timestamp(DateTime::from_millis(ms)).build()
        });
        let filter = filter.transpose().map_err(Error::internal)?;
        let context = self.context("list the shards of", stream);
        let (mut shards, mut attempts) = (Vec::new(), Attempts::new(OUTAGE));
        let mut next: Option<String> = None;
        loop {
            // A token stands for all that the first call said.
            let call = || match &next {
                Some(token) => self.client.list_shards().next_token(token).send(),
                None => self
                    .client
                    .list_shards()
                    .set_stream_arn(stream.arn.clone())
                    .set_stream_name(stream.name_without_arn())
                    .set_shard_filter(filter.clone())
                    .send(),
            };
            let answer = self.insist(&context, call).await?;
            shards.extend(answer.shards.unwrap_or_default());
            next = answer.next_token.filter(|token| !token.is_empty());
            // Every stream has a shard, so an empty list must not make the others count as expired.
            if next.is_none() && shards.is_empty() && filter.is_none() {
                let failure = Failure::incomplete("the response has no shards");
                attempts.wait(failure, &context).await?;
            } else if next.is_none() {
                break;
            }
        }
        shards.sort_by_cached_key(|shard| (shard.shard_id.len(), shard.shard_id.clone()));
        Ok(shards)
    }

    /// Where the keys of a shard that has ended go on. `named`: the children that the service told of. If they are not all, the shards
    /// are listed until they are.
    pub(super) async fn successors(
        &self,
        stream: &Stream,
        shard: &Shard,
        named: Vec<types::ChildShard>,
        interval: Duration,
    ) -> Result<Vec<Shard>> {
        let named = named
            .iter()
            .map(|child| convert(&child.shard_id, child.hash_key_range.as_ref()));
        let mut next = named.collect::<Result<Vec<_>>>()?;
        let has_all = |next: &[Shard]| {
            let position = super::frontier::Position::Beginning;
            place(&[shard.keys], next, &position).1.is_empty()
        };
        while !has_all(&next) {
            let listed = self.shards(stream, None).await?;
            let later = listed
                .iter()
                .filter(|other| is_older(&shard.id, &other.shard_id));
            // The oldest ones that have the keys: after the children have expired, theirs.
            next = later.map(of_listed).collect::<Result<Vec<_>>>()?;
            if !has_all(&next) {
                sleep(interval.max(FIRST_WAIT)).await;
            }
        }
        Ok(next)
    }
}

/// As the service lists it.
pub(super) fn of_listed(shard: &types::Shard) -> Result<Shard> {
    convert(&shard.shard_id, shard.hash_key_range.as_ref())
}

fn convert(id: &str, keys: Option<&types::HashKeyRange>) -> Result<Shard> {
    let range = keys.and_then(|keys| {
        Some(HashRange {
            first: keys.starting_hash_key.parse().ok()?,
            last: keys.ending_hash_key.parse().ok()?,
        })
    });
    let missing = || format!("the response has no hash key range for shard '{id}'");
    Ok(Shard {
        id: id.to_owned(),
        keys: range.ok_or_else(|| Error::external("kinesis", missing()))?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn time_under_throttling_is_no_part_of_an_outage() {
        // No wait is shorter.
        let mut attempts = Attempts::new(FIRST_WAIT / 2);
        let mut after = async |code| attempts.wait(Failure::of_record(code, ""), "").await;
        after("ProvisionedThroughputExceededException")
            .await
            .unwrap();
        after("InternalFailure").await.unwrap();
        after("InternalFailure").await.unwrap_err();
    }
}
