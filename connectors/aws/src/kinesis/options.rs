//! The options of a Kinesis table, under the names of Flink's connectors 'kinesis' and 'kinesis-legacy'.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::DateTime;
use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::{AwsOptions, max_concurrency};
use weir_dataflow::{Error, Result};
use weir_expr::{check_time_pattern, instant_ms};

use super::frontier::Position;
use super::legacy;

const POSITIONS: &[&str] = &["LATEST", "TRIM_HORIZON", "AT_TIMESTAMP"];
const READERS: &[&str] = &["POLLING", "EFO"];
const LIFECYCLES: &[&str] = &["JOB_MANAGED", "SELF_MANAGED"];
const REGISTRATIONS: &[&str] = &["LAZY", "EAGER", "NONE"];
/// Flink's default for 'source.init.timestamp.format'.
const ISO_8601: &str = "yyyy-MM-dd'T'HH:mm:ss.SSSXXX";
const CONSUMER_ARN: &str = "scan.stream.efo.consumerarn";
/// What a call may ask for at most.
const MAX_RECORDS: i64 = 10_000;

/// A stream, as the service is asked for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Stream {
    pub(super) name: String,
    pub(super) arn: Option<String>,
}

/// Where a stream is read that no snapshot tells of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Latest,
    TrimHorizon,
    /// Milliseconds since 1970.
    Timestamp(i64),
}

/// A registered consumer with a throughput of its own (enhanced fan-out).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ConsumerOptions {
    pub(super) name: String,
    /// Existing consumers by stream name, which are used instead of `name`.
    pub(super) arns: BTreeMap<String, String>,
    /// The job registers it, and removes it at its end.
    pub(super) is_managed: bool,
    pub(super) describe_attempts: u32,
    pub(super) describe_delay: Duration,
    pub(super) describe_delay_limit: Duration,
    pub(super) subscription_timeout: Duration,
}

/// Of a table that is read.
#[derive(Debug, Clone)]
pub(super) struct SourceOptions {
    pub(super) aws: AwsOptions,
    /// In the order of their names.
    pub(super) streams: Vec<Stream>,
    pub(super) start: Start,
    /// Between calls that gave nothing.
    pub(super) empty_interval: Duration,
    /// Between calls that gave records.
    pub(super) interval: Duration,
    pub(super) records_per_call: i32,
    /// Between look-ups of shards that the service does not name by itself.
    pub(super) discovery_interval: Duration,
    /// Limits the concurrent polls of a subtask.
    pub(super) max_concurrency: usize,
    /// `None`: shards are polled.
    pub(super) consumer: Option<ConsumerOptions>,
    /// 'source.gzip'. Its default depends on the table's format and columns.
    pub(super) gzip: Option<bool>,
}

impl Start {
    /// As in Flink, the latest position is the time at which the job started, so that all attempts and shards agree on it.
    pub(super) fn position(self, job_start_ms: i64) -> Position {
        match self {
            Self::Latest => Position::Time(job_start_ms),
            Self::TrimHorizon => Position::Beginning,
            Self::Timestamp(ms) => Position::Time(ms),
        }
    }
}

impl Stream {
    /// A request names the stream in one way only.
    pub(super) fn name_without_arn(&self) -> Option<String> {
        self.arn.is_none().then(|| self.name.clone())
    }
    fn read(text: &str) -> Option<Self> {
        if !text.starts_with("arn:") {
            return (!text.is_empty() && !text.contains([':', '/'])).then(|| Self {
                name: text.to_owned(),
                arn: None,
            });
        }
        let name = text.split(':').nth(5)?.strip_prefix("stream/")?;
        Some(Self {
            name: name.to_owned(),
            arn: Some(text.to_owned()),
        })
    }

    /// Unique among the streams of a table, unlike the name.
    pub(super) fn id(&self) -> &str {
        self.arn.as_deref().unwrap_or(&self.name)
    }

    /// For metrics and status: the name, unless another of the table's streams has it too.
    pub(super) fn shown_among(&self, streams: &[Self]) -> &str {
        match streams.iter().any(|it| it.name == self.name && it != self) {
            true => self.id(),
            false => &self.name,
        }
    }

    fn region(&self) -> Option<&str> {
        self.arn.as_deref()?.split(':').nth(3)
    }
}

