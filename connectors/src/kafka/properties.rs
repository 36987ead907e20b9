//! 'properties.*': the settings of Kafka's Java client, as far as they mean something here. The others are known and have no effect, or are refused.

use std::time::Duration;

use kafka_protocol::records::Compression;
use weir_dataflow::{Error, Result};

use super::record::UPSERT;
use super::security::Security;
use crate::options::{OptionReader, nearest};

/// All that are in sync, as the protocol has it.
pub const ALL_REPLICAS: i16 = -1;

/// How long an answer is waited for. Threads that wait for one can't be stopped, and partitions of other brokers wait with them: so there is a limit
/// to what 'request.timeout.ms' may ask for.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// How a cluster is spoken to, whatever about.
#[derive(Debug, Clone)]
pub struct ClientSettings {
    pub security: Security,
    /// Brokers log it, and may have quotas for it.
    pub id: String,
    pub answer_timeout: Duration,
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self {
            security: Security::default(),
            id: "weir".to_owned(),
            answer_timeout: ANSWER_TIMEOUT,
        }
    }
}

/// How records are read.
#[derive(Debug, Clone)]
pub struct FetchSettings {
    /// How long a broker may wait for records, at most.
    pub max_wait: Duration,
    pub min_bytes: i32,
    pub max_bytes: i32,
    pub max_partition_bytes: i32,
    /// Records of transactions that are open or were taken back are not read.
    pub only_committed: bool,
    /// Where the client is: leaders send it to a replica that is nearer (KIP-392). May be empty.
    pub rack: String,
}

/// How they are written.
#[derive(Debug, Clone)]
pub struct SendSettings {
    /// How long records may wait for others.
    pub linger: Duration,
    /// Of one partition, before they are compressed.
    pub batch_bytes: usize,
    pub compression: Compression,
    /// Replicas that have to have a record, or [`ALL_REPLICAS`].
    pub acks: i16,
    pub is_idempotent: bool,
    /// How long a broker may wait for its replicas: less than its answer is waited for.
    pub replicas_timeout: Duration,
    /// How long brokers may refuse or lose a batch.
    pub delivery_timeout: Duration,
}

/// Whoever sets these wants something else than what a table does.
const REFUSED: &[(&str, &str)] = &[
    (
        "enable.auto.commit",
        "offsets are committed with checkpoints",
    ),
    (
        "group.instance.id",
        "partitions are not assigned through the consumer group",
    ),
    ("interceptor.classes", "Java classes cannot be loaded"),
    ("partitioner.class", "use 'sink.partitioner'"),
    ("transactional.id", "use 'sink.transactional-id-prefix'"),
];

/// Read elsewhere, or about how the Java client is built inside, connects, waits and reports: the records are the same.
const WITHOUT_EFFECT: &[&str] = &[
    "allow.auto.create.topics",
    "auto.commit.interval.ms",
    "auto.include.jmx.reporter",
    "auto.offset.reset",
    "bootstrap.servers",
    "buffer.memory",
    "check.crcs",
    "client.dns.lookup",
    "commit.offsets.on.checkpoint",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "connections.max.idle.ms",
    "default.api.timeout.ms",
    "enable.auto.commit",
    "enable.metrics.push",
    "exclude.internal.topics",
    "group.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "key.deserializer",
    "key.serializer",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.poll.interval.ms",
    "max.poll.records",
    "metadata.max.age.ms",
    "metadata.max.idle.ms",
    "metadata.recovery.rebootstrap.trigger.ms",
    "metadata.recovery.strategy",
    "metric.reporters",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    "partition.assignment.strategy",
    "partition.discovery.interval.ms",
    "partitioner.adaptive.partitioning.enable",
    "partitioner.availability.timeout.ms",
    "partitioner.ignore.keys",
    "receive.buffer.bytes",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "register.consumer.metrics",
    "register.producer.metrics",
    "retries",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "send.buffer.bytes",
    "session.timeout.ms",
    "socket.connection.setup.timeout.max.ms",
    "socket.connection.setup.timeout.ms",
    "transaction.timeout.ms",
    "value.deserializer",
    "value.serializer",
    "zookeeper.connect",
];

const USED: &[&str] = &[
    "acks",
    "batch.size",
    "client.id",
    "client.id.prefix",
    "client.rack",
    "compression.type",
    "delivery.timeout.ms",
    "enable.idempotence",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "isolation.level",
    "linger.ms",
    "max.partition.fetch.bytes",
    "max.request.size",
    "request.timeout.ms",
];

