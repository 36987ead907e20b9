//! The options that all sinks of this shape have, under the names of Flink's.

use std::time::Duration;

use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::{max_concurrency, read_timeout};
use weir_dataflow::debloat::Throughput;
use weir_dataflow::{Error, Result};

use super::buffer::{Limits, SameKey};
use super::refused::OnRefusal;

/// With tiny requests, a few records that are being retried must not hold up all others.
const MIN_BUFFERED: usize = 100;

/// What a service allows, and what is good for it.
#[derive(Debug, Clone)]
pub(crate) struct Defaults {
    /// Records in a request.
    pub(crate) batch_entries: usize,
    /// The most that the service takes.
    pub(crate) max_batch_entries: usize,
    /// Bytes of a request: default and the most that the service takes.
    pub(crate) batch_bytes: usize,
    /// The most that the service takes in one record.
    pub(crate) entry_bytes: usize,
    pub(crate) requests_in_flight: usize,
    /// How long records wait for others to fill a request: zero unless the service is billed by request.
    pub(crate) linger: Duration,
    /// How long an answer may take.
    pub(crate) request_timeout: Duration,
}

/// Read from a table's options.
#[derive(Debug, Clone)]
pub(crate) struct AsyncSinkOptions {
    pub(super) limits: Limits,
    pub(super) entry_bytes: usize,
    pub(super) requests_in_flight: usize,
    max_buffered: u64,
    pub(super) request_timeout: Duration,
    /// No repetitions.
    pub(crate) fail_on_error: bool,
    pub(super) on_refusal: OnRefusal,
    pub(super) same_key: SameKey,
}

impl AsyncSinkOptions {
    /// # Errors
    /// For values that the service would refuse.
    pub(crate) fn read(reader: &OptionReader<'_>, defaults: &Defaults) -> Result<Self> {
        reader.parallelism("sink.parallelism")?;
        let count = |key, default: usize, most: usize| -> Result<usize> {
            let given = reader.integer(key, 1..=most as i64)?;
            Ok(given.map_or(default, |given| given as usize))
        };
        let entries = count(
            "sink.batch.max-size",
            defaults.batch_entries,
            defaults.max_batch_entries,
        )?;
        let max_buffered = count("sink.requests.max-buffered", 10_000, i64::MAX as usize)?;
        if max_buffered < entries {
            return Err(Error::Config(format!(
                "connector '{}': 'sink.requests.max-buffered' ({max_buffered}) must be at least \
                 'sink.batch.max-size' ({entries})",
                reader.connector()
            )));
        }
        // Flink means what waits, which may be more than the service takes at once: its default is more than Firehose does.
        let bytes = reader.memory("sink.flush-buffer.size")?;
        if bytes == Some(0) {
            return Err(reader.invalid("sink.flush-buffer.size", "0", "more than 0"));
        }
        let bytes = bytes.and_then(|bytes| usize::try_from(bytes).ok());
        let bytes = bytes.unwrap_or(usize::MAX);
        let linger = reader.duration("sink.flush-buffer.timeout")?;
        let in_flight = count(
            "sink.requests.max-inflight",
            defaults.requests_in_flight,
            10_000,
        )?;
        let connections = max_concurrency(reader)?.unwrap_or(10_000);
        let connections = count("sink.http-client.max-concurrency", connections, 1_000_000)?;
        // Client and service find the one that both have.
        let protocol = "sink.http-client.protocol.version";
        reader.choice(protocol, &["HTTP1_1", "HTTP2"])?;
        let timeout = reader.duration("sink.http-client.read-timeout")?;
        let timeout = timeout.or(read_timeout(reader)?);
        Ok(Self {
            limits: Limits {
                entries,
                bytes: bytes.min(defaults.batch_bytes),
                linger: linger.unwrap_or(defaults.linger),
            },
            entry_bytes: defaults.entry_bytes,
            requests_in_flight: in_flight.min(connections),
            max_buffered: max_buffered as u64,
            request_timeout: timeout.unwrap_or(defaults.request_timeout),
            fail_on_error: reader.boolean("sink.fail-on-error")?.unwrap_or(false),
            on_refusal: OnRefusal::read(reader)?,
            same_key: SameKey::Follows,
        })
    }

    /// How many entries may wait beside those in requests. A full request always may, because its cost may not depend on its size.
    pub(super) fn buffer_limit(&self, throughput: &Throughput) -> u64 {
        let minimum = self.limits.entries.max(MIN_BUFFERED);
        self.max_buffered
            .min(throughput.allowance().max(minimum) as u64)
    }

    /// How long an answer may take.
    pub(crate) fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// What becomes of several records with one key in a request; [`SameKey::Follows`] unless it is said.
    pub(crate) fn with_same_key(mut self, same_key: SameKey) -> Self {
        self.same_key = same_key;
        self
    }
}
