//! What a job's graph warns of, and EXPLAIN PLAN_ADVICE.
#![allow(clippy::unwrap_used, clippy::panic)]

use weir_connectors::CONNECTORS;
use weir_sql::{Session, SessionDefaults, StatementResult, parse_script};

const TABLES: &str = "
    CREATE TABLE clicks (id INT, page STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');
    CREATE TABLE changes (id INT, page STRING) WITH ('connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'b:1', 'scan.startup.mode' = 'earliest-offset',
      'format' = 'debezium-json', 'debezium-json.whole-old-rows' = 'true');
    CREATE TABLE partitions (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'kafka', 'topic' = 't',
      'properties.bootstrap.servers' = 'b:1', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
    CREATE TABLE files (id INT, page STRING) WITH ('connector' = 'filesystem', 'path' = '/tmp/files', 'format' = 'json');
    CREATE TABLE by_page (page STRING, n BIGINT, at STRING, PRIMARY KEY (page) NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = 't',
      'properties.bootstrap.servers' = 'b:1', 'key.format' = 'json', 'value.format' = 'json');";

/// The warnings of the last statement.
fn warnings(script: &str) -> Vec<String> {
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let mut last = Vec::new();
    for statement in parse_script(&format!("{TABLES}{script}")).unwrap() {
        last = match session.execute(&statement).unwrap() {
            StatementResult::Job(job) => job.graph.warnings,
            StatementResult::Query(query) => query.graph.warnings,
            _ => Vec::new(),
        };
    }
    last
}

fn one(script: &str) -> String {
    let found = warnings(script);
    assert_eq!(found.len(), 1, "{found:?}");
    found[0].clone()
}

#[test]
fn state_that_only_grows_is_told_with_its_operator() {
    let group = one("SELECT page, COUNT(*) FROM clicks GROUP BY page");
    assert!(
        group.starts_with("GroupAggregate(groupBy=[page]"),
        "{group}"
    );
    assert!(
        group.contains("keeps every group in state indefinitely; SET 'table.exec.state.ttl'"),
        "{group}"
    );
    let join = one("SELECT a.id FROM clicks a JOIN clicks b ON a.id = b.id");
    assert!(
        join.contains("keeps all rows of its inputs in state indefinitely"),
        "{join}"
    );
    let running = one("SELECT SUM(id) OVER (PARTITION BY page ORDER BY ts) AS s FROM clicks");
    assert!(
        running.contains("keeps every partition in state indefinitely"),
        "{running}"
    );
    let sorted = one("SELECT SUM(id) OVER (PARTITION BY page ORDER BY id) AS s FROM clicks");
    assert!(
        sorted.contains("keeps all rows of its input in state indefinitely"),
        "{sorted}"
    );
    let pattern = one(
        "SELECT * FROM clicks MATCH_RECOGNIZE (PARTITION BY page ORDER BY ts MEASURES A.id AS id PATTERN (A B) DEFINE B AS B.id > 1)",
    );
    assert!(pattern.contains("WITHIN INTERVAL"), "{pattern}");
}

#[test]
fn state_that_is_bounded_is_not_told() {
    for bounded in [
        "SET 'table.exec.state.ttl' = '1 h'; SELECT page, COUNT(*) FROM clicks GROUP BY page",
        "SELECT page, COUNT(*) FROM files GROUP BY page",
        "SELECT COUNT(*) FROM clicks",
        "SELECT SUM(id) OVER (ORDER BY ts) AS s FROM clicks",
        "SELECT SUM(id) OVER (PARTITION BY page ORDER BY ts RANGE BETWEEN INTERVAL '1' HOUR PRECEDING AND CURRENT ROW) AS s FROM clicks",
        "SELECT page, COUNT(*) FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '1' HOUR)) GROUP BY page, window_start, window_end",
    ] {
        assert_eq!(warnings(bounded), [""; 0], "{bounded}");
    }
}

#[test]
fn partitions_that_may_be_silent_are_advice_but_no_warning() {
    let is_advised = |before: &str, query: &str| {
        let mut session = crate::plans::session(&format!("{TABLES}{before}"));
        let plan = crate::plans::explain(&mut session, &format!(", PLAN_ADVICE {query}"));
        plan.contains("if a partition of 'partitions' is idle, it holds back the watermark")
    };
    let query = "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE partitions, DESCRIPTOR(ts), INTERVAL '1' HOUR)) GROUP BY window_start, window_end";
    assert_eq!(warnings(query), [""; 0]);
    assert!(is_advised("", query));
    assert!(!is_advised("", "SELECT * FROM partitions"));
    for remedy in [
        "SET 'table.exec.source.idle-timeout' = '10 s';",
        "ALTER TABLE partitions SET ('scan.watermark.idle-timeout' = '10 s');",
        "ALTER TABLE partitions SET ('scan.watermark.advance-when-quiet' = '10 s');",
    ] {
        assert!(!is_advised(remedy, query), "{remedy}");
    }
}

#[test]
fn a_sink_that_refuses_updates_names_the_remedy_that_fits() {
    let error = |insert: &str| {
        let items = "CREATE TABLE items (page STRING, n BIGINT) WITH ('connector' = 'dynamodb', 'table-name' = 'items', 'aws.region' = 'eu-west-1');";
        let mut session = crate::plans::session(&format!("{TABLES}{items}"));
        crate::plans::run(&mut session, insert).unwrap_err()
    };
    let unkeyed = error("INSERT INTO items SELECT page, COUNT(*) FROM clicks GROUP BY page");
    assert!(
        unkeyed.contains("declare a PRIMARY KEY in table 'items'"),
        "{unkeyed}"
    );
    for (given, missing) in [
        ("window_end", "window_start"),
        ("window_start", "window_end"),
    ] {
        let partial = error(&format!(
            "INSERT INTO files SELECT MAX(id), page FROM TUMBLE(TABLE clicks, DESCRIPTOR(ts), INTERVAL '1' HOUR) GROUP BY page, {given}"
        ));
        assert!(
            partial.contains(&format!("add {missing} to GROUP BY")),
            "{partial}"
        );
    }
}

#[test]
fn values_that_change_between_a_row_and_its_retraction_are_told() {
    let ignore = "SET 'table.optimizer.non-deterministic-update.strategy' = 'IGNORE';";
    let told = one(&format!("{ignore} SELECT id, UUID() AS u FROM changes"));
    assert!(
        told.starts_with("u = UUID() is non-deterministic"),
        "{told}"
    );
    assert_eq!(warnings("SELECT id, UUID() AS u FROM clicks"), [""; 0]);
    let ttl = "SET 'table.exec.state.ttl' = '1 h';";
    let grouped = "SELECT page, COUNT(*) AS n FROM clicks GROUP BY page";
    // The sink finds the row by its key.
    let by_key = format!("{ttl} INSERT INTO by_page SELECT page, n, UUID() FROM ({grouped})");
    assert_eq!(warnings(&by_key), [""; 0]);
    // What keeps one row a key does so without the time at which it was written.
    let replaced =
        format!("{ttl} INSERT INTO by_page SELECT page, id, CAST(NOW() AS STRING) FROM changes");
    assert_eq!(warnings(&replaced), [""; 0]);
    let deeper = format!(
        "{ttl} {ignore} SELECT u, COUNT(*) FROM (SELECT UUID() AS u, n FROM ({grouped})) GROUP BY u"
    );
    assert!(one(&deeper).contains("u = UUID()"));
    let looked_up = format!(
        "{ttl} {ignore} SELECT c.id, f.page FROM (SELECT *, PROCTIME() AS p FROM changes) AS c JOIN files FOR SYSTEM_TIME AS OF c.p AS f ON c.id = f.id"
    );
    let told = warnings(&looked_up);
    assert!(
        told.iter()
            .any(|advice| advice.starts_with("the lookup in 'files'")),
        "{told:?}"
    );
}

/// A session with more tables, whose changes are not normalized.
fn with_changelogs() -> Session {
    let kafka = "'connector' = 'kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'b:1', 'scan.startup.mode' = 'earliest-offset', 'format' = 'debezium-json'";
    crate::plans::session(&format!(
        "{TABLES}
        SET 'table.exec.source.cdc-events-duplicate' = 'false';
        CREATE TABLE stamped (id INT, page STRING, seen AS NOW(), p AS PROCTIME(), topic STRING METADATA VIRTUAL,
          `offset` BIGINT METADATA VIRTUAL, PRIMARY KEY (id) NOT ENFORCED) WITH ({kafka});
        CREATE TABLE log (page STRING, n BIGINT, at STRING) WITH ({kafka});
        CREATE TABLE shown (id INT, u STRING) WITH ('connector' = 'print');"
    ))
}

#[test]
fn a_retraction_that_would_miss_its_row_is_refused() {
    for query in [
        "SELECT id, UUID() FROM changes",
        "SELECT id, UNIX_TIMESTAMP() FROM changes",
        "SELECT id FROM changes WHERE RAND() < 0.5",
        "SELECT id FROM stamped TABLESAMPLE BERNOULLI (50)",
        "SELECT seen, COUNT(*) FROM stamped GROUP BY seen",
        "SELECT MAX(`offset`) FROM stamped",
        "SELECT a.id FROM changes a LEFT JOIN clicks b ON a.id = b.id AND a.id + b.id > RAND()",
        "INSERT INTO by_page SELECT UUID(), COUNT(*), 'x' FROM clicks GROUP BY page",
    ] {
        let error = crate::plans::run(&mut with_changelogs(), query).unwrap_err();
        assert!(
            error.contains("retraction") && error.contains("'IGNORE'"),
            "{query}: {error}"
        );
    }
}

#[test]
fn rows_are_stored_only_if_their_retractions_need_them() {
    let counts =
        "SELECT page, COUNT(*), CAST(CURRENT_TIMESTAMP AS STRING) FROM clicks GROUP BY page";
    let looked_up = |kind: &str| {
        format!(
            "INSERT INTO shown SELECT s.id, f.page FROM stamped s {kind} JOIN files FOR SYSTEM_TIME AS OF s.p AS f ON s.id = f.id"
        )
    };
    for (statement, is_stored) in [
        (format!("INSERT INTO by_page {counts}"), false),
        (format!("INSERT INTO log {counts}"), true),
        ("SELECT COUNT(*), NOW() FROM clicks".to_owned(), true),
        ("SELECT id, `offset` FROM stamped".to_owned(), false),
        (
            "SELECT topic, COUNT(*) FROM stamped GROUP BY topic".to_owned(),
            false,
        ),
        (
            "INSERT INTO shown SELECT id, UUID() FROM changes".to_owned(),
            false,
        ),
        (looked_up("LEFT"), false),
        // The match may be gone when the row is deleted.
        (looked_up("INNER"), true),
    ] {
        let text = crate::plans::explain(&mut with_changelogs(), &statement);
        assert!(text.contains("Sink"), "{text}");
        assert_eq!(text.contains("ChangelogNormalize"), is_stored, "{text}");
    }
}

#[test]
fn the_result_for_no_rows_comes_early_only_where_it_is_safe() {
    use weir_proto::v1::group_aggregate::EmptyResult::{AtEnd, FromStart, WhenEmptied};
    use weir_proto::v1::operator::Kind;
    let total = "(SELECT COUNT(*) FROM changes)";
    for (query, expected) in [
        ("SELECT COUNT(*) FROM clicks".to_owned(), AtEnd),
        ("SELECT COUNT(*) FROM changes".to_owned(), WhenEmptied),
        (
            "SELECT VAR_POP(id), STDDEV_POP(id * 1e0) FROM changes".to_owned(),
            WhenEmptied,
        ),
        (
            "SELECT COALESCE(VAR_POP(id), 0) / COUNT(*) FROM changes".to_owned(),
            AtEnd,
        ),
        ("SELECT 100 / COUNT(*) FROM changes".to_owned(), AtEnd),
        (
            "SELECT (SELECT COUNT(*) FROM files) FROM clicks".to_owned(),
            AtEnd,
        ),
        (
            format!("SELECT id FROM clicks WHERE {total} = 0"),
            FromStart,
        ),
        (format!("SELECT id / {total} FROM clicks"), AtEnd),
        (
            format!("SELECT COALESCE(id / {total}, 0) FROM clicks"),
            AtEnd,
        ),
        (
            "SELECT COUNT(*) FROM changes GROUP BY ROLLUP (id)".to_owned(),
            WhenEmptied,
        ),
        (
            format!("SELECT id / NULLIF({total}, 0) FROM clicks"),
            FromStart,
        ),
    ] {
        let mut session = crate::plans::session(TABLES);
        let statement = parse_script(&query).unwrap().remove(0);
        let StatementResult::Query(planned) = session.execute(&statement).unwrap() else {
            panic!("{query} is no query");
        };
        let operators = planned
            .graph
            .vertices
            .iter()
            .flat_map(|vertex| &vertex.chain);
        let modes = operators.filter_map(|operator| match &operator.kind {
            Some(Kind::GroupAggregate(spec)) => Some(spec.empty_result()),
            _ => None,
        });
        assert_eq!(Vec::from_iter(modes), [expected], "{query}");
    }
}

#[test]
fn only_a_division_that_would_fail_waits_for_a_match() {
    use weir_proto::v1::operator::Kind;
    for (rest, waits) in [
        ("id / n FROM counted", true),
        ("COALESCE(MOD(id, n), 0) FROM counted", true),
        ("id FROM counted WHERE id * 1.0 / (2 * n) > 1", true),
        ("id / n FROM counted WHERE n < 9", true),
        ("id / n FROM counted WHERE n > 0", false),
        ("id FROM counted WHERE n = 0 OR id / n > 1", false),
        (
            "id / NULLIF(n, 0), id / (n + 1), n / id FROM counted",
            false,
        ),
        ("CAST(id AS DOUBLE) / n FROM counted", false),
        (
            "IF(n > 0, id / n, 0), CASE WHEN n = 0 THEN 0 ELSE id / n END FROM counted",
            false,
        ),
    ] {
        let query = format!(
            "WITH counted AS (SELECT id, n FROM clicks c, LATERAL (SELECT COUNT(*) AS n FROM changes WHERE id = c.id)) SELECT {rest}"
        );
        let planned = crate::plans::run(&mut crate::plans::session(TABLES), &query).unwrap();
        let StatementResult::Query(planned) = planned else {
            panic!("{query} is no query");
        };
        let mut operators = planned
            .graph
            .vertices
            .iter()
            .flat_map(|vertex| &vertex.chain);
        let found = operators
            .any(|it| matches!(&it.kind, Some(Kind::Calc(calc)) if calc.provisional.is_some()));
        assert_eq!(found, waits, "{rest}");
    }
}

#[test]
fn explain_shows_the_advice() {
    let explained = |query: &str| {
        let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
        let mut text = String::new();
        for statement in parse_script(&format!("{TABLES} EXPLAIN PLAN_ADVICE {query}")).unwrap() {
            if let StatementResult::Rows { rows, .. } = session.execute(&statement).unwrap() {
                text = rows[0][0].clone().unwrap();
            }
        }
        text
    };
    let grouped = explained("SELECT page, COUNT(*) FROM clicks GROUP BY page");
    assert!(
        grouped.contains("\nadvice[1]: [WARNING] GroupAggregate("),
        "{grouped}"
    );
    let running = explained("SELECT SUM(id) OVER (PARTITION BY page ORDER BY ts) AS s FROM clicks");
    assert!(
        running.contains(" state=[an accumulator a partition]"),
        "{running}"
    );
    assert!(explained("SELECT page FROM clicks").ends_with("\nNo available advice...\n"));
}

#[test]
fn a_timestampadd_bound_makes_an_interval_join_only_if_the_statement_needs_one() {
    let join = "FROM clicks a LEFT JOIN clicks b ON a.id = b.id \
                AND b.ts BETWEEN a.ts AND TIMESTAMPADD(MINUTE, 2, a.ts)";
    let regular = warnings(&format!("SELECT a.id, b.page {join}")).join("\n");
    assert!(
        regular.contains("keeps all rows of its inputs"),
        "{regular}"
    );
    assert!(regular.contains("uses TIMESTAMPADD"), "{regular}");
    let append_only = warnings(&format!("INSERT INTO files SELECT a.id, b.page {join}")).join("\n");
    assert!(!append_only.contains("keeps"), "{append_only}");
}

#[test]
fn a_time_zone_that_only_a_jvm_option_names_is_refused() {
    let script =
        "SET 'env.java.opts.all' = '-Xss4m -Duser.timezone=Asia/Tokyo'; SELECT * FROM files";
    let mut session = Session::new(SessionDefaults::new(CONNECTORS)).unwrap();
    let statements = parse_script(&format!("{TABLES}{script}")).unwrap();
    let error = statements
        .iter()
        .find_map(|statement| session.execute(statement).err());
    let expected = "set 'table.local-time-zone' to 'Asia/Tokyo', or to 'UTC'";
    assert_eq!(error.unwrap().hint.as_deref(), Some(expected));
    assert_eq!(
        warnings(&format!("SET 'table.local-time-zone' = 'UTC'; {script}")),
        [""; 0]
    );
}

#[test]
fn a_column_with_the_name_of_another_one_is_told() {
    let sink =
        "CREATE TABLE pairs (a INT, b INT) WITH ('connector' = 'blackhole'); INSERT INTO pairs";
    let crossed = one(&format!("{sink} SELECT id AS b, id + 1 AS a FROM clicks"));
    assert!(
        crossed.contains("`b` is written to column `a` and `a` is written to column `b`"),
        "{crossed}"
    );
    for query in [
        "(b, a) SELECT id AS b, id + 1 AS a",
        "SELECT id, id + 1 AS b",
    ] {
        assert_eq!(
            warnings(&format!("{sink} {query} FROM clicks")),
            Vec::<String>::new()
        );
    }
}

/// The warnings about the dead-letter table for the view `q`, which has one column.
fn letter_warnings(query: &str, from: &str) -> Vec<String> {
    let mut found = warnings(&format!(
        "CREATE TABLE letters (reason STRING) WITH ('connector' = 'print');
         CREATE TABLE results (v STRING) WITH ('connector' = 'print');
         SET 'table.exec.dead-letter-table' = 'letters';
         CREATE VIEW q AS SELECT CAST(v AS STRING) AS v FROM ({query}) AS t (v);
         INSERT INTO results SELECT v FROM {from}"
    ));
    found.retain(|warning| warning.contains("dead-letter"));
    found
}

/// Failing rows are held, unless every change is a row of the result.
fn uncovered(query: &str) -> Vec<String> {
    assert_eq!(letter_warnings(query, "q"), [""; 0], "{query}");
    letter_warnings(query, "TO_CHANGELOG(input => TABLE q)")
}

#[test]
fn an_expression_that_can_fail_on_updates_is_named_with_its_remedy() {
    for (query, expression, remedy) in [
        (
            "SELECT CAST(page AS INT) FROM changes",
            "CAST(page AS INT)",
            "TRY_CAST",
        ),
        (
            "SELECT id FROM changes WHERE 10 / id > 1",
            "10 / id",
            "NULLIF",
        ),
        (
            "SELECT CAST(MAX(page) AS INT) FROM clicks GROUP BY id",
            "AS INT)",
            "TRY_CAST",
        ),
        (
            "SELECT COUNT(*) / SUM(id) FROM clicks GROUP BY page",
            " / ",
            "NULLIF",
        ),
        (
            "SELECT JSON_OBJECTAGG(KEY page VALUE id) FROM changes",
            "JSON_OBJECTAGG in",
            "unique",
        ),
        (
            "SELECT JSON_VALUE(page, '$.a' ERROR ON ERROR) FROM changes",
            "JSON_VALUE(page",
            "ERROR clause",
        ),
        (
            "SELECT ELEMENT(SPLIT(page, ',')) FROM changes",
            "ELEMENT(",
            "CASE",
        ),
        (
            "SELECT (SELECT page FROM files) FROM clicks",
            "a scalar subquery",
            "one row",
        ),
        (
            "SELECT a.id FROM changes a JOIN clicks b ON a.id = b.id AND CAST(a.page AS INT) > b.id",
            "in the join condition",
            "TRY_CAST",
        ),
    ] {
        let found = uncovered(query);
        assert!(
            matches!(&found[..], [warning] if warning.contains(expression) && warning.contains(remedy)),
            "{query}: {found:?}"
        );
    }
}

#[test]
fn expressions_that_are_covered_or_cannot_fail_are_not_named() {
    for query in [
        "SELECT SUM(CAST(page AS INT)) FROM clicks GROUP BY id",
        "SELECT JSON_OBJECTAGG(KEY page VALUE ts) FROM clicks GROUP BY id",
        "SELECT SUM(id) / COUNT(*) + STDDEV_POP(id) + VAR_SAMP(id) + AVG(id) FROM changes GROUP BY page",
        "SELECT TRY_CAST(page AS INT) + id / 2 + 10 / NULLIF(id, 0) FROM changes",
        "SELECT CASE WHEN id > 0 THEN 10.0 / id END FROM changes",
        "SELECT 10 / id FROM changes WHERE id <> 0",
        "SELECT JSON_OBJECT('a' VALUE LPAD(page, 9, '0')) || JSON_VALUE(page, '$.a') FROM changes",
        "SELECT CAST(ARRAY[id] AS ARRAY<BIGINT>) FROM changes",
    ] {
        assert_eq!(uncovered(query), [""; 0], "{query}");
    }
}
