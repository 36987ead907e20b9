//! An updating join whose state has a time to live, under constant load: memory and state on disk have to stay as large as they are.
//!
//! Both inputs are aggregations, so both are updated; each key has four rows on either side and then never comes again. One process, `weir sql`,
//! runs it all; what it holds is asked of the kernel and of its folders.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::process::Process;
use crate::table::markdown;
use anyhow::Context;
use clap::Args;
use serde::Serialize;

/// Between two looks.
const PAUSE: Duration = Duration::from_secs(5);
/// More than this is growth, of the last third over the one before.
const TOLERANCE: f64 = 0.15;

/// Checks that the state of a join with a TTL stops growing.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The binary `weir`.
    #[arg(long)]
    weir: PathBuf,
    /// How long it runs.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// 'table.exec.state.ttl'
    #[arg(long, default_value_t = 10)]
    ttl_seconds: u64,
    /// On each side of the join.
    #[arg(long, default_value_t = 10_000)]
    rows_per_second: u64,
    /// Of the figures, as JSON.
    #[arg(long)]
    output: Option<PathBuf>,
}

/// One of the figures that were looked at.
type Figure = fn(&Look) -> f64;

/// What there is at a moment.
#[derive(Debug, Clone, Copy, Serialize)]
struct Look {
    seconds: u64,
    memory_mb: f64,
    state_mb: f64,
    checkpoints_mb: f64,
}

pub fn main(arguments: Arguments) -> anyhow::Result<()> {
    let folder = tempfile::Builder::new().prefix("weir-ttl-").tempdir()?;
    let script = folder.path().join("join.sql");
    std::fs::write(&script, sql(&arguments, folder.path()))?;
    let log = folder.path().join("log");
    let mut command = Command::new(&arguments.weir);
    // The embedded cluster keeps its state in the folder for temporary files.
    command
        .args(["sql", "--quiet"])
        .arg(&script)
        .env("TMPDIR", folder.path());
    let process = Process::start(&mut command, &log)?;
    let started = Instant::now();
    let mut looks: Vec<Look> = Vec::new();
    println!("seconds  memory MB  state MB  checkpoints MB");
    while started.elapsed() < Duration::from_secs(arguments.seconds) {
        std::thread::sleep(PAUSE);
        let memory_mb = process.usage().rss_mb().with_context(|| {
            let said = std::fs::read_to_string(&log).unwrap_or_default();
            format!("the job has ended: {said}")
        })?;
        let look = Look {
            seconds: started.elapsed().as_secs(),
            memory_mb,
            state_mb: megabytes(folder.path(), &|path| !path.ends_with("checkpoints")),
            checkpoints_mb: megabytes(&folder.path().join("checkpoints"), &|_| true),
        };
        println!(
            "{:7}  {:9.1}  {:8.1}  {:14.1}",
            look.seconds, look.memory_mb, look.state_mb, look.checkpoints_mb
        );
        looks.push(look);
    }
    if let Some(output) = &arguments.output {
        std::fs::write(output, serde_json::to_string_pretty(&looks)?)?;
    }
    verdict(&looks)
}

fn sql(arguments: &Arguments, folder: &Path) -> String {
    let table = |name: &str| {
        format!(
            "CREATE TABLE {name} (n BIGINT, k AS n / 4) WITH ('connector' = 'datagen', 'rows-per-second' = '{}', \
             'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '1000000000000');",
            arguments.rows_per_second
        )
    };
    format!(
        "SET 'table.exec.state.ttl' = '{} s';\n\
         SET 'execution.checkpointing.interval' = '5 s';\n\
         SET 'execution.checkpointing.dir' = 'file://{}/checkpoints';\n\
         {}\n{}\n\
         CREATE TABLE joined (k BIGINT, a BIGINT, b BIGINT) WITH ('connector' = 'blackhole');\n\
         INSERT INTO joined SELECT a.k, a.s, b.s FROM (SELECT k, SUM(n) AS s FROM a GROUP BY k) AS a \
         JOIN (SELECT k, SUM(n) AS s FROM b GROUP BY k) AS b ON a.k = b.k;\n",
        arguments.ttl_seconds,
        folder.display(),
        table("a"),
        table("b"),
    )
}

/// Of all files below a folder; those that go away meanwhile do not count.
fn megabytes(folder: &Path, counts: &dyn Fn(&Path) -> bool) -> f64 {
    let Ok(entries) = std::fs::read_dir(folder) else {
        return 0.0;
    };
    let sizes = entries.filter_map(Result::ok).map(|entry| {
        let path = entry.path();
        match entry.metadata() {
            Ok(found) if found.is_dir() && counts(&path) => megabytes(&path, counts),
            Ok(found) if found.is_file() => found.len() as f64 / f64::from(1 << 20),
            _ => 0.0,
        }
    });
    sizes.sum()
}

/// Compares the means of the last two thirds.
fn verdict(looks: &[Look]) -> anyhow::Result<()> {
    let third = looks.len() / 3;
    anyhow::ensure!(third > 0, "too short to say anything");
    let mean = |looks: &[Look], of: fn(&Look) -> f64| {
        looks.iter().map(of).sum::<f64>() / looks.len() as f64
    };
    let all: [(&str, Figure); 3] = [
        ("Memory", |look| look.memory_mb),
        ("State on disk", |look| look.state_mb),
        ("Checkpoints", |look| look.checkpoints_mb),
    ];
    let (mut grown, mut rows) = (Vec::new(), Vec::new());
    for (what, of) in all {
        let before = mean(&looks[third..2 * third], of);
        let last = mean(&looks[2 * third..], of);
        rows.push(vec![
            what.to_owned(),
            format!("{before:.1}"),
            format!("{last:.1}"),
        ]);
        if last > before * (1.0 + TOLERANCE) {
            grown.push(what);
        }
    }
    let header = [
        "Average (MB)",
        "Second third of the run",
        "Last third of the run",
    ];
    print!("{}", markdown(&header, 1, &rows));
    anyhow::ensure!(grown.is_empty(), "it grows: {}", grown.join(", "));
    Ok(())
}
