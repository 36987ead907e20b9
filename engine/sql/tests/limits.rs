//! Large statements are planned, and short ones that need excessive work are refused.

#![allow(clippy::unwrap_used)]

use std::fmt::Write;

use weir_connectors::CONNECTORS;
use weir_sql::{Session, SessionDefaults, parse_script};

const TABLES: &str = "CREATE TABLE v0 (a INT) WITH ('connector' = 'datagen');
    CREATE TABLE sink (a INT) WITH ('connector' = 'blackhole');";
/// For dropping the syntax trees.
const STACK_BYTES: usize = 64 << 20;

fn run(statements: &str) -> weir_sql::Result<()> {
    let script = format!("{TABLES}{statements}");
    let plan = move || {
        let mut session = Session::new(SessionDefaults::new(CONNECTORS))?;
        let statements = parse_script(&script)?;
        statements
            .iter()
            .try_for_each(|statement| session.execute(statement).map(drop))
    };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(plan).unwrap().join().unwrap()
}

#[track_caller]
fn assert_refused(statements: &str, parts: &[&str]) {
    let error = run(statements).unwrap_err().to_string();
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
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
        assert_refused(&script, &["the statement is too complex", "steps"]);
    }
}

#[test]
fn syntax_that_doubles_at_each_level_is_refused() {
    let alternatives = nested(30, "CASE a WHEN 1, 2 THEN @ END");
    assert_refused(
        &format!("EXPLAIN SELECT {alternatives} FROM v0"),
        &["too complex"],
    );
}

#[test]
fn parenthesized_joins_that_the_parser_reads_repeatedly_are_refused() {
    let join = |depth: usize, innermost: &str| {
        let level = |inner: String, _| format!("((SELECT 1 FROM {inner}) x CROSS JOIN v0 y)");
        let tables = (0..depth).fold(innermost.to_owned(), level);
        format!("EXPLAIN SELECT * FROM {tables}")
    };
    run(&join(4, "v0")).unwrap();
    let many_tables = list(2000, |n| format!("v0 t{n}"));
    assert_refused(&join(12, &many_tables), &["too complex"]);
}

#[test]
fn a_query_with_very_many_aggregate_calls_is_refused() {
    let calls = list(20_000, |n| format!("SUM(a + {n})"));
    assert_refused(&format!("EXPLAIN SELECT {calls} FROM v0"), &["too complex"]);
}

#[test]
#[ignore = "long: make test-full"]
fn long_chains_are_refused_even_if_commas_interrupt_them() {
    let calls = format!("SELECT {}a FROM v0", "MOD(a, 2) + ".repeat(100_000));
    let unions = "SELECT a, a FROM v0 UNION ALL ".repeat(20_000) + "SELECT a, a FROM v0";
    for statement in [calls, unions] {
        assert_refused(&statement, &["chains more than 5000 operators"]);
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
        run(&script).unwrap();
    }
}
