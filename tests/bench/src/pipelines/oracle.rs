//! Computes the expected output without an engine.

use std::collections::{BTreeMap, HashMap, HashSet};

use xxhash_rust::xxh3::xxh3_64;

use super::engine::Engine;
use super::events::{Event, Phase};
use super::pipeline::Pipeline;

/// Equal for tables with the same rows in any order.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Checksum {
    rows: u64,
    sum: u64,
}

/// The table that a sequence of records describes. A record with a key replaces or deletes the row with that key.
#[derive(Default)]
pub struct Table {
    pub checksum: Checksum,
    by_key: HashMap<u64, u64>,
}

impl Table {
    pub fn apply(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        let (key, Checksum { rows, sum }) = (key.map(xxh3_64), &mut self.checksum);
        if let Some(old) = key.and_then(|key| self.by_key.remove(&key)) {
            (*rows, *sum) = (*rows - 1, sum.wrapping_sub(old));
        }
        if let Some(new) = value.map(xxh3_64) {
            (*rows, *sum) = (*rows + 1, sum.wrapping_add(new));
            self.by_key.extend(key.map(|key| (key, new)));
        }
    }
}

#[derive(Default)]
struct Aggregates {
    id: u64,
    count: u64,
    amount: u64,
    users: HashSet<u64>,
}

impl Aggregates {
    fn add(&mut self, event: Event) -> &mut Self {
        self.id = event.id;
        self.count += 1;
        self.amount += event.amount();
        self
    }
}

#[derive(Default)]
pub struct Oracle {
    table: Table,
    by_user: HashMap<u64, Aggregates>,
    /// By second and country.
    windows: BTreeMap<(u64, &'static str), Aggregates>,
}

impl Oracle {
    /// The output after this phase and all earlier ones.
    pub fn after(&mut self, phase: &Phase, pipeline: Pipeline, engine: Engine) -> Checksum {
        for event in phase.events() {
            let row = match engine {
                Engine::Consumer if !event.is_last => None,
                Engine::Consumer | Engine::Copier => Some(event.json()),
                _ => self.row(event, pipeline),
            };
            let key = match pipeline {
                Pipeline::Group => Some(event.user().to_le_bytes()),
                Pipeline::CdcJoin => Some(event.original().id.to_le_bytes()),
                _ => None,
            };
            self.table.apply(
                key.as_ref().map(|key| &key[..]),
                row.as_deref().map(str::as_bytes),
            );
        }
        let open = self.windows.split_off(&(phase.end_ms() / 1000, ""));
        for ((_, country), window) in std::mem::replace(&mut self.windows, open) {
            let (id, users, amount) = (window.id, window.users.len(), window.amount);
            let country = match pipeline {
                Pipeline::JavaFunction => country.to_lowercase(),
                _ => country.to_owned(),
            };
            let row =
                format!(r#"{{"id":{id},"country":"{country}","users":{users},"amount":{amount}}}"#);
            self.table.apply(None, Some(row.as_bytes()));
        }
        self.table.checksum
    }

    fn row(&mut self, event: Event, pipeline: Pipeline) -> Option<String> {
        let (id, user, amount, country) = (event.id, event.user(), event.amount(), event.country());
        match pipeline {
            Pipeline::Filter | Pipeline::Avro => (event.kind() != "view").then(|| {
                let url = event.url();
                format!(r#"{{"id":{id},"user_id":{user},"amount":{amount},"country":"{country}","url":"{url}"}}"#)
            }),
            Pipeline::Window | Pipeline::Kinesis | Pipeline::JavaFunction => {
                let window = self.windows.entry((event.time_ms / 1000, country));
                window.or_default().add(event).users.insert(user);
                None
            }
            Pipeline::Group => {
                let Aggregates { count, amount, .. } = self.by_user.entry(user).or_default().add(event);
                Some(format!(r#"{{"id":{id},"user_id":{user},"n":{count},"amount":{amount}}}"#))
            }
            Pipeline::Deduplicate => (event.original().id == id).then(|| {
                let uuid = event.uuid();
                format!(r#"{{"id":{id},"uuid":"{uuid}","user_id":{user},"amount":{amount}}}"#)
            }),
            Pipeline::Parquet | Pipeline::Iceberg => Some(event.json()),
            Pipeline::CdcJoin => Some(format!(
                r#"{{"id":{id},"order_id":{},"amount":{amount},"name":"customer-{user}","country":"{country}"}}"#,
                event.original().id
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checksum(records: &[(&str, &str)]) -> Checksum {
        let mut table = Table::default();
        for (key, value) in records {
            let [key, value] =
                [key, value].map(|text| Some(text.as_bytes()).filter(|bytes| !bytes.is_empty()));
            table.apply(key, value);
        }
        table.checksum
    }

    #[test]
    fn only_the_final_table_counts() {
        let expected = checksum(&[("", "a"), ("", "b")]);
        assert_eq!(
            checksum(&[("1", "x"), ("2", "b"), ("3", "c"), ("1", "a"), ("3", "")]),
            expected
        );
        assert_ne!(checksum(&[("", "a"), ("", "b"), ("", "b")]), expected);
        assert_ne!(checksum(&[("", "a"), ("", "c")]), expected);
    }
}