/// The streams, by 'stream.arn' or 'stream', and how to reach them.
pub(super) fn streams(reader: &OptionReader<'_>) -> Result<(Vec<Stream>, AwsOptions)> {
    let (arn, name) = (reader.text("stream.arn"), reader.text("stream"));
    let (key, text) = match (arn, name) {
        (Some(arn), None) => ("stream.arn", arn),
        (None, Some(name)) => ("stream", name),
        (None, None) => ("stream.arn", reader.required("stream.arn")?),
        (Some(_), Some(_)) => {
            return Err(Error::config(
                "connector 'kinesis': set either 'stream.arn' or 'stream', not both",
            ));
        }
    };
    let streams: Option<Vec<Stream>> = reader.list(key).map(Stream::read).collect();
    let Some(mut streams) = streams.filter(|streams| !streams.is_empty()) else {
        return Err(reader.invalid(
            key,
            text,
            "a stream such as 'arn:aws:kinesis:eu-west-1:012345678901:stream/orders', or several separated by ';'",
        ));
    };
    streams.sort();
    streams.dedup();
    let mut aws = AwsOptions::read(reader)?;
    for stream in &streams {
        if let Some(region) = stream.region()
            && let other = aws.region.get_or_insert_with(|| region.to_owned())
            && other != region
        {
            return Err(Error::Config(format!(
                "connector 'kinesis': the ARN of stream '{}' is in region '{region}', but the \
                     table's region is '{other}'; correct 'aws.region', or create one table per \
                     region",
                stream.name
            )));
        }
    }
    Ok((streams, aws))
}

/// The value under Flink's present name or its older one.
fn either<T>(keys: [&str; 2], read: impl Fn(&str) -> Result<Option<T>>) -> Result<Option<T>> {
    let (new, old) = (read(keys[0])?, read(keys[1])?);
    Ok(new.or(old))
}

fn start(reader: &OptionReader<'_>) -> Result<Start> {
    let position = either(["source.init.position", "scan.stream.initpos"], |key| {
        reader.choice(key, POSITIONS)
    })?;
    let with_key = |key: &'static str| reader.text(key).map(|value| (key, value));
    let format = with_key("source.init.timestamp.format")
        .or(with_key("scan.stream.initpos-timestamp-format"));
    let time = with_key("source.init.timestamp").or(with_key("scan.stream.initpos-timestamp"));
    match position {
        Some("TRIM_HORIZON") => Ok(Start::TrimHorizon),
        Some("AT_TIMESTAMP") => {
            let Some((key, text)) = time else {
                reader.required("source.init.timestamp")?;
                return Ok(Start::Latest);
            };
            if let Some((key, format)) = format
                && let Err(error) = check_time_pattern(format)
            {
                let expected = format!("a pattern such as 'yyyy-MM-dd HH:mm:ss': {error}");
                return Err(reader.invalid(key, format, &expected));
            }
            let format = format.map_or(ISO_8601, |(_, format)| format);
            let example = match format {
                ISO_8601 => "such as '2026-04-04T19:58:46.480+00:00'".to_owned(),
                format => format!("in the format '{format}'"),
            };
            let expected = format!("a time {example}, or seconds since 1970");
            let start = timestamp_ms(text, format).map(Start::Timestamp);
            start.ok_or_else(|| reader.invalid(key, text, &expected))
        }
        _ => Ok(Start::Latest),
    }
}

/// As in Flink, a text that does not match the format may be a number of seconds.
fn timestamp_ms(text: &str, format: &str) -> Option<i64> {
    let rfc_3339 = DateTime::parse_from_rfc3339(text).ok();
    let rfc_3339 = rfc_3339.filter(|_| format == ISO_8601);
    let seconds = text.parse::<f64>().ok();
    let seconds = seconds.filter(|seconds| seconds.is_finite() && *seconds >= 0.0);
    (rfc_3339.map(|time| time.timestamp_millis()))
        .or_else(|| instant_ms(text, format))
        .or(seconds.map(|seconds| (seconds * 1000.0) as i64))
}

/// The consumer ARNs by stream name. Without a stream name in the key, the ARN applies to the table's only stream.
fn consumer_arns(
    reader: &OptionReader<'_>,
    streams: &[Stream],
) -> Result<BTreeMap<String, String>> {
    let unnamed = reader.text(CONSUMER_ARN);
    let mut arns = BTreeMap::new();
    for stream in streams {
        let key = format!("{CONSUMER_ARN}.{}", stream.name);
        let Some(arn) = reader.text(&key).or(unnamed) else {
            continue;
        };
        let is_ambiguous = stream.shown_among(streams) != stream.name;
        if is_ambiguous || !arn.contains(&format!(":stream/{}/consumer/", stream.name)) {
            let expected = format!("the ARN of a consumer of stream '{}'", stream.id());
            return Err(reader.invalid(&key, arn, &expected));
        }
        arns.insert(stream.name.clone(), arn.to_owned());
    }
    // Flink ignores the ARNs of other streams.
    reader.with_prefix(&format!("{CONSUMER_ARN}."));
    Ok(arns)
}

