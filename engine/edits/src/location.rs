//! Decides whether two tables read or write the same data.

use std::path::PathBuf;

use weir_connectors_api::{ConnectorRegistry, Location};
use weir_proto::v1;

/// A table of a job, with the location that its connector reports.
#[derive(Clone)]
pub struct Table<'a> {
    name: &'a str,
    connector: &'a str,
    location: Location,
}

impl<'a> Table<'a> {
    pub fn of_source(source: &'a v1::Source, connectors: ConnectorRegistry) -> Self {
        Self {
            name: &source.table,
            connector: &source.connector,
            location: connectors.location(&source.connector, &source.options),
        }
    }

    pub fn of_sink(sink: &'a v1::Sink, connectors: ConnectorRegistry) -> Self {
        Self {
            name: &sink.table,
            connector: &sink.connector,
            location: connectors.location(&sink.connector, &sink.options),
        }
    }

    /// A table on another server counts as moved if it keeps its SQL name.
    pub fn overlaps(&self, other: &Self) -> bool {
        if self.is_generated() && other.is_generated() {
            return (self.connector, self.name) == (other.connector, other.name);
        }
        let has_same_server = self.location.addresses == other.location.addresses;
        self.location.all_names().any(|name| other.has(name))
            && (has_same_server || self.name == other.name)
    }

    /// A topic or stream that `previous` does not have.
    pub fn addition(&self, previous: &Self) -> Option<&str> {
        let added = self.location.all_names().find(|name| !previous.has(name));
        added.map(String::as_str)
    }

    /// Whether the rows are generated, so that the options alone define them.
    pub fn is_generated(&self) -> bool {
        self.location.all_names().next().is_none()
    }

    fn has(&self, name: &str) -> bool {
        self.location.all_names().any(|own| own == name)
    }

    /// A relative path is resolved against this process's working directory.
    fn local_path(&self) -> Option<PathBuf> {
        let written = self.location.path.as_ref()?.trim();
        let path = written
            .trim_start_matches("file://")
            .trim_start_matches("file:");
        if path.contains("://") {
            return None;
        }
        std::path::absolute(path).ok()
    }
}

/// Differs for sources in which one position may hold different records. Hashes of it are stored, and it can have credentials.
pub fn source_origin(source: &v1::Source, connectors: ConnectorRegistry) -> String {
    let location = connectors.location(&source.connector, &source.options);
    let addresses = location
        .addresses
        .iter()
        .map(|(key, address)| format!("{key} {address}"));
    let mut parts = Vec::from_iter(addresses.chain(location.all_names().cloned()));
    parts.sort();
    parts.join("\n")
}

/// What both sinks write to, such as "topic 'orders'". It is taken from `sink`, and has no secrets.
pub fn shared_destination(
    sink: &v1::Sink,
    other: &v1::Sink,
    connectors: ConnectorRegistry,
) -> Option<String> {
    let [own, other] = [sink, other].map(|sink| Table::of_sink(sink, connectors));
    let may_share_server = own.location.addresses.iter().all(|(key, left)| {
        // An address that is not set has a default, which may be the other one.
        other.location.addresses.get(key).is_none_or(|right| {
            let mut servers = left.split(',').map(str::trim);
            servers.any(|server| right.split(',').any(|peer| peer.trim() == server))
        })
    });
    let is_same_path = own
        .local_path()
        .is_some_and(|path| Some(path) == other.local_path());
    let mut names = own.location.all_names();
    names
        .find(|name| is_same_path || (may_share_server && other.has(name)))
        .cloned()
}
