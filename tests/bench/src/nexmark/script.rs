//! The queries: scripts of `examples/nexmark`, with other options of their tables. The same statements go to both engines.

use std::path::Path;
use std::time::Duration;

use crate::broker::BROKER;
use anyhow::Context;

/// Not a script: records are copied as they are. What it takes is the connector's share of a query over the same topic.
const COPY: &str = "copy";
/// Events per second of event time.
const EVENT_RATE: u64 = 100_000;

/// A script, split into its statements. The last one is the INSERT.
pub(crate) struct Script {
    statements: Vec<String>,
    /// Of the records in topics.
    format: &'static str,
}

/// Where the table `events` comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Input {
    Generator { events: u64, rate: u64 },
    Kafka { topic: String },
}

/// What stands in for the tables of a script.
pub(crate) struct Tables<'a> {
    pub input: &'a Input,
    /// Options of the table that q13 looks its bids up in.
    pub side: &'a str,
    /// The topic for the results, which are thrown away without one.
    pub output: Option<&'a str>,
}

/// What a streaming engine runs for one measurement. The last statement of each list starts the job.
pub(crate) struct Run {
    pub warm_up: Option<Vec<String>>,
    pub timed: Vec<String>,
    pub parallelism: u32,
    /// For each job.
    pub timeout: Duration,
}

impl Input {
    pub(crate) fn generator(events: u64) -> Self {
        Self::Generator {
            events,
            rate: EVENT_RATE,
        }
    }

    fn options(&self, format: &str) -> String {
        match self {
            Self::Generator { events, rate } => format!(
                "'connector' = 'nexmark', 'events.num' = '{events}', 'next-event.rate' = '{rate}'"
            ),
            Self::Kafka { topic } => format!(
                "{}, 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'",
                of_topic(topic, format)
            ),
        }
    }
}

impl Script {
    /// `examples/nexmark/NAME.sql`, or the copy.
    pub(crate) fn read(root: &Path, name: &str) -> anyhow::Result<Self> {
        if name == COPY {
            let statements = [
                "CREATE TABLE events (record BYTES) WITH ()",
                "CREATE TABLE results (record BYTES) WITH ('connector' = 'blackhole')",
                "INSERT INTO results SELECT record FROM events",
            ];
            return Ok(Self {
                statements: statements.map(str::to_owned).to_vec(),
                format: "raw",
            });
        }
        let path = root.join(format!("examples/nexmark/{name}.sql"));
        let text = std::fs::read_to_string(&path)
            .with_context(|| format!("no query '{name}': cannot read {}", path.display()))?;
        let statements = split(&text);
        anyhow::ensure!(
            statements
                .first()
                .is_some_and(|first| first.starts_with("CREATE TABLE events")),
            "{} must begin with CREATE TABLE events",
            path.display()
        );
        Ok(Self {
            statements,
            format: "json",
        })
    }

    /// CREATE TABLE of the input.
    fn source(&self, input: &Input) -> String {
        with_options(&self.statements[0], &input.options(self.format))
    }

    /// CREATE TABLE of a table for whole events: the columns that the source has itself.
    fn copy_of_events(&self, name: &str, options: &str) -> anyhow::Result<String> {
        let source = self.statements.first().context("the script is empty")?;
        let (columns, _) = source
            .split_once("`dateTime` AS")
            .context("the table 'events' has no computed column")?;
        let columns = columns.trim_end().trim_end_matches(',');
        let table = columns.replacen("TABLE events", &format!("TABLE {name}"), 1);
        Ok(format!("{table}) WITH ({options})"))
    }

    /// The statements that write all events to a table with the options `sink`.
    pub(crate) fn export(root: &Path, input: &Input, sink: &str) -> anyhow::Result<Vec<String>> {
        let script = Self::read(root, "q0")?;
        Ok(vec![
            script.source(input),
            script.copy_of_events("exported", sink)?,
            "INSERT INTO exported SELECT event_type, person, auction, bid FROM events".to_owned(),
        ])
    }

    /// The statements over other tables.
    pub(crate) fn statements(&self, tables: &Tables<'_>) -> Vec<String> {
        let replaced = |statement: &String| {
            if statement.starts_with("CREATE TABLE events") {
                with_options(statement, &tables.input.options(self.format))
            } else if statement.starts_with("CREATE TABLE side") {
                with_options(statement, tables.side)
            } else if let Some(topic) = tables.output.filter(|_| statement.contains("'blackhole'"))
            {
                with_options(statement, &exactly_once(topic, self.format))
            } else {
                statement.clone()
            }
        };
        let interval = "SET 'execution.checkpointing.interval' = '1 s'".to_owned();
        let first = tables.output.map(|_| interval);
        first
            .into_iter()
            .chain(self.statements.iter().map(replaced))
            .collect()
    }
}

/// Options of a table that is a topic.
pub(crate) fn of_topic(topic: &str, format: &str) -> String {
    format!(
        "'connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{BROKER}', 'format' = '{format}'"
    )
}

fn exactly_once(topic: &str, format: &str) -> String {
    format!(
        "{}, 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}', \
         'properties.transaction.timeout.ms' = '600000'",
        of_topic(topic, format)
    )
}

/// Statements without comment lines; the scripts have no semicolon within a text.
fn split(text: &str) -> Vec<String> {
    let code: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("--"))
        .collect();
    code.join("\n")
        .split(';')
        .map(|statement| statement.trim().to_owned())
        .filter(|statement| !statement.is_empty())
        .collect()
}

/// A CREATE TABLE with other options.
fn with_options(statement: &str, options: &str) -> String {
    let table = statement
        .rsplit_once("WITH (")
        .map_or(statement, |(table, _)| table.trim_end());
    format!("{table} WITH ({options})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_reads_the_replaced_input() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let tables = Tables {
            input: &Input::generator(77),
            side: "'connector' = 'other'",
            output: None,
        };
        for name in crate::nexmark::QUERIES.split(',') {
            let statements = Script::read(&root, name).unwrap().statements(&tables);
            let of_77 = |statement: &&String| statement.contains("'events.num' = '77'");
            assert_eq!(statements.iter().filter(of_77).count(), 1, "{name}");
            assert!(statements.last().unwrap().starts_with("INSERT"), "{name}");
            assert!(statements.iter().any(|s| s.contains("'blackhole'")));
            assert!(!statements.iter().any(|s| s.contains("'filesystem'")));
        }
    }

    #[test]
    fn results_go_into_a_topic_when_there_is_one() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let tables = Tables {
            input: &Input::Kafka {
                topic: "in".to_owned(),
            },
            side: "",
            output: Some("out"),
        };
        for (name, format) in [("q1", "json"), (COPY, "raw")] {
            let statements = Script::read(&root, name).unwrap().statements(&tables);
            let text = statements.join(";\n");
            assert!(!text.contains("'blackhole'"), "{text}");
            assert_eq!(text.matches(&format!("'format' = '{format}'")).count(), 2);
            assert!(text.contains("'topic' = 'out'") && text.contains("'topic' = 'in'"));
            assert!(statements[0].starts_with("SET"), "{text}");
        }
    }

    #[test]
    fn options_follow_the_columns() {
        let statement = "CREATE TABLE t (a INT) WITH ('connector' = 'x', 'k' = 'v')";
        assert_eq!(
            with_options(statement, "'connector' = 'y'"),
            "CREATE TABLE t (a INT) WITH ('connector' = 'y')"
        );
    }
}