fn consumer(reader: &OptionReader<'_>, streams: &[Stream]) -> Result<Option<ConsumerOptions>> {
    let keys = ["source.reader.type", "scan.stream.recordpublisher"];
    let kind = either(keys, |key| reader.choice(key, READERS))?;
    let name = reader.text("source.efo.consumer.name");
    let name = name.or(reader.text("scan.stream.efo.consumername"));
    let lifecycle = reader.choice("source.efo.lifecycle", LIFECYCLES)?;
    let registration = reader.choice("scan.stream.efo.registration", REGISTRATIONS)?;
    let attempts_key = "source.efo.describe.retry-strategy.attempts.max";
    let attempts = reader.integer(attempts_key, 1..=i64::from(u32::MAX))?;
    let delay = reader.duration("source.efo.describe.retry-strategy.delay.min")?;
    let delay_limit = reader.duration("source.efo.describe.retry-strategy.delay.max")?;
    let timeout = reader.duration("source.efo.subscription.timeout")?;
    let mut arns = consumer_arns(reader, streams)?;
    if kind != Some("EFO") {
        return Ok(None);
    }
    let is_managed =
        name.is_some() && lifecycle != Some("SELF_MANAGED") && registration != Some("NONE");
    if is_managed {
        arns.clear();
    }
    if name.is_none() && arns.len() < streams.len() {
        reader.required("source.efo.consumer.name")?;
    }
    Ok(Some(ConsumerOptions {
        name: name.unwrap_or_default().to_owned(),
        arns,
        is_managed,
        describe_attempts: attempts.map_or(100, |attempts| attempts as u32),
        describe_delay: delay.unwrap_or(Duration::from_secs(2)),
        describe_delay_limit: delay_limit.unwrap_or(Duration::from_secs(60)),
        subscription_timeout: timeout.unwrap_or(Duration::from_secs(60)),
    }))
}

impl SourceOptions {
    /// Everything that is wrong without asking the service is found here.
    pub(super) fn read(reader: &OptionReader<'_>) -> Result<Self> {
        legacy::declare(reader)?;
        let (streams, aws) = streams(reader)?;
        let empty = reader.duration("source.reader.empty-records-fetch-interval")?;
        let keys = [
            "source.reader.nonempty-records-fetch-interval",
            "scan.shard.getrecords.intervalmillis",
        ];
        let interval = either(keys, |key| reader.duration(key))?;
        let keys = [
            "source.shard.get-records.max-record-count",
            "scan.shard.getrecords.maxrecordcount",
        ];
        let records = either(keys, |key| reader.integer(key, 1..=MAX_RECORDS))?;
        let keys = [
            "source.shard.discovery.interval",
            "scan.shard.discovery.intervalmillis",
        ];
        let discovery = either(keys, |key| reader.duration(key))?;
        Ok(Self {
            consumer: consumer(reader, &streams)?,
            max_concurrency: max_concurrency(reader)?.unwrap_or(usize::MAX),
            gzip: reader.boolean("source.gzip")?,
            aws,
            streams,
            start: start(reader)?,
            empty_interval: empty.unwrap_or(Duration::from_millis(250)),
            interval: interval.unwrap_or_default(),
            records_per_call: records.unwrap_or(MAX_RECORDS) as i32,
            discovery_interval: discovery.unwrap_or(Duration::from_secs(10)),
        })
    }
}

#[cfg(test)]
mod tests {
    use weir_connectors_api::testing::options;

    use super::*;

    const ARN: &str = "arn:aws:kinesis:eu-west-1:012345678901:stream/orders";

    fn read(pairs: &[(&str, &str)]) -> Result<SourceOptions> {
        let options = options(pairs);
        let reader = OptionReader::new("kinesis", &options);
        let read = SourceOptions::read(&reader)?;
        reader.finish()?;
        Ok(read)
    }

