//! All of Nexmark's queries as one job that is killed twice, and goes on from its newest checkpoint at another parallelism: the rows are Flink's.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use weir_tests::eventually::eventually;
use weir_tests::nexmark::{prelude, queries, statement_set, unpack_events, wrong_answers};
use weir_tests::process::{Process, run, weir};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Each run finds one part more of the events. The first two runs wait for others, and are killed.
const PARTS: usize = 3;

struct Place {
    folder: tempfile::TempDir,
    lines: Vec<String>,
}

impl Place {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let events = unpack_events(folder.path()).unwrap();
        let text = fs::read_to_string(&events).unwrap();
        fs::create_dir(folder.path().join("events")).unwrap();
        Self {
            folder,
            lines: text.lines().map(str::to_owned).collect(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn add_part(&self, part: usize) {
        let length = self.lines.len().div_ceil(PARTS);
        let lines = self.lines.chunks(length).nth(part).unwrap();
        // Not visible before it is whole.
        let (hidden, path) = (self.path("part"), self.path(&format!("events/{part}.json")));
        fs::write(&hidden, lines.join("\n") + "\n").unwrap();
        fs::rename(hidden, path).unwrap();
    }

    /// One job of all queries.
    fn script(&self, from: Option<&Path>, waits: bool) -> String {
        let mut script = format!(
            "SET 'execution.checkpointing.dir' = 'file://{}'; SET 'execution.checkpointing.interval' = '1 s';\n",
            self.path("checkpoints").display()
        );
        if let Some(from) = from {
            let from = from.display();
            writeln!(script, "SET 'execution.state-recovery.path' = '{from}';").unwrap();
        }
        let events = prelude(&self.path("events"));
        let watched = "'connector'='filesystem', 'source.monitor-interval' = '1 h'";
        script += &match waits {
            true => events.replace("'connector'='filesystem'", watched),
            false => events,
        };
        script + &statement_set(&queries(), self.folder.path())
    }
}

/// The newest checkpoint of all jobs that there were, with its number: a job that goes on counts on.
fn newest_checkpoint(folder: &Path) -> Option<(u64, PathBuf)> {
    let jobs = fs::read_dir(folder).into_iter().flatten().flatten();
    let entries = jobs.flat_map(|job| fs::read_dir(job.path()).into_iter().flatten().flatten());
    let checkpoints = entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let number = name.strip_prefix("chk-")?.parse().ok()?;
        let path = entry.path();
        path.join("_metadata").exists().then_some((number, path))
    });
    checkpoints.max()
}

#[test]
#[ignore = "long: make test-full"]
fn a_killed_job_goes_on_at_another_parallelism() {
    let place = Place::new();
    let script = place.path("script.sql");
    let mut from: Option<(u64, PathBuf)> = None;
    for (part, parallelism) in ["1", "2"].into_iter().enumerate() {
        place.add_part(part);
        let restored = from.as_ref().map(|(_, path)| path.as_path());
        fs::write(&script, place.script(restored, true)).unwrap();
        let mut command = weir();
        command
            .args(["sql", "--quiet", "--parallelism", parallelism])
            .arg(&script);
        let log = place.path(&format!("{part}.log"));
        let mut process = Process::start(&mut command, &log).unwrap();
        let before = from.map_or(0, |(number, _)| number);
        let newest = || newest_checkpoint(&place.path("checkpoints"));
        eventually("two more checkpoints", TIMEOUT, || {
            assert!(process.is_running(), "{}", process.log_text());
            newest().filter(|(number, _)| *number >= before + 2)
        })
        .unwrap_or_else(|error| panic!("{error}: {}", process.log_text()));
        process.kill_9();
        from = newest();
    }
    place.add_part(2);
    let restored = from.as_ref().map(|(_, path)| path.as_path());
    fs::write(&script, place.script(restored, false)).unwrap();
    let mut command = weir();
    command
        .args(["sql", "--quiet", "--parallelism", "3"])
        .arg(&script);
    let output = run(&mut command, TIMEOUT).unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    let failures = wrong_answers(&queries(), place.folder.path());
    if !failures.is_empty() {
        let folder = place.folder.keep();
        panic!("files in {}:\n{}", folder.display(), failures.join("\n"));
    }
}
