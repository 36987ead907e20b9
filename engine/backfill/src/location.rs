//! Decides whether two tables read or write the same data.

use std::collections::BTreeMap;

use weir_proto::v1;

/// Options that name a server. They can change while the data stays the same.
const ADDRESSES: [&str; 5] = [
    "properties.bootstrap.servers",
    "url",
    "aws.endpoint",
    "aws.region",
    "s3.endpoint",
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
        let mut names = weir_layout::origins(connector, options);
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

    fn address(&self, key: &str) -> Option<&str> {
        self.options.get(key)?.trim().split('?').next()
    }
}
