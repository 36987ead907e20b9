//! Nexmark's queries on three job managers and two task managers give Flink's rows, at every parallelism.

use std::path::Path;
use std::time::Duration;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::nexmark::{Query, prelude, queries, statement_set, unpack_events, wrong_answers};

/// Of one job with all queries: at parallelism 1 a single thread runs them.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Runs these queries as one job; what is wrong, with the query's name.
fn run(
    cluster: &Cluster,
    events: &Path,
    queries: &[(&str, &Query)],
    parallelism: u32,
) -> Vec<String> {
    let dir = cluster.dir.path();
    let folder = dir.join(format!("answers-{parallelism}-{}", queries.len()));
    std::fs::create_dir_all(&folder).unwrap();
    let script = format!(
        "SET 'execution.checkpointing.dir' = 'file://{}';\n{}{}",
        dir.join("checkpoints").display(),
        prelude(events),
        statement_set(queries, &folder)
    );
    let finished = cluster
        .submit(&script, &["--parallelism", &parallelism.to_string()])
        .and_then(|job| cluster.wait_for_state(&job, "FINISHED", TIMEOUT));
    let error = match (finished, queries) {
        (Ok(_), _) => return wrong_answers(queries, &folder),
        (Err(error), [(name, _)]) => return vec![format!("{name}: {error:#}")],
        (Err(error), _) => error,
    };
    // A job's error need not say which query it comes from: the first that fails alone, too.
    let mut alone = queries
        .chunks(1)
        .map(|query| run(cluster, events, query, parallelism));
    let found = alone.find(|wrong| !wrong.is_empty()).unwrap_or_default();
    [vec![format!("all in one job: {error:#}")], found].concat()
}

#[test]
#[ignore = "long: make test-full"]
fn three_job_managers_and_two_task_managers_give_flinks_rows() {
    let options = ClusterOptions {
        job_managers: 3,
        task_managers: 2,
        slots: 4,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    let events = unpack_events(cluster.dir.path()).unwrap();
    let mut failures = Vec::new();
    for parallelism in [1, 2, 4] {
        let wrong = run(&cluster, &events, &queries(), parallelism);
        failures.extend(
            wrong
                .iter()
                .map(|it| format!("parallelism {parallelism}, {it}")),
        );
    }
    if !failures.is_empty() {
        let logs = cluster.keep_logs();
        panic!("logs in {}:\n{}", logs.display(), failures.join("\n"));
    }
}
