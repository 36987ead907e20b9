//! A query that writes to a keyed sink, and what that sink holds.

use std::collections::{BTreeMap, BTreeSet};

use weir_dataflow::RowKind;
use weir_proto::v1::JobGraph;
use weir_sql::StatementResult;

use super::failure::Failure;
use super::query::Query;
use super::tables::DDL;
use super::value::{Row, Type, Value};
use super::{execute, session};

/// A realistic processing time, at which a mistake about the TTL is one of years.
pub const NOW_MS: i64 = 1_800_000_000_000;

/// A script with one INSERT.
#[derive(Debug, Clone)]
pub struct Pipeline {
    pub settings: String,
    pub query: Query,
    /// The columns of the query that the sink has. Column 3 is named `o3` there.
    pub columns: Vec<usize>,
    pub key: Vec<usize>,
}

/// A row of the sink, by the numbers of its columns.
type Stored = BTreeMap<usize, Value>;

#[derive(Debug, Default)]
pub struct Table(BTreeMap<Row, Stored>);

impl Pipeline {
    pub fn script(&self) -> String {
        let column = |at: &usize| match self.query.types[*at] {
            Type::Int => format!("o{at} BIGINT, "),
            Type::Text => format!("o{at} STRING, "),
        };
        let list = |prefix: &str, columns: &[usize]| {
            Vec::from_iter(columns.iter().map(|at| format!("{prefix}{at}"))).join(", ")
        };
        let query = format!(
            "SELECT {} FROM ({}) AS a",
            list("c", &self.columns),
            self.query.sql()
        );
        format!(
            "{}\nCREATE TABLE o ({}PRIMARY KEY ({}) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = 'o', \
             'properties.bootstrap.servers' = 'localhost:1', 'key.format' = 'json', 'value.format' = 'json');\nINSERT INTO o {query};",
            self.settings,
            self.columns.iter().map(column).collect::<String>(),
            list("o", &self.key),
        )
    }

    pub fn plan(&self) -> Result<JobGraph, Failure> {
        match execute(&mut session(DDL), &self.script()) {
            Ok(StatementResult::Job(job)) => Ok(job.graph),
            Ok(other) => Err(Failure::NoJob(Some(other.into())).in_case(self.script())),
            Err(failure) => Err(failure.in_case(self.script())),
        }
    }

    fn key_of(&self, row: &Stored) -> Row {
        self.key.iter().map(|column| row[column].clone()).collect()
    }
}

impl Table {
    pub fn write(&mut self, pipeline: &Pipeline, changes: &[(RowKind, Row)]) {
        for (kind, row) in changes {
            let row: Stored = pipeline
                .columns
                .iter()
                .copied()
                .zip(row.iter().cloned())
                .collect();
            let key = pipeline.key_of(&row);
            if kind.is_retraction() {
                self.0.remove(&key);
            } else {
                self.0.insert(key, row);
            }
        }
    }

    /// The table must have each key of the result, and no other. Its row must be one of those with that key.
    pub fn compare(&self, pipeline: &Pipeline, result: &[Row]) -> Result<(), Failure> {
        let part = |row: &Stored| {
            Vec::from_iter(
                pipeline
                    .columns
                    .iter()
                    .map(|column| row.get(column).cloned().unwrap_or(Value::Null)),
            )
        };
        let mut allowed: BTreeMap<Row, BTreeSet<Row>> = BTreeMap::new();
        for row in result {
            let row: Stored = row.iter().cloned().enumerate().collect();
            allowed
                .entry(pipeline.key_of(&row))
                .or_default()
                .insert(part(&row));
        }
        let mut differences = String::new();
        for (key, row) in &self.0 {
            let rows = allowed.remove(key).unwrap_or_default();
            if !rows.contains(&part(row)) {
                differences += &format!("  {row:?} is not one of {rows:?}\n");
            }
        }
        differences.extend(
            allowed
                .values()
                .map(|rows| format!("  missing: one of {rows:?}\n")),
        );
        if differences.is_empty() {
            Ok(())
        } else {
            Err(Failure::Rows(differences))
        }
    }
}
