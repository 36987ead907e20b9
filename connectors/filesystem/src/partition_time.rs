//! The time that a partition's folder names, as Flink's default extractor reads it, and until when event time has to have come for the partition to
//! be complete. Or, without such a time, how long it has to have been there.

use std::cmp::Reverse;
use std::time::Duration;

use arrow::datatypes::Schema;
use weir_connectors_api::OptionReader;
use weir_connectors_api::columns::partition_place;
use weir_dataflow::{Error, Result};
use weir_expr::{Zone, check_time_pattern, local_time_ms};

use super::partition::unescape;

const PATTERN: &str = "partition.time-extractor.timestamp-pattern";
const FORMATTER: &str = "partition.time-extractor.timestamp-formatter";
const ZONE: &str = "sink.partition-commit.watermark-time-zone";
const DELAY: &str = "sink.partition-commit.delay";

/// When a partition with new files is complete: 'sink.partition-commit.trigger' with its delay.
#[derive(Debug, Clone)]
pub(super) struct PartitionTime {
    /// 'process-time': the delay counts from the first new file on, whatever the folder's name and event time.
    by_clock: bool,
    /// `$column` stands for a value; `None`: the first column's value.
    pattern: Option<String>,
    /// Of Java's `DateTimeFormatter`.
    formatter: Option<String>,
    zone: Zone,
    delay: Duration,
}

impl PartitionTime {
    /// `None` if readers are told of a partition with its files.
    pub(super) fn read(options: &OptionReader<'_>) -> Result<Option<Self>> {
        let kind = "partition.time-extractor.kind";
        if let Some(other) = options.text(kind).filter(|kind| *kind != "default") {
            let expected = "default; custom Java classes cannot be loaded";
            return Err(options.invalid(kind, other, expected));
        }
        let formatter = options.text(FORMATTER);
        if let Some(pattern) = formatter
            && let Err(error) = check_time_pattern(pattern)
        {
            let expected =
                format!("a pattern of Java's DateTimeFormatter such as 'yyyy-MM-dd': {error}");
            return Err(options.invalid(FORMATTER, pattern, &expected));
        }
        let zone = options.text(ZONE).unwrap_or("UTC");
        let triggers = &["process-time", "partition-time"];
        let trigger = options.choice("sink.partition-commit.trigger", triggers)?;
        let time = Self {
            by_clock: trigger != Some("partition-time"),
            pattern: options.owned(PATTERN),
            formatter: formatter.map(str::to_owned),
            zone: Zone::parse(zone).ok_or_else(|| {
                options.invalid(ZONE, zone, "a time zone such as 'Europe/Berlin'")
            })?,
            delay: options.duration(DELAY)?.unwrap_or_default(),
        };
        let waits = !time.by_clock || !time.delay.is_zero();
        Ok(waits.then_some(time))
    }

    /// Refuses a table whose partitions cannot have a time.
    pub(super) fn check(&self, schema: &Schema) -> Result<()> {
        if self.by_clock {
            return Ok(());
        }
        let fields = schema.fields().iter();
        let columns: Vec<(String, String)> = fields
            .filter(|field| partition_place(field).is_some())
            .map(|field| (field.name().clone(), String::new()))
            .collect();
        if columns.is_empty() {
            return Err(Error::config(
                "'sink.partition-commit.trigger' = 'partition-time' needs PARTITIONED BY",
            ));
        }
        match &self.pattern {
            Some(pattern) if filled(pattern, &columns).contains('$') => {
                Err(Error::Config(format!(
                    "option '{PATTERN}' is '{pattern}': every name after '$' must be a \
                     PARTITIONED BY column"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Whether no more rows of the partition are to be expected, whose first new file has been there for `waited_ms`. At the end of the data all
    /// partitions are complete, also those whose folder names no time.
    pub(super) fn is_complete(&self, folder: &str, watermark_ms: i64, waited_ms: i64) -> bool {
        let has_passed = match self.by_clock {
            true => waited_ms > self.delay_ms(),
            false => self.end_ms(folder).is_some_and(|end| watermark_ms > end),
        };
        has_passed || watermark_ms == i64::MAX
    }

    fn delay_ms(&self) -> i64 {
        i64::try_from(self.delay.as_millis()).unwrap_or(i64::MAX)
    }

    fn end_ms(&self, folder: &str) -> Option<i64> {
        let columns = folder.split('/').filter_map(|part| part.split_once('='));
        let columns: Vec<(String, String)> = columns
            .map(|(name, value)| (unescape(name), unescape(value)))
            .collect();
        let text = match &self.pattern {
            Some(pattern) => filled(pattern, &columns),
            None => columns.into_iter().next()?.1,
        };
        let local_ms = local_time_ms(&text, self.formatter.as_deref())?;
        let start_ms = self.zone.instant_ms(local_ms);
        Some(start_ms.saturating_add(self.delay_ms()))
    }
}

/// Longer names first: `$day` must not be taken for `$d`.
fn filled(pattern: &str, columns: &[(String, String)]) -> String {
    let mut columns: Vec<_> = columns.iter().collect();
    columns.sort_by_key(|(name, _)| Reverse(name.len()));
    let text = pattern.to_owned();
    columns.iter().fold(text, |text, (name, value)| {
        text.replace(&format!("${name}"), value)
    })
}

#[cfg(test)]
mod tests {
    use weir_connectors_api::testing::options;

    use super::*;

    /// 2026-01-02 in UTC.
    const DAY_MS: i64 = 1_767_312_000_000;
    const HOUR_MS: i64 = 3_600_000;

    fn read(pairs: &[(&str, &str)]) -> PartitionTime {
        let trigger = [("sink.partition-commit.trigger", "partition-time")];
        let options = options(&[&trigger[..], pairs].concat());
        let reader = OptionReader::new("filesystem", &options);
        PartitionTime::read(&reader).unwrap().unwrap()
    }

    #[test]
    fn a_folder_names_a_time() {
        let hours = "$day $hour:00:00";
        for (pairs, folder, expected) in [
            (&[][..], "day=2026-01-02/shop=a", DAY_MS),
            (&[], "at=2026-01-02 01%3A00%3A00", DAY_MS + HOUR_MS),
            (
                &[(PATTERN, hours)],
                "day=2026-01-02/hour=5",
                DAY_MS + 5 * HOUR_MS,
            ),
            (
                &[(PATTERN, "$d$day"), (FORMATTER, "yyyyMMdd")],
                "d=2026/day=0102",
                DAY_MS,
            ),
            (
                &[(ZONE, "Asia/Shanghai")],
                "day=2026-01-02",
                DAY_MS - 8 * HOUR_MS,
            ),
            (&[(DELAY, "1 h")], "day=2026-01-02", DAY_MS + HOUR_MS),
        ] {
            assert_eq!(read(pairs).end_ms(folder), Some(expected), "{folder}");
        }
    }

    #[test]
    fn a_partition_without_a_time_is_complete_at_the_end() {
        let time = read(&[]);
        let folder = "day=__DEFAULT_PARTITION__";
        assert!(!time.is_complete(folder, i64::MAX - 1, 0));
        assert!(time.is_complete(folder, i64::MAX, 0));
        assert!(!time.is_complete("day=2026-01-02", DAY_MS, i64::MAX));
        assert!(time.is_complete("day=2026-01-02", DAY_MS + 1, 0));
    }
}
