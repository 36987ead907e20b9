//! The scripts of the model.

use std::collections::BTreeSet;

use rand::RngExt as _;
use rand::rngs::StdRng;
use weir_proto::v1;

use super::job::{Route, routes};

pub const STREAMS: [char; 3] = ['a', 'b', 'c'];
/// Has the number of records of each stream. The other sinks have the records.
pub const TOTALS: &str = "totals";
/// The dead-letter table. It stays empty, because no record fails.
pub const LETTERS: &str = "letters";
pub const SINKS: [&str; 3] = ["log", "archive", TOTALS];

#[derive(Debug, Clone)]
struct Source {
    streams: BTreeSet<char>,
    sinks: BTreeSet<&'static str>,
}

#[derive(Debug, Clone)]
pub struct Design {
    sources: [Source; 2],
    /// Of the sink `log`.
    pub is_transactional: bool,
    pub has_dead_letters: bool,
}

impl Design {
    /// The streams and the sinks of each source.
    pub fn new(sources: &[(&str, &[&'static str])]) -> Self {
        let source = |index: usize| {
            let (streams, sinks) = sources.get(index).copied().unwrap_or_default();
            Source {
                streams: streams.chars().collect(),
                sinks: sinks.iter().copied().collect(),
            }
        };
        Self {
            sources: [source(0), source(1)],
            is_transactional: true,
            has_dead_letters: false,
        }
    }

    pub fn random(random: &mut StdRng) -> Self {
        let first = Self::new(&[("ab", &["log"]), ("c", &[TOTALS])]);
        (0..random.random_range(0..4)).fold(first, |design, _| design.edited(random))
    }

    pub fn edited(&self, random: &mut StdRng) -> Self {
        loop {
            let mut design = self.clone();
            let (stream, sink) = (
                STREAMS[random.random_range(0..3)],
                SINKS[random.random_range(0..3)],
            );
            let index = random.random_range(0..2);
            match random.random_range(0..8) {
                0..4 => toggle(&mut design.sources[index].streams, stream),
                4 | 5 => toggle(&mut design.sources[index].sinks, sink),
                6 => design
                    .sources
                    .iter_mut()
                    .for_each(|source| toggle(&mut source.streams, stream)),
                _ => design.is_transactional ^= true,
            }
            if design.is_valid() {
                return design;
            }
        }
    }

    /// It has an INSERT, and no sink gets a stream twice.
    fn is_valid(&self) -> bool {
        let [left, right] = &self.sources;
        (left.streams.is_disjoint(&right.streams) || left.sinks.is_disjoint(&right.sinks))
            && self
                .sources
                .iter()
                .any(|source| !source.streams.is_empty() && !source.sinks.is_empty())
    }

    /// Whether the graph has its tables.
    pub fn is_planned_as(&self, graph: &v1::JobGraph) -> bool {
        let own = self.sources.iter().enumerate();
        let own = own.filter(|(_, source)| !source.streams.is_empty() && !source.sinks.is_empty());
        let own = own.map(|(index, source)| (format!("t{index}"), source.streams.clone()));
        let theirs = graph.sources().map(|(_, source)| {
            let streams = source.options["names"].chars().filter(|name| *name != ';');
            (source.table.clone(), BTreeSet::from_iter(streams))
        });
        let has_route = |route: &Route| {
            let mut sources = self.sources.iter();
            sources.any(|it| it.streams.contains(&route.stream) && it.sinks.contains(route.sink))
        };
        let count = self
            .sources
            .iter()
            .map(|it| it.streams.len() * it.sinks.len());
        let mut logs = graph.sinks().filter(|sink| sink.table == "log");
        BTreeSet::from_iter(own) == BTreeSet::from_iter(theirs)
            && routes(graph).iter().all(has_route)
            && routes(graph).len() == count.sum::<usize>()
            && logs.all(|sink| sink.options["transactional"] == self.is_transactional.to_string())
    }

    pub fn script(&self) -> String {
        let table = |name: &str, key: &str, names: &str, is_transactional: bool| {
            format!(
                "CREATE TABLE {name} (name STRING, n BIGINT{key}) WITH ('connector' = 'streams', 'names' = '{names}', 'transactional' = '{is_transactional}');\n"
            )
        };
        let mut tables = table("log", "", "log", self.is_transactional)
            + &table("archive", "", "archive", true)
            + &table(TOTALS, ", PRIMARY KEY (name) NOT ENFORCED", TOTALS, false);
        if self.has_dead_letters {
            tables += "CREATE TABLE letters (reason STRING, `record` STRING) WITH ('connector' = 'streams', 'names' = 'letters', 'transactional' = 'true');
                SET 'table.exec.dead-letter-table' = 'letters';\n";
        }
        let mut inserts = String::new();
        for (index, source) in self
            .sources
            .iter()
            .enumerate()
            .filter(|(_, source)| !source.streams.is_empty())
        {
            let names = Vec::from_iter(source.streams.iter().map(char::to_string)).join(";");
            tables += &table(&format!("t{index}"), "", &names, false);
            for sink in &source.sinks {
                inserts += &match *sink {
                    TOTALS => format!(
                        "INSERT INTO {sink} SELECT name, COUNT(n) FROM t{index} GROUP BY name;\n"
                    ),
                    _ => format!("INSERT INTO {sink} SELECT name, n FROM t{index};\n"),
                };
            }
        }
        format!("{tables}EXECUTE STATEMENT SET BEGIN\n{inserts}END;")
    }
}

fn toggle<T: Ord>(set: &mut BTreeSet<T>, item: T) {
    if !set.remove(&item) {
        set.insert(item);
    }
}
