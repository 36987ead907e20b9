//! The SQL of the pipelines. The first column of every result is the ID of the newest event in it.

use crate::broker::BROKER;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::events::COLUMNS;

const EVENT_TIME: &str =
    ", ts AS TO_TIMESTAMP_LTZ(time_ms, 3), WATERMARK FOR ts AS ts - INTERVAL '0.001' SECOND";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pipeline {
    Filter,
    Avro,
    Window,
    Group,
    Deduplicate,
    Parquet,
    CdcJoin,
    Kinesis,
    Iceberg,
    JavaFunction,
}

pub struct Topics {
    pub name: String,
    pub events: String,
    pub customers: String,
    pub results: String,
}

impl Topics {
    pub fn of(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            events: format!("{name}-events"),
            customers: format!("{name}-customers"),
            results: format!("{name}-results"),
        }
    }

    pub fn all(&self) -> [&str; 3] {
        [&self.events, &self.customers, &self.results]
    }
}

impl Pipeline {
    pub fn has_state(self) -> bool {
        !matches!(
            self,
            Self::Filter | Self::Avro | Self::Parquet | Self::Iceberg
        )
    }

    /// How long brokers hold Weir's fetches by default.
    pub fn hold_ms(self) -> u64 {
        match self {
            Self::Filter | Self::Avro | Self::Kinesis => 0,
            Self::Group | Self::Deduplicate | Self::CdcJoin => 90,
            Self::Window | Self::JavaFunction => 180,
            Self::Parquet | Self::Iceberg => 450,
        }
    }

    /// `endpoint` is that of Kinesis or of the Iceberg catalog. With `is_held`, the sources have Weir's fetch settings as explicit properties.
    pub fn statements(
        self,
        topics: &Topics,
        files_url: &str,
        endpoint: &str,
        is_held: bool,
    ) -> Vec<String> {
        let topic =
            |name: &str| format!("'properties.bootstrap.servers' = '{BROKER}', 'topic' = '{name}'");
        let source = |table: &str, columns: &str, name: &str, format: &str| {
            let mut options = topic(name);
            if is_held {
                options += &format!(
                    ", 'properties.fetch.min.bytes' = '524288', 'properties.fetch.max.wait.ms' = '{}'",
                    self.hold_ms()
                );
            }
            format!(
                "CREATE TABLE {table} ({columns}) WITH ('connector' = 'kafka', {options}, 'format' = '{format}', \
                 'scan.startup.mode' = 'earliest-offset', 'properties.isolation.level' = 'read_committed')"
            )
        };
        let events = |more: &str, format: &str| {
            source(
                "events",
                &format!("{COLUMNS}{more}"),
                &topics.events,
                format,
            )
        };
        let mut statements = match self {
            Self::Filter | Self::Group | Self::Parquet | Self::Iceberg => vec![events("", "json")],
            Self::Avro => vec![events("", "avro")],
            Self::Deduplicate => vec![events(", arrived AS PROCTIME()", "json")],
            Self::Window | Self::JavaFunction => vec![events(EVENT_TIME, "json")],
            Self::Kinesis => vec![format!(
                "CREATE TABLE events ({COLUMNS}{EVENT_TIME}) WITH ('connector' = 'kinesis', 'stream' = 'events', 'format' = 'json', \
                 'aws.region' = 'us-east-1', 'aws.endpoint' = '{endpoint}', 'source.init.position' = 'TRIM_HORIZON')"
            )],
            Self::CdcJoin => {
                let orders = "order_id BIGINT PRIMARY KEY NOT ENFORCED, id BIGINT, user_id BIGINT, amount BIGINT, url STRING";
                let customers =
                    "user_id BIGINT PRIMARY KEY NOT ENFORCED, name STRING, country STRING";
                vec![
                    source("orders", orders, &topics.events, "debezium-json"),
                    source("customers", customers, &topics.customers, "debezium-json"),
                ]
            }
        };
        let results =
            topic(&topics.results) + ", 'properties.linger.ms' = '5', 'value.format' = 'json'";
        let sink = match self {
            Self::Parquet | Self::Kinesis => {
                format!("'filesystem', 'path' = '{files_url}', 'format' = 'parquet'")
            }
            // The engines have different default levels.
            Self::Iceberg => format!(
                "'iceberg', 'catalog-name' = 'lake', 'catalog-type' = 'rest', 'uri' = '{endpoint}', 'catalog-database' = 'bench', \
                 'write.parquet.compression-codec' = 'zstd', 'write.parquet.compression-level' = '1'"
            ),
            Self::Group | Self::CdcJoin => {
                format!("'upsert-kafka', {results}, 'key.format' = 'json'")
            }
            _ => format!("'kafka', {results}"),
        };
        let (columns, query) = self.query();
        statements.push(format!(
            "CREATE TABLE results ({columns}) WITH ('connector' = {sink})"
        ));
        statements.push(format!("INSERT INTO results {query}"));
        statements
    }

    fn query(self) -> (&'static str, &'static str) {
        match self {
            Self::Filter | Self::Avro => (
                "id BIGINT, user_id BIGINT, amount BIGINT, country STRING, url STRING",
                "SELECT id, user_id, amount, geo.country, page.url FROM events WHERE kind <> 'view'",
            ),
            Self::Window | Self::Kinesis => (
                "id BIGINT, country STRING, users BIGINT, amount BIGINT",
                "SELECT MAX(id), geo.country, COUNT(DISTINCT user_id), SUM(amount) \
                 FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' SECOND)) GROUP BY window_start, window_end, geo.country",
            ),
            Self::JavaFunction => (
                Self::Window.query().0,
                "SELECT MAX(id), lower_case(geo.country), COUNT(DISTINCT user_id), SUM(amount) \
                 FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' SECOND)) GROUP BY window_start, window_end, lower_case(geo.country)",
            ),
            Self::Group => (
                "id BIGINT, user_id BIGINT PRIMARY KEY NOT ENFORCED, n BIGINT, amount BIGINT",
                "SELECT MAX(id), user_id, COUNT(*), SUM(amount) FROM events GROUP BY user_id",
            ),
            Self::Deduplicate => (
                "id BIGINT, uuid STRING, user_id BIGINT, amount BIGINT",
                "SELECT id, uuid, user_id, amount \
                 FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY uuid ORDER BY arrived) AS n FROM events) WHERE n = 1",
            ),
            Self::Parquet | Self::Iceberg => (COLUMNS, "SELECT * FROM events"),
            Self::CdcJoin => (
                "id BIGINT, order_id BIGINT PRIMARY KEY NOT ENFORCED, amount BIGINT, name STRING, country STRING",
                "SELECT id, order_id, amount, name, country FROM orders LEFT JOIN customers ON orders.user_id = customers.user_id",
            ),
        }
    }
}
