//! Creates librdkafka clients and handles the events that all of them share: logs, connection failures and token requests.
//!
//! librdkafka delivers these events only while its main queue is polled. A client that logs in with a token cannot connect before its first poll.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::client::{Client, OAuthToken};
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::metadata::Metadata;
use rdkafka::{ClientConfig, ClientContext};
use weir_connectors_api::retry::Retry;
use weir_dataflow::{Error, Result};

use super::external;
pub use super::failure::is_transient;
use super::failure::{self, Cause, Failure};
use super::properties::{ClientSettings, Native};
use super::security::Sasl;
use crate::security::Tokens;

/// The timeout of a blocking call's first attempt. It doubles with each attempt, so that a slow broker can still answer.
const FIRST_ATTEMPT: Duration = Duration::from_millis(500);
const PAUSES: Retry = Retry::new(Duration::from_millis(20), Duration::from_millis(200));
/// An older failure no longer explains an error. librdkafka repeats a lasting failure every 30 seconds.
const FAILURE_LIFETIME: Duration = Duration::from_secs(60);

/// The table's settings for a consumer that only looks up topics, and creates none.
pub fn metadata_config(client: &ClientSettings) -> ClientConfig {
    let own = Native::from([("allow.auto.create.topics", "false".to_owned())]);
    config(client, &own)
}

/// The table's settings for connections, and those of its consumer or producer.
pub fn config(client: &ClientSettings, own: &Native) -> ClientConfig {
    let mut config = ClientConfig::new();
    // librdkafka reports a connection that the broker closed at this level.
    config.set_log_level(RDKafkaLogLevel::Info);
    for (key, value) in client.native.iter().chain(own) {
        config.set(*key, value);
    }
    config
}

/// The context of a client, or a part of it. Clones share their state.
#[derive(Clone)]
pub struct ClientEvents(Arc<Shared>);

struct Shared {
    settings: ClientSettings,
    failure: Mutex<Option<(Instant, Failure)>>,
    /// A broker has answered, so the security options are right.
    has_connected: AtomicBool,
    /// Attributes librdkafka's log lines to the job.
    span: tracing::Span,
}

impl ClientEvents {
    pub fn new(settings: &ClientSettings) -> Self {
        Self(Arc::new(Shared {
            settings: settings.clone(),
            failure: Mutex::default(),
            has_connected: AtomicBool::new(false),
            span: tracing::Span::current(),
        }))
    }

    /// Creates a client with the table's key stores and credentials. Reads files.
    pub fn create<T, C>(&self, config: &ClientConfig, context: C) -> Result<T>
    where
        C: ClientContext,
        T: FromClientConfigAndContext<C>,
    {
        let mut config = config.clone();
        let _trust_file = self.0.settings.security.configure(&mut config)?;
        let client = config.create_with_context(context);
        client.map_err(|error| self.describe("failed to create the client", &error))
    }

    /// Converts the error of `action`, adding the connection failure behind it and the option that is likely wrong.
    pub fn describe(&self, action: &str, error: &KafkaError) -> Error {
        if !is_transient(error) {
            return failure::describe(action, error);
        }
        let brokers = self.0.settings.brokers.join(",");
        let unreachable = format!(
            "{action}: failed to connect to any broker at '{brokers}' (properties.bootstrap.servers)"
        );
        match (self.failure(), self.has_connected()) {
            (None, true) => failure::describe(action, error),
            (None, false) => failure::describe(&unreachable, error),
            (Some(failure), true) => external(format!("{action}: {}", failure.message)),
            (Some(Failure { cause, message }), false) => match cause {
                Cause::Login => Error::Config(format!("kafka: {action}: {message}")),
                Cause::Network => external(format!("{unreachable}: {message}")),
                _ => external(format!("{action}: {message}")),
            },
        }
    }

    /// The most specific recent connection or login failure.
    pub fn last_failure(&self) -> Option<String> {
        self.failure().map(|failure| failure.message)
    }

    /// Repeats a blocking call until it succeeds or the request timeout has passed. `poll` must drain the client's main queue, unless another thread does.
    pub fn retry<T>(
        &self,
        action: &str,
        mut poll: impl FnMut(),
        mut call: impl FnMut(Duration) -> KafkaResult<T>,
    ) -> Result<T> {
        poll();
        let deadline = Instant::now() + self.0.settings.answer_timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let mut timeout = FIRST_ATTEMPT;
        let attempt = || {
            let result = call(timeout.min(remaining()).max(FIRST_ATTEMPT));
            timeout = timeout.saturating_mul(2);
            poll();
            result
        };
        let may_succeed = |error: &KafkaError| {
            is_transient(error) && !remaining().is_zero() && !self.is_misconfigured()
        };
        let result = PAUSES.run_blocking(attempt, may_succeed);
        let value = result.map_err(|error| self.describe(action, &error))?;
        self.0.has_connected.store(true, Ordering::Relaxed);
        *self.0.failure.lock() = None;
        Ok(value)
    }

