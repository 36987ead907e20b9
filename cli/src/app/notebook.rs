//! Notebooks as application code, and `weir app import`. The Python package does the conversions.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Value, json};
use weir_common::config::Config;
use weir_common::problem::{Place, Problem};
use weir_session::Cluster;

use super::args::ImportArgs;
use super::text::wrapped;
use crate::client::jobs::has_ended;
use crate::code::python::{Tool, items, text};
use crate::output::terminal::{notice, print};

/// A Jupyter notebook or a Zeppelin note, converted to a script.
pub struct Notebook {
    path: PathBuf,
    converted: Value,
}

pub fn is_notebook(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    extension.eq_ignore_ascii_case("ipynb") || extension.eq_ignore_ascii_case("zpln")
}

impl Notebook {
    /// With `executes`, its cells run against a session that records their statements. Otherwise, these come from their text.
    pub fn convert(config: &Config, path: &Path, executes: bool) -> anyhow::Result<Self> {
        let mut request = json!({ "command": "convert", "path": path.to_string_lossy() });
        if executes {
            let binary = std::env::current_exe().context("cannot find the weir binary")?;
            request["command"] = "execute".into();
            request["binary"] = binary.to_string_lossy().into();
        }
        Ok(Self {
            path: path.to_owned(),
            converted: Tool::new(config).call(&request)?,
        })
    }

    pub fn script(&self) -> String {
        text(&self.converted["script"])
    }

    /// The Python code that the script's functions need. Null if there is none.
    pub fn functions(&self) -> Value {
        self.converted["functions"].clone()
    }

    /// Objects with the keys `cell`, `line`, `text` and `reason`.
    pub fn skipped(&self) -> &Value {
        &self.converted["skipped"]
    }

    pub fn list_skipped(&self) {
        for warning in items(&self.converted["warnings"]) {
            notice(&format!("warning: {}", text(warning)));
        }
        let skipped = items(self.skipped());
        if !skipped.is_empty() {
            notice(&format!("Skipped in {}:", self.path.display()));
        }
        for item in skipped {
            let place = match item["line"].as_u64() {
                Some(line) => format!("cell {}, line {line}", item["cell"]),
                None => format!("cell {}", item["cell"]),
            };
            let (reason, start) = (text(&item["reason"]), text(&item["text"]));
            notice(&format!("  {place}: {reason}: {start}"));
        }
    }

    /// Names the jobs of the notebook's cells that would write beside the application.
    pub async fn warn_of_running_jobs(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let started = Vec::from_iter(items(&self.converted["jobs"]).iter().map(text));
        if started.is_empty() {
            return Ok(());
        }
        for job in cluster.list_jobs().await? {
            if !has_ended(&job) && started.contains(&job.job_id) {
                let id = job.job_id;
                notice(&format!(
                    "warning: job {id}, from this notebook or a copy of it, is still running; if it writes to the same tables, run `weir job cancel {id}`"
                ));
            }
        }
        Ok(())
    }

    /// Replaces the script's line number at the start of a planner error with the cell and its line.
    pub fn relocate(&self, mut problem: Problem) -> anyhow::Error {
        let origins = items(&self.converted["origins"]);
        let mut cell = String::new();
        if let Some(Place::Position { line, .. }) = &mut problem.place {
            let index = usize::try_from(line.saturating_sub(1)).unwrap_or(usize::MAX);
            if let Some(origin) = origins.get(index).or(origins.last()) {
                cell = format!("cell {}, ", origin[0]);
                *line = origin[1].as_u64().unwrap_or(*line);
            }
        }
        let text = format!("{}: {cell}{problem}", self.path.display());
        crate::output::errors::reported(text, problem)
    }
}

pub fn import(config: &Config, args: ImportArgs) -> anyhow::Result<()> {
    let output = args.output.unwrap_or(args.note.with_extension("ipynb"));
    let answer = Tool::new(config).call(&json!({
        "command": "import",
        "path": args.note.to_string_lossy(),
        "output": output.to_string_lossy(),
        "force": args.force,
    }))?;
    for warning in items(&answer["warnings"]) {
        notice(&wrapped(&format!("warning: {}", text(warning))));
    }
    print(output.display())
}
