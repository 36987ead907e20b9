//! Large statements are planned, and short ones that need excessive work are refused.

use std::fmt::Write;
use std::time::Duration;

use weir_proto::transport::connect;
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::said::{Said, weir_says_to};

const TABLES: &str = "CREATE TABLE v0 (a INT) WITH ('connector' = 'datagen');
    CREATE TABLE sink (a INT) WITH ('connector' = 'blackhole');";

fn run(statements: &str) -> Said {
    weir_says_to(&["sql"], &format!("{TABLES}{statements}"))
}

/// Views v1 to v`count`. `query` names the previous view as `@`.
fn views(count: usize, query: &str) -> String {
    let mut script = String::new();
    for number in 1..=count {
        let query = query.replace('@', &format!("v{}", number - 1));
        writeln!(script, "CREATE VIEW v{number} AS {query};").unwrap();
    }
    script
}

/// `template` with itself in the place of `@`.
fn nested(depth: usize, template: &str) -> String {
    (0..depth).fold("a".to_owned(), |inner, _| template.replace('@', &inner))
}

fn list(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(", ")
}

const DOUBLING: &str = "SELECT a FROM @ UNION ALL SELECT a FROM @";

#[test]
fn views_and_with_queries_that_double_at_each_level_are_refused() {
    let self_join = "SELECT l.a FROM @ l JOIN @ r ON l.a = r.a";
    let with = list(40, |n| {
        format!(
            "v{} AS ({})",
            n + 1,
            DOUBLING.replace('@', &format!("v{n}"))
        )
    });
    for script in [
        views(25, DOUBLING) + "EXPLAIN SELECT * FROM v25",
        views(16, self_join) + "EXPLAIN SELECT * FROM v16",
        format!("EXPLAIN WITH {with} SELECT * FROM v40 ORDER BY a"),
    ] {
        run(&script).refuses(&["the statement is too complex", "steps"]);
    }
}

#[test]
fn syntax_that_doubles_at_each_level_is_refused() {
    let alternatives = nested(30, "CASE a WHEN 1, 2 THEN @ END");
    run(&format!("EXPLAIN SELECT {alternatives} FROM v0")).refuses(&["too complex"]);
}

#[test]
fn parenthesized_joins_that_the_parser_reads_repeatedly_are_refused() {
    let join = |depth: usize, innermost: &str| {
        let level = |inner: String, _| format!("((SELECT 1 FROM {inner}) x CROSS JOIN v0 y)");
        let tables = (0..depth).fold(innermost.to_owned(), level);
        format!("EXPLAIN SELECT * FROM {tables}")
    };
    assert!(run(&join(4, "v0")).fine().contains("Source"));
    let many_tables = list(2000, |n| format!("v0 t{n}"));
    run(&join(12, &many_tables)).refuses(&["too complex"]);
}

#[test]
fn a_query_with_very_many_aggregate_calls_is_refused() {
    let calls = list(20_000, |n| format!("SUM(a + {n})"));
    run(&format!("EXPLAIN SELECT {calls} FROM v0")).refuses(&["too complex"]);
}

#[test]
fn long_chains_are_refused_even_if_commas_interrupt_them() {
    let calls = format!("SELECT {}a FROM v0", "MOD(a, 2) + ".repeat(100_000));
    let unions = "SELECT a, a FROM v0 UNION ALL ".repeat(20_000) + "SELECT a, a FROM v0";
    for statement in [calls, unions] {
        run(&statement).refuses(&["chains more than 5000 operators"]);
    }
}

#[test]
fn large_ordinary_statements_are_within_the_budget() {
    let computed = list(4000, |n| format!("c{n} AS a + {n}"));
    let branches = (0..200).map(|n| format!("SELECT a + {n}, a FROM v0 WHERE a > {n}"));
    let inserts = (0..900).map(|n| format!("INSERT INTO sink SELECT a FROM v0 WHERE a = {n};"));
    for script in [
        format!(
            "CREATE TABLE wide (a INT, {computed}) WITH ('connector' = 'datagen');
             EXPLAIN SELECT * FROM wide"
        ),
        format!(
            "EXPLAIN {}",
            branches.collect::<Vec<_>>().join(" UNION ALL ")
        ),
        format!(
            "EXPLAIN SELECT a FROM v0 WHERE a IN ({})",
            list(10_000, |n| n.to_string())
        ),
        views(60, "SELECT a + 1 AS a FROM @ WHERE a > 0") + "EXPLAIN SELECT * FROM v60",
        format!(
            "EXPLAIN STATEMENT SET BEGIN {} END",
            inserts.collect::<String>()
        ),
        views(6, DOUBLING) + "EXPLAIN SELECT * FROM v6",
    ] {
        assert!(run(&script).fine().contains("Source"));
    }
}

#[test]
fn the_job_manager_stops_planning_when_the_client_disconnects() {
    let options = ClusterOptions {
        job_managers: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    cluster.leader().unwrap();
    let explains = "EXPLAIN INSERT INTO sink SELECT a FROM v8;".repeat(5000);
    let script = format!("{TABLES}{}{explains}", views(8, DOUBLING));
    let request = v1::SubmitJobRequest {
        request_id: "abandoned".to_owned(),
        program: Some(v1::submit_job_request::Program::SqlScript(script)),
        ..Default::default()
    };
    // After an early disconnect the planner never starts, so each attempt waits longer.
    let mut delay = Duration::from_millis(100);
    eventually("planning is stopped", Duration::from_secs(60), || {
        // Dropping the runtime closes the connection.
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let mut client = JobServiceClient::new(connect(&cluster.addresses[0], None).unwrap());
            let call = client.submit_job(request.clone());
            tokio::time::timeout(delay, call).await.ok();
        });
        delay = (delay * 2).min(Duration::from_secs(20));
        cluster
            .logs_contain("its client disconnected")
            .then_some(())
    })
    .unwrap();
}