const ISOLATION: &[&str] = &["read_uncommitted", "read_committed"];
const COMPRESSION: &[&str] = &["none", "gzip", "snappy", "lz4", "zstd"];
const ACKS: &[&str] = &["all", "-1", "0", "1"];

/// Brokers take batches up to 1 MiB and 12 bytes, unless they are told otherwise. The Java client's 16 KiB are how much it reserves a partition; it has
/// several under way. Here the next batch waits for the answer to the last one, and small ones would only be slow: 'batch.size' can make them larger.
const BATCH_BYTES: i64 = 1_000_000;

/// All settings of a table, which may be read and written.
#[derive(Debug, Clone)]
pub struct Properties {
    pub client: ClientSettings,
    pub fetch: FetchSettings,
    pub send: SendSettings,
}

impl Properties {
    /// Reads them; no file.
    ///
    /// # Errors
    /// For what the Java client does not know, and for values that are none.
    pub fn read(reader: &OptionReader<'_>) -> Result<Self> {
        let security = Security::read(reader)?;
        check_names(reader)?;
        let client = client_settings(reader, security)?;
        Ok(Self {
            fetch: fetch_settings(reader)?,
            send: send_settings(reader, client.answer_timeout)?,
            client,
        })
    }
}

/// Then what the group has committed decides what is read. Otherwise it is only for people to look at, however often it is committed.
fn begins_at_group(reader: &OptionReader<'_>) -> bool {
    let mode = reader.text("scan.startup.mode");
    reader.connector() != UPSERT
        && mode.is_none_or(|mode| mode.eq_ignore_ascii_case("group-offsets"))
}

fn check_names(reader: &OptionReader<'_>) -> Result<()> {
    for (key, value) in reader.with_prefix("properties.") {
        let name = format!("properties.{key}");
        let refused = REFUSED.iter().find(|(refused, _)| *refused == key);
        let is_harmless =
            value == "false" || (key == "enable.auto.commit" && !begins_at_group(reader));
        if let Some((_, why)) = refused.filter(|_| !is_harmless) {
            return Err(reader.invalid(&name, value, &format!("the option to be unset: {why}")));
        }
        let mut known = USED.iter().chain(WITHOUT_EFFECT);
        if Security::concerns(key) || known.any(|known| *known == key) {
            continue;
        }
        let all = USED.iter().chain(WITHOUT_EFFECT).copied();
        let hint = match nearest(key, all) {
            Some(near) => format!("did you mean 'properties.{near}'?"),
            None => "it is not a Kafka client property".to_owned(),
        };
        return Err(Error::Config(format!(
            "connector '{}' has no option '{name}'; {hint}",
            reader.connector()
        )));
    }
    Ok(())
}

fn whole(reader: &OptionReader<'_>, name: &str, least: i64, otherwise: i64) -> Result<i64> {
    let value = reader.integer(&format!("properties.{name}"), least..=i64::from(i32::MAX))?;
    Ok(value.unwrap_or(otherwise))
}

fn millis(reader: &OptionReader<'_>, name: &str, otherwise: i64) -> Result<Duration> {
    let value = whole(reader, name, 0, otherwise)?;
    Ok(Duration::from_millis(value.unsigned_abs()))
}

fn client_settings(reader: &OptionReader<'_>, security: Security) -> Result<ClientSettings> {
    // The second is Flink's, which puts a subtask's number behind it.
    let names = ["properties.client.id", "properties.client.id.prefix"];
    let mut ids = names.into_iter().filter_map(|name| reader.text(name));
    let id = ids.find(|id| !id.is_empty());
    let otherwise = ANSWER_TIMEOUT.as_millis() as i64;
    let answer_timeout = millis(reader, "request.timeout.ms", otherwise)?;
    Ok(ClientSettings {
        security,
        id: id.unwrap_or("weir").to_owned(),
        answer_timeout: answer_timeout.clamp(ANSWER_TIMEOUT_MIN, ANSWER_TIMEOUT_MAX),
    })
}

fn fetch_settings(reader: &OptionReader<'_>) -> Result<FetchSettings> {
    let isolation = reader.choice("properties.isolation.level", ISOLATION)?;
    Ok(FetchSettings {
        max_wait: millis(reader, "fetch.max.wait.ms", 500)?,
        min_bytes: whole(reader, "fetch.min.bytes", 0, 1)? as i32,
        max_bytes: whole(reader, "fetch.max.bytes", 0, 50 << 20)? as i32,
        max_partition_bytes: whole(reader, "max.partition.fetch.bytes", 0, 1 << 20)? as i32,
        only_committed: isolation == Some("read_committed"),
        rack: reader
            .text("properties.client.rack")
            .unwrap_or_default()
            .to_owned(),
    })
}

