//! Steps of a process' wall clock, made by a library that is preloaded into that process only.

use std::path::PathBuf;
use std::process::Command;

use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::process::run_with_input;

use super::addresses::{replace_disk, three_job_managers};
use super::numbers::{WAIT, options};

/// The offset of the wall clock in the processes that get [`Self::environment`].
struct FakeClock {
    library: PathBuf,
    offset: PathBuf,
}

impl FakeClock {
    fn new(cluster: &Cluster, offset_seconds: i64) -> Self {
        let clock = Self {
            library: cluster.dir.path().join("clock_offset.so"),
            offset: cluster.dir.path().join("clock_offset"),
        };
        let mut compile = Command::new("cc");
        compile.args(["-std=c23", "-shared", "-fPIC", "-x", "c", "-", "-o"]);
        let source = include_str!("clock_offset.c");
        let compiled = run_with_input(compile.arg(&clock.library), source, WAIT).unwrap();
        assert!(compiled.status.success(), "{compiled:?}");
        clock.set(offset_seconds);
        clock
    }

    fn set(&self, offset_seconds: i64) {
        let next = self.offset.with_extension("next");
        std::fs::write(&next, offset_seconds.to_string()).unwrap();
        std::fs::rename(next, &self.offset).unwrap();
    }

    fn environment(&self) -> Vec<(String, String)> {
        let variables = [
            ("LD_PRELOAD", &self.library),
            ("CLOCK_OFFSET_FILE", &self.offset),
        ];
        Vec::from(variables.map(|(key, path)| (key.to_owned(), path.display().to_string())))
    }
}

/// Sets the task manager's clock back while a job prints rows.
fn keeps_printing(source_options: &str, sink_options: &str) {
    let mut cluster = Cluster::start(ClusterOptions {
        proxied: false,
        ..options(1, 0)
    })
    .unwrap();
    let clock = FakeClock::new(&cluster, 0);
    cluster.use_environment(clock.environment());
    cluster.add_task_manager().unwrap();
    let script = format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', {source_options});
         CREATE TABLE console (n BIGINT) WITH ('connector' = 'print' {sink_options});
         INSERT INTO console SELECT n FROM numbers;"
    );
    cluster.submit(&script, &[]).unwrap();
    let log = || cluster.process(Role::TaskManager(0)).log_text();
    let printed = || log().matches("+I[").count();
    for offset in [0, -600] {
        clock.set(offset);
        // Several rounds, because one batch may be under way.
        for _ in 0..3 {
            let before = printed();
            let more = || (printed() > before).then_some(());
            eventually("more rows are printed", WAIT, more).unwrap();
        }
    }
}

#[test]
fn a_limited_sink_ignores_a_clock_that_is_set_back() {
    keeps_printing(
        "'rows-per-second' = '1000000000'",
        ", 'sink.rows-per-second' = '10000'",
    );
}

#[test]
fn a_paced_source_ignores_a_clock_that_is_set_back() {
    keeps_printing("'rows-per-second' = '10'", "");
}

#[test]
#[ignore = "long: make test-full"]
fn a_disk_can_be_replaced_after_the_clock_was_set_back() {
    let mut cluster = three_job_managers();
    cluster.use_environment(FakeClock::new(&cluster, 3600).environment());
    replace_disk(&mut cluster, 2);
    cluster.use_environment(Vec::new());
    replace_disk(&mut cluster, 2);
}
