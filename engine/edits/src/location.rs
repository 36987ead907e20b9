//! Decides whether two tables read or write the same data.

use std::collections::BTreeMap;
use std::path::PathBuf;

use weir_proto::v1;

/// Options that name a server. They can change while the data stays the same.
const ADDRESSES: [&str; 10] = [
    "properties.bootstrap.servers",
    "url",
    "aws.endpoint",
    "aws.region",
    "s3.endpoint",
    "uri",
    "warehouse",
    "client.region",
    "glue.endpoint",
    "glue.id",
];
/// Options that name the target of a sink which has no origins.
const TARGETS: [&str; 2] = ["delivery-stream", "function-name"];

pub struct Location<'a> {
    table: &'a str,
    connector: &'a str,
    options: &'a BTreeMap<String, String>,
    /// Topics, streams, directories or tables.
    names: Vec<String>,
}

impl<'a> Location<'a> {
    pub fn of_source(source: &'a v1::Source) -> Self {
        Self::new(&source.table, &source.connector, &source.options)
    }

    pub fn of_sink(sink: &'a v1::Sink) -> Self {
        Self::new(&sink.table, &sink.connector, &sink.options)
    }

    fn new(table: &'a str, connector: &'a str, options: &'a BTreeMap<String, String>) -> Self {
        let mut names = crate::origin::origins(connector, options);
        names.extend(
            TARGETS
                .iter()
                .filter_map(|key| Some(format!("{key} {}", options.get(*key)?))),
        );
        Self {
            table,
            connector,
            options,
            names,
        }
    }

    /// A table on another server counts as moved if it keeps its SQL name.
    pub fn overlaps(&self, other: &Self) -> bool {
        if self.names.is_empty() && other.names.is_empty() {
            return (self.connector, self.table) == (other.connector, other.table);
        }
        let has_same_server = ADDRESSES
            .iter()
            .all(|key| self.address(key) == other.address(key));
        self.names.iter().any(|name| other.names.contains(name))
            && (has_same_server || self.table == other.table)
    }

    /// A topic or stream that `previous` does not have.
    pub fn addition(&self, previous: &Self) -> Option<&str> {
        self.names
            .iter()
            .find(|name| !previous.names.contains(name))
            .map(String::as_str)
    }

    /// Whether the rows are generated, so that the options alone define them.
    pub fn is_generated(&self) -> bool {
        self.names.is_empty()
    }

    /// A relative path is resolved against this process's working directory.
    fn local_path(&self) -> Option<PathBuf> {
        let written = self.options.get("path")?.trim();
        let path = written
            .trim_start_matches("file://")
            .trim_start_matches("file:");
        if path.contains("://") {
            return None;
        }
        std::path::absolute(path).ok()
    }

    fn address(&self, key: &str) -> Option<&str> {
        // A warehouse selects a REST catalog. In Glue, it is only the location of new tables.
        if key == "warehouse" && !self.options.contains_key("uri") {
            return None;
        }
        self.options.get(key)?.trim().split('?').next()
    }
}

/// Differs for sources in which one position may hold different records. Hashes of it are stored, and it can have credentials.
pub fn source_origin(source: &v1::Source) -> String {
    let location = Location::of_source(source);
    let addresses = ADDRESSES
        .iter()
        .filter_map(|key| Some(format!("{key} {}", location.address(key)?)));
    let mut parts = Vec::from_iter(addresses);
    parts.extend(location.names);
    parts.sort();
    parts.join("\n")
}

/// What both sinks write to, such as "topic 'orders'". It is taken from `sink`, and has no secrets.
pub fn shared_destination(sink: &v1::Sink, other: &v1::Sink) -> Option<String> {
    let (own, other) = (Location::of_sink(sink), Location::of_sink(other));
    let may_share_server = ADDRESSES.iter().all(|key| {
        // An address that is not set has a default, which may be the other one.
        let both = own.address(key).zip(other.address(key));
        both.is_none_or(|(left, right)| {
            let mut servers = left.split(',').map(str::trim);
            servers.any(|server| right.split(',').any(|peer| peer.trim() == server))
        })
    });
    let is_same_path = own
        .local_path()
        .is_some_and(|path| Some(path) == other.local_path());
    let mut names = own.names.into_iter();
    names.find(|name| is_same_path || (may_share_server && other.names.contains(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sink(connector: &str, options: &[(&str, &str)]) -> v1::Sink {
        let options = options
            .iter()
            .map(|&(key, value)| (key.to_owned(), value.to_owned()));
        v1::Sink {
            connector: connector.to_owned(),
            options: options.collect(),
            ..Default::default()
        }
    }

    #[test]
    fn an_origin_depends_on_the_cluster_and_the_topics() {
        let origin = |servers: &str, topic: &str, group: &str| {
            let options = [
                ("properties.bootstrap.servers", servers),
                ("topic", topic),
                ("properties.group.id", group),
            ];
            let v1::Sink {
                connector, options, ..
            } = sink("kafka", &options);
            source_origin(&v1::Source {
                connector,
                options,
                ..Default::default()
            })
        };
        let original = origin("one:9092", "a;b", "first");
        assert_eq!(origin("one:9092", "b; a", "second"), original);
        assert_ne!(origin("two:9092", "a;b", "first"), original);
        assert_ne!(origin("one:9092", "c", "first"), original);
    }

    #[test]
    fn a_destination_is_shared_by_name_and_server() -> std::io::Result<()> {
        let kafka = |topic: &str, brokers: &str| {
            sink(
                "kafka",
                &[("topic", topic), ("properties.bootstrap.servers", brokers)],
            )
        };
        let files = |path: &str| sink("filesystem", &[("path", path)]);
        let iceberg = |table: &str, uri: &str| {
            sink(
                "iceberg",
                &[
                    ("catalog-database", "d"),
                    ("catalog-table", table),
                    ("uri", uri),
                ],
            )
        };
        let absolute = std::path::absolute("t")?.display().to_string();
        for (own, other, expected) in [
            (
                kafka("t", "a:1, b:1"),
                kafka("u;t", "b:1"),
                Some("topic 't'"),
            ),
            (kafka("t", "a:1"), kafka("t", "b:1"), None),
            (kafka("t", "a:1"), kafka("u", "a:1"), None),
            (
                files("s3a://b/t/"),
                files("s3://b/t"),
                Some("path 's3://b/t'"),
            ),
            (files("./t/"), files(&absolute), Some("path 't'")),
            (files("/t"), files("/t2"), None),
            (
                iceberg("t", "a"),
                iceberg("t", "a"),
                Some("Iceberg table 'd.t'"),
            ),
            (iceberg("t", "a"), iceberg("t", "b"), None),
            (iceberg("t", "a"), iceberg("u", "a"), None),
            (sink("print", &[]), sink("print", &[]), None),
        ] {
            assert_eq!(shared_destination(&own, &other).as_deref(), expected);
        }
        Ok(())
    }
}
