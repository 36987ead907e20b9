//! Decides whether two tables read or write the same data.

use std::path::PathBuf;

use weir_connectors_api::{ConnectorRegistry, Location};
use weir_job::artifacts::sha256;
use weir_proto::v1;

pub(crate) const DIGEST_CHARACTERS: usize = 16;

/// A table of a job, with the location that its connector reports.
#[derive(Clone)]
pub struct Table<'a> {
    name: &'a str,
    connector: &'a str,
    location: Location,
    /// What its connector has reported after connecting.
    identities: Vec<String>,
}

impl<'a> Table<'a> {
    pub fn of_source(source: &'a v1::Source, connectors: ConnectorRegistry) -> Self {
        Self {
            name: &source.table,
            connector: &source.connector,
            location: connectors.location(&source.connector, &source.options),
            identities: Vec::new(),
        }
    }

    pub fn of_sink(sink: &'a v1::Sink, connectors: ConnectorRegistry) -> Self {
        Self {
            name: &sink.table,
            connector: &sink.connector,
            location: connectors.location(&sink.connector, &sink.options),
            identities: Vec::new(),
        }
    }

    pub fn of_use(table: &'a v1::TableUse, connectors: ConnectorRegistry) -> Self {
        Self {
            name: &table.table,
            connector: &table.connector,
            location: connectors.location(&table.connector, &table.options),
            identities: Vec::new(),
        }
    }

    /// Lets [`Self::overlaps`] recognize other spellings of the table.
    #[must_use]
    pub fn identified(mut self, known: &[v1::TableData]) -> Self {
        let identities = self.data(known).into_iter().map(|data| data.identity);
        self.identities = identities.filter(|identity| !identity.is_empty()).collect();
        self
    }

    /// One for each topic, stream, directory or table, with the identity that `known` has for it.
    pub fn data(&self, known: &[v1::TableData]) -> Vec<v1::TableData> {
        let addresses = self.location.addresses.iter();
        let addresses = addresses.map(|(key, address)| format!("{key} {address}\n"));
        let mut address_digest = sha256(String::from_iter(addresses).as_bytes());
        address_digest.truncate(DIGEST_CHARACTERS);
        let generated = self
            .is_generated()
            .then(|| format!("{} table '{}'", self.connector, self.name));
        let names = self.location.all_names().cloned().chain(generated);
        let data = |name| {
            let mut data = v1::TableData {
                table: self.name.to_owned(),
                name,
                address_digest: address_digest.clone(),
                identity: String::new(),
            };
            if let Some(reported) = known.iter().rfind(|other| is_spelled_alike(other, &data)) {
                data.identity.clone_from(&reported.identity);
            }
            data
        };
        names.map(data).collect()
    }

    /// A table on another server counts as moved if it keeps its SQL name.
    pub fn overlaps(&self, other: &Self) -> bool {
        if self.is_generated() && other.is_generated() {
            return (self.connector, self.name) == (other.connector, other.name);
        }
        let has_same_server = self.location.addresses == other.location.addresses;
        let has_same_name = self.location.all_names().any(|name| other.has(name));
        let mut identities = self.identities.iter();
        (has_same_name && (has_same_server || self.name == other.name))
            || identities.any(|identity| other.identities.contains(identity))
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

/// Whether the options name both in the same way.
pub fn is_spelled_alike(left: &v1::TableData, right: &v1::TableData) -> bool {
    left.name == right.name && left.address_digest == right.address_digest
}

/// Whether the connector has reported two different things, such as a topic and its recreation.
pub fn has_other_identity(left: &v1::TableData, right: &v1::TableData) -> bool {
    !left.identity.is_empty() && !right.identity.is_empty() && left.identity != right.identity
}

/// Like [`Table::overlaps`], for one name.
pub fn is_same_data(left: &v1::TableData, right: &v1::TableData) -> bool {
    is_spelled_alike(left, right)
        || (left.name == right.name && left.table == right.table)
        || (!left.identity.is_empty() && left.identity == right.identity)
}

/// The data of a table whose connection check has reported its identity.
pub fn identified_data(
    table: &v1::TableUse,
    connection: &v1::TableConnection,
    connectors: ConnectorRegistry,
) -> Vec<v1::TableData> {
    let identified = |data: v1::TableData| {
        let reported = &connection.identities;
        let identity = reported.get(&data.name).or(reported.get(""))?.clone();
        Some(v1::TableData { identity, ..data })
    };
    let all = Table::of_use(table, connectors).data(&[]);
    all.into_iter().filter_map(identified).collect()
}

/// Whether `known` has the identities of a table.
pub fn is_identified(
    table: &v1::TableUse,
    known: &[v1::TableData],
    connectors: ConnectorRegistry,
) -> bool {
    let all = Table::of_use(table, connectors).data(known);
    all.iter().all(|data| !data.identity.is_empty())
}

/// Whether both read or write the same data.
pub fn is_same_table(
    left: &v1::TableUse,
    right: &v1::TableUse,
    connectors: ConnectorRegistry,
) -> bool {
    Table::of_use(left, connectors).overlaps(&Table::of_use(right, connectors))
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
