//! The jobs. Each first stores one wide row per key, and then receives rows for random keys. Both engines get the same query.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::Engine;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Workload {
    /// A GROUP BY in which each row updates its key.
    #[default]
    Aggregate,
    /// A regular join in which each row matches the stored row of its key.
    Join,
}

impl Workload {
    /// Digits of a row's text. They are random, so that compression gains little.
    fn text_length(self) -> u64 {
        match self {
            Self::Aggregate => 1000,
            Self::Join => 400,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Job {
    workload: Workload,
    pub(crate) keys: u64,
}

impl Job {
    /// A job whose texts alone take `state_bytes` once each key has its row.
    pub(crate) fn new(workload: Workload, state_bytes: u64) -> Self {
        Self {
            workload,
            keys: (state_bytes / workload.text_length()).max(1),
        }
    }

    /// Rows are numbered by `n`, and `r` is a random key. Flink's datagen can neither count so far nor let checkpoints through meanwhile, so
    /// a source beside `flink.py` stands in for it.
    fn source(self, engine: Engine) -> String {
        let last = self.keys - 1;
        let length = self.workload.text_length();
        match engine {
            Engine::Weir => format!(
                "'connector' = 'datagen', 'rows-per-second' = '1000000000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', \
                 'fields.n.end' = '{}', 'fields.r.min' = '0', 'fields.r.max' = '{last}', 'fields.v.length' = '{length}'",
                i64::MAX / 4
            ),
            Engine::Flink => format!(
                "'connector' = 'rows', 'keys' = '{}', 'length' = '{length}'",
                self.keys
            ),
        }
    }

    fn query(self) -> String {
        let keys = self.keys;
        match self.workload {
            Workload::Aggregate => format!(
                "SELECT k, COUNT(*), MAX(v) FROM (\
                 SELECT CASE WHEN n < {keys} THEN n ELSE r END AS k, v FROM numbered) GROUP BY k"
            ),
            Workload::Join => format!(
                "SELECT wide.n, probes.n, wide.v FROM (SELECT n, v FROM numbered WHERE n < {keys}) AS wide \
                 JOIN (SELECT n, r FROM numbered WHERE n >= {keys}) AS probes ON wide.n = probes.r"
            ),
        }
    }

    /// The last one starts the job.
    pub(crate) fn statements(self, engine: Engine) -> Vec<String> {
        vec![
            format!(
                "CREATE TABLE numbered (n BIGINT, r BIGINT, v STRING) WITH ({})",
                self.source(engine)
            ),
            "CREATE TABLE results (k BIGINT, n BIGINT, v STRING) WITH ('connector' = 'blackhole')"
                .to_owned(),
            format!("INSERT INTO results {}", self.query()),
        ]
    }
}