    #[test]
    fn both_of_flinks_spellings_are_read() {
        let new = read(&[
            ("stream.arn", ARN),
            ("source.init.position", "AT_TIMESTAMP"),
            ("source.init.timestamp", "1970-01-01T01:00:01.500+01:00"),
            ("source.reader.type", "EFO"),
            ("source.efo.consumer.name", "weir"),
        ])
        .unwrap();
        assert_eq!(new.aws.region.as_deref(), Some("eu-west-1"));
        assert_eq!(new.start, Start::Timestamp(1500));
        let old = read(&[
            ("stream", "orders"),
            ("aws.region", "eu-west-1"),
            ("scan.stream.initpos", "AT_TIMESTAMP"),
            ("scan.stream.initpos-timestamp", "1.5"),
            ("scan.stream.recordpublisher", "EFO"),
            ("scan.stream.efo.consumername", "weir"),
        ])
        .unwrap();
        assert_eq!((old.start, &old.consumer), (new.start, &new.consumer));
        assert_eq!(old.streams[0].name, new.streams[0].name);
    }

    /// As the examples of AWS and Flink have them.
    #[test]
    fn what_only_tunes_flinks_connectors_is_taken() {
        let stream = ("stream", "orders");
        let taken = [
            stream,
            ("scan.shard.adaptivereads", "true"),
            ("scan.shard.getrecords.maxretries", "7"),
            ("scan.list.shards.backoff.expconst", "1.5"),
            ("sink.producer.collection-max-count", "100"),
            ("source.efo.deregister.timeout", "10 s"),
            ("source.shard-assigner", "uniform"),
            ("scan.watermark.sync.queue.capacity", "100"),
            ("aws.http.protocol.version", "HTTP1_1"),
        ];
        read(&taken).unwrap();
        let error = read(&[stream, ("scan.shard.getrecords.retries", "1")]).unwrap_err();
        assert!(error.to_string().contains("has no option"), "{error}");
    }

    #[test]
    fn start_time_follows_its_format() {
        let start = |format, time| {
            read(&[
                ("stream.arn", ARN),
                ("source.init.position", "AT_TIMESTAMP"),
                ("source.init.timestamp.format", format),
                ("source.init.timestamp", time),
            ])
            .map(|options| options.start)
        };
        for (format, time, ms) in [
            ("yyyy-MM-dd HH:mm:ss", "1970-01-02 00:00:01", 86_401_000),
            ("dd.MM.yyyy HH:mm Z", "02.01.1970 02:00 +0200", 86_400_000),
            ("yyyyMMdd", "19700103", 172_800_000),
            ("yyyy-MM-dd", "1.5", 1500),
            (ISO_8601, "1970-01-01T00:00:02Z", 2000),
        ] {
            assert_eq!(start(format, time).unwrap(), Start::Timestamp(ms), "{time}");
        }
        let error = start("yyyy-MM-dd", "yesterday").unwrap_err().to_string();
        assert!(error.contains("in the format 'yyyy-MM-dd'"), "{error}");
    }

    #[test]
    fn consumer_arns_replace_the_consumer_name() {
        let arn = format!("{ARN}/consumer/app:1");
        let with_streams = |streams| {
            read(&[
                ("stream", streams),
                ("scan.stream.recordpublisher", "EFO"),
                ("scan.stream.efo.consumerarn.orders", &arn),
            ])
        };
        let consumer = with_streams("orders").unwrap().consumer.unwrap();
        assert_eq!(consumer.arns["orders"], arn);
        assert!(!consumer.is_managed);
        let error = with_streams("orders;returns").unwrap_err().to_string();
        assert!(error.contains("source.efo.consumer.name"), "{error}");
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (pairs, expected) in [
            (&[][..], "needs the option 'stream.arn'"),
            (&[("stream.arn", "arn:aws:s3:::bucket")], "a stream such as"),
            (
                &[("stream.arn", ARN), ("aws.region", "us-east-1")],
                "is in region 'eu-west-1', but",
            ),
            (
                &[("stream.arn", ARN), ("source.init.position", "EARLIEST")],
                "'TRIM_HORIZON'",
            ),
            (
                &[
                    ("stream.arn", ARN),
                    ("source.init.position", "AT_TIMESTAMP"),
                ],
                "source.init.timestamp",
            ),
            (
                &[("stream.arn", ARN), ("source.reader.type", "EFO")],
                "source.efo.consumer.name",
            ),
            (
                &[("stream.arn", ARN), ("source.init.positoin", "LATEST")],
                "did you mean 'source.init.position'?",
            ),
        ] {
            let error = read(pairs).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
