//! Nexmark queries in batch on DuckDB, through `tests/bench/duckdb/run.py`, over events that Weir has exported.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::process::run;
use anyhow::Context;

use super::report::Measurement;
use super::script::Input;
use super::{Options, weir};

const SETUP_TIMEOUT: Duration = Duration::from_secs(900);

/// The file with the batch form of a query, if it has one.
pub(crate) fn query_file(root: &Path, query: &str) -> Option<PathBuf> {
    let path = root.join(format!("tests/bench/duckdb/queries/{query}.sql"));
    path.exists().then_some(path)
}

pub(crate) struct DuckDb<'a> {
    options: &'a Options,
    python: String,
    events: tempfile::TempDir,
    side: &'a Path,
}

impl<'a> DuckDb<'a> {
    /// Installs DuckDB if necessary, and exports the events as Parquet.
    pub(crate) fn new(options: &'a Options, input: &Input, side: &'a Path) -> anyhow::Result<Self> {
        let mut setup = Command::new(options.root.join("tests/bench/duckdb/setup.sh"));
        let python = run(&mut setup, None, SETUP_TIMEOUT).context("cannot install DuckDB")?;
        let events = tempfile::tempdir()?;
        let sink = format!(
            "'connector' = 'filesystem', 'path' = 'file://{}', 'format' = 'parquet'",
            events.path().display()
        );
        weir::export(options, input, &sink)?;
        Ok(Self {
            options,
            python: python.trim().to_owned(),
            events,
            side,
        })
    }

    pub(crate) fn measure(&self, query: &str) -> anyhow::Result<Measurement> {
        let mut command = self.command(query)?;
        command.args((self.options.warm_up > 0).then_some("--warm-up"));
        let answer = run(&mut command, None, self.options.timeout())?;
        serde_json::from_str(&answer).with_context(|| format!("run.py answered {answer}"))
    }

    /// The number of result rows, or an error if they differ from those in `csv`.
    pub(crate) fn compare(&self, query: &str, csv: &str) -> anyhow::Result<u64> {
        let expected = tempfile::NamedTempFile::new()?;
        std::fs::write(&expected, csv)?;
        let mut command = self.command(query)?;
        command.arg("--compare").arg(expected.path());
        let rows = run(&mut command, None, self.options.timeout())?;
        Ok(rows.trim().parse()?)
    }

    fn command(&self, query: &str) -> anyhow::Result<Command> {
        let root = &self.options.root;
        let mut command = Command::new(&self.python);
        command
            .arg(root.join("tests/bench/duckdb/run.py"))
            .arg(query_file(root, query).context("the query has no batch equivalent")?)
            .arg("--events")
            .arg(self.events.path())
            .arg("--side")
            .arg(self.side)
            .args(["--threads", &self.options.parallelism.to_string()]);
        Ok(command)
    }
}