fn send_settings(reader: &OptionReader<'_>, answer_timeout: Duration) -> Result<SendSettings> {
    let compression = match reader.choice("properties.compression.type", COMPRESSION)? {
        Some("gzip") => Compression::Gzip,
        Some("snappy") => Compression::Snappy,
        Some("lz4") => Compression::Lz4,
        Some("zstd") => Compression::Zstd,
        _ => Compression::None,
    };
    let acks = match reader.choice("properties.acks", ACKS)? {
        // The broker's answer is waited for in any case.
        Some("0" | "1") => 1,
        _ => ALL_REPLICAS,
    };
    let largest = whole(reader, "max.request.size", 1, BATCH_BYTES)?;
    let batch = whole(reader, "batch.size", 0, BATCH_BYTES)?.max(BATCH_BYTES);
    let idempotence = reader.boolean("properties.enable.idempotence")?;
    Ok(SendSettings {
        linger: millis(reader, "linger.ms", 5)?,
        batch_bytes: usize::try_from(batch.min(largest)).unwrap_or(usize::MAX),
        compression,
        acks,
        is_idempotent: acks == ALL_REPLICAS && idempotence.unwrap_or(true),
        replicas_timeout: answer_timeout / 5 * 4,
        delivery_timeout: millis(reader, "delivery.timeout.ms", 120_000)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_util::options;

    fn read(pairs: &[(&str, &str)]) -> Result<Properties> {
        Properties::read(&OptionReader::new("kafka", &options(pairs)))
    }

    #[test]
    fn settings_have_the_names_of_the_java_client() {
        let read_back = read(&[
            ("properties.acks", "1"),
            ("properties.batch.size", "16384"),
            ("properties.max.request.size", "500000"),
            ("properties.compression.type", "zstd"),
            ("properties.isolation.level", "read_committed"),
            ("properties.max.poll.records", "500"),
            ("properties.client.id", "billing"),
            ("properties.client.rack", "eu-1a"),
            ("properties.request.timeout.ms", "30000"),
        ]);
        let Properties {
            client,
            fetch,
            send,
        } = read_back.unwrap();
        assert_eq!((&*client.id, &*fetch.rack), ("billing", "eu-1a"));
        assert_eq!(client.answer_timeout, Duration::from_secs(30));
        assert_eq!(send.replicas_timeout, Duration::from_secs(24));
        assert!(fetch.only_committed && !send.is_idempotent);
        assert_eq!((send.acks, send.batch_bytes), (1, 500_000));
        assert_eq!(send.compression, Compression::Zstd);
    }

    /// Java's clients may wait for minutes, and some tables say so.
    #[test]
    fn no_answer_is_waited_for_without_end() {
        for (wanted, seconds) in [("0", 1), ("305000", 60)] {
            let properties = read(&[("properties.request.timeout.ms", wanted)]).unwrap();
            let expected = Duration::from_secs(seconds);
            assert_eq!(properties.client.answer_timeout, expected);
            assert!(properties.send.replicas_timeout < expected);
        }
    }

    #[test]
    fn what_the_client_does_not_know_or_a_table_does_itself_is_refused() {
        for (key, value, expected) in [
            (
                "properties.max.poll.record",
                "5",
                "'properties.max.poll.records'?",
            ),
            ("properties.quorum", "5", "not a Kafka client property"),
            (
                "properties.transactional.id",
                "x",
                "sink.transactional-id-prefix",
            ),
            ("properties.acks", "some", "'all'"),
            ("properties.linger.ms", "-1", "from 0"),
            ("properties.enable.auto.commit", "true", "with checkpoints"),
        ] {
            let error = read(&[(key, value)]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn what_many_scripts_have_without_need_is_taken() {
        let taken = [
            ("scan.startup.mode", "latest-offset"),
            ("properties.enable.auto.commit", "true"),
            ("properties.zookeeper.connect", "localhost:2181"),
            ("properties.ssl.protocol", "TLS"),
            ("properties.ssl.enabled.protocols", "TLSv1.2,TLSv1.1"),
        ];
        read(&taken).unwrap();
        // What is spoken with a broker that has nothing newer would be less than that.
        assert!(read(&[("properties.ssl.enabled.protocols", "TLSv1.3")]).is_err());
    }
}