    /// The metadata of one topic, or of all. The errors of single topics are part of the result.
    pub fn metadata<C: ClientContext>(
        &self,
        client: &Client<C>,
        topic: Option<&str>,
        poll: impl FnMut(),
    ) -> Result<Metadata> {
        let action = match topic {
            Some(topic) => format!("failed to look up topic '{topic}'"),
            None => "failed to list the topics".to_owned(),
        };
        self.retry(&action, poll, |timeout| {
            client.fetch_metadata(topic, timeout)
        })
    }

    /// Set for the mechanism OAUTHBEARER.
    pub fn tokens(&self) -> Option<&Tokens> {
        match &self.0.settings.security.sasl {
            Some(Sasl::Bearer(tokens)) => Some(tokens),
            _ => None,
        }
    }

    fn has_connected(&self) -> bool {
        self.0.has_connected.load(Ordering::Relaxed)
    }

    fn is_misconfigured(&self) -> bool {
        let is_rejected = |failure: Failure| failure.cause >= Cause::Certificate;
        !self.has_connected() && self.failure().is_some_and(is_rejected)
    }

    fn failure(&self) -> Option<Failure> {
        let last = self.0.failure.lock().clone();
        let (at, failure) = last?;
        (at.elapsed() < FAILURE_LIFETIME).then_some(failure)
    }

    /// A dead address in the bootstrap list must not hide the reason why the others fail.
    fn remember(&self, failure: Failure) {
        if self.failure().is_none_or(|old| old.cause <= failure.cause) {
            *self.0.failure.lock() = Some((Instant::now(), failure));
        }
    }
}

impl ClientContext for ClientEvents {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        let _job = self.0.span.enter();
        let message = failure::without_thread(message);
        if let Some(failure) = Failure::from_log(facility, message, self.has_connected()) {
            tracing::warn!("kafka: {}", failure.message);
            self.remember(failure);
        } else if level as i32 <= RDKafkaLogLevel::Warning as i32 && facility != "CONFWARN" {
            tracing::warn!(facility, "kafka: {message}");
        } else {
            tracing::debug!(facility, "kafka: {message}");
        }
    }

    /// Connection failures also arrive as logs, and other errors are returned by the call that they concern.
    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(%error, "kafka: {reason}");
    }

    fn generate_oauth_token(
        &self,
        _config: Option<&str>,
    ) -> Result<OAuthToken, Box<dyn std::error::Error>> {
        let Some(tokens) = self.tokens() else {
            return Err("the SASL mechanism is not OAUTHBEARER".into());
        };
        let token = tokens.next().inspect_err(|error| {
            tracing::warn!("{error}");
            self.remember(Failure::from_token(error));
        })?;
        Ok(token.into())
    }
}

impl ConsumerContext for ClientEvents {}

#[cfg(test)]
mod tests {
    use rdkafka::error::RDKafkaErrorCode;

    use super::*;
    use crate::properties::tests::read;

    const TIMED_OUT: KafkaError = KafkaError::MetadataFetch(RDKafkaErrorCode::OperationTimedOut);
    const REFUSED: &str = "sasl_ssl://b:1/1: SASL authentication error: invalid credentials";

    fn events() -> ClientEvents {
        ClientEvents::new(&read(&[]).unwrap().client)
    }

    #[test]
    fn refused_login_is_fatal_only_before_the_first_answer() {
        let events = events();
        let refuse = || events.log(RDKafkaLogLevel::Error, "FAIL", REFUSED);
        let mut attempts = 0;
        let mut call = |_| {
            attempts += 1;
            refuse();
            if attempts < 4 { Err(TIMED_OUT) } else { Ok(()) }
        };
        let error = events.retry("failed", || {}, &mut call).unwrap_err();
        assert!(error.is_fatal(), "{error}");
        events.retry("failed", || {}, |_| Ok(())).unwrap();
        events.retry("failed", || {}, &mut call).unwrap();
        assert_eq!(attempts, 4);
        refuse();
        let error = events.describe("failed", &TIMED_OUT);
        assert!(!error.is_fatal() && error.to_string().contains("invalid credentials"));
    }

    #[test]
    fn dead_address_does_not_hide_a_refused_login() {
        let events = events();
        for message in [REFUSED, "b:2/bootstrap: Connect failed: Connection refused"] {
            events.log(RDKafkaLogLevel::Error, "FAIL", message);
        }
        let error = events.describe("failed", &TIMED_OUT).to_string();
        assert!(error.contains("invalid credentials"), "{error}");
    }
}
