//! Which statements are read, and which are refused.

use super::tests::{error, parse};

/// What is read without complaint, whether it has a plan or not.
const TAKEN: &[&str] = &[
    "SELECT 1",
    "(SELECT 1) UNION ALL (SELECT 2)",
    "VALUES (1, 'a'), (2, 'b')",
    "WITH x AS (SELECT a FROM t) SELECT * FROM x",
    "SELECT DISTINCT a, b AS c, t.* FROM t WHERE a > 1 AND NOT (b <> 2 OR c IS NULL) ORDER BY a DESC LIMIT 10",
    "SELECT a FROM t UNION SELECT b FROM u EXCEPT SELECT c FROM v INTERSECT SELECT d FROM w",
    "SELECT a.b.c, a.b['k'], a.b[1].c FROM t",
    "SELECT `select`, `a``b` FROM `from`",
    "SELECT person.`dateTime`, auction.id FROM events",
    "SELECT COUNT(*) FILTER (WHERE price < 10), COUNT(DISTINCT a) FILTER (WHERE b) FROM t GROUP BY c HAVING COUNT(*) > 1",
    "SELECT a, SUM(b) FROM t GROUP BY GROUPING SETS ((a), ())",
    "SELECT a, SUM(b) FROM t GROUP BY CUBE (a, b), ROLLUP (c)",
    "SELECT CASE WHEN a = 1 THEN 'x' WHEN a = 2 THEN 'y' ELSE NULL END, CASE a WHEN 1 THEN 2 END FROM t",
    "SELECT CAST(a AS ROW<x INT, y ARRAY<STRING>>), CAST(b AS MAP<STRING, ARRAY<INT>>) FROM t",
    "SELECT TRY_CAST(a AS DECIMAL(10, 2)), CAST(b AS TIMESTAMP(3)), CAST(c AS TIMESTAMP_LTZ(3)), CAST(d AS STRING) FROM t",
    "SELECT TIMESTAMPDIFF(DAY, a, b), TIMESTAMPADD(HOUR, 1, a), EXTRACT(YEAR FROM a), FLOOR(a TO HOUR), CEIL(a TO DAY) FROM t",
    "SELECT FLOOR(a), CEIL(b), POSITION('a' IN b), TRIM(BOTH ' ' FROM a), SUBSTRING(a FROM 2 FOR 3), OVERLAY(a PLACING 'x' FROM 1) FROM t",
    "SELECT ARRAY[1, 2], MAP['a', 1, 'b', 2], ROW(1, 'a') FROM t",
    "SELECT DATE '2020-01-01', TIME '10:00:00', TIMESTAMP '2020-01-01 10:00:00.123', INTERVAL '10' SECOND, INTERVAL '1 10:00' DAY TO MINUTE",
    "SELECT CURRENT_TIMESTAMP, LOCALTIMESTAMP, CURRENT_DATE, NOW(), PROCTIME()",
    "SELECT a || b, a LIKE 'x%' ESCAPE '\\', a NOT LIKE 'b', a BETWEEN 1 AND 2, a IN (1, 2), a IS DISTINCT FROM b, a SIMILAR TO 'x' FROM t",
    "SELECT a % 2, -a, +b, a <> b, a != c FROM t -- comment\n /* another */",
    "SELECT EXISTS (SELECT 1 FROM u), a IN (SELECT b FROM u) FROM t",
    "SELECT ROW_NUMBER() OVER (PARTITION BY a ORDER BY b DESC) AS rn, SUM(x) OVER w FROM t WINDOW w AS (PARTITION BY a ORDER BY ts RANGE BETWEEN INTERVAL '1' HOUR PRECEDING AND CURRENT ROW)",
    "SELECT * FROM a JOIN b ON a.x = b.x LEFT JOIN c USING (x) CROSS JOIN d, e",
    "SELECT * FROM a FULL OUTER JOIN b ON a.x = b.x RIGHT JOIN c ON b.y = c.y",
    "SELECT * FROM t CROSS JOIN UNNEST(tags) AS u (tag)",
    "SELECT * FROM t, LATERAL TABLE(f(a)) AS u (x)",
    "SELECT * FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(ts), INTERVAL '2' SECOND))",
    "SELECT * FROM (SELECT a FROM (SELECT a FROM t) GROUP BY a)",
    "SELECT MAX(x) AS final FROM t",
    "INSERT INTO t SELECT * FROM u",
    "INSERT INTO default_catalog.default_database.t (a, `b`) SELECT a, b FROM u",
    "INSERT INTO t VALUES (1, 'a', TRUE, NULL), (2, 'b', FALSE, X'00ff')",
    "INSERT INTO t (SELECT a FROM u)",
    "INSERT INTO t SELECT a.x FROM a JOIN b ON a.x = b.x ON CONFLICT DO DEDUPLICATE",
    "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
    "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT x FROM b ON CONFLICT DO ERROR; END",
    "SELECT 1; QUIT;",
    "INSERT INTO t WITH x AS (SELECT 1) SELECT * FROM x",
    "EXECUTE INSERT INTO t SELECT 1",
    "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT 1; INSERT INTO b SELECT 2; END",
    "BEGIN STATEMENT SET; INSERT INTO a SELECT 1; INSERT INTO b SELECT 2; END;",
    "CREATE TABLE t (a INT) WITH ('connector' = 'print')",
    "create temporary table if not exists c.d.t (a int) with ('a.b' = 'it''s')",
    "CREATE TABLE t (a INT, `b` AS a + 1, p AS PROCTIME()) WITH ('connector' = 'x')",
    "CREATE TABLE t (a INT METADATA, b STRING METADATA FROM 'key' VIRTUAL, c BIGINT METADATA VIRTUAL COMMENT 'c')",
    "CREATE TABLE t (ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)",
    "CREATE TABLE t (a INT PRIMARY KEY NOT ENFORCED, b STRING NOT NULL COMMENT 'b')",
    "CREATE TABLE t (a INT, b INT, CONSTRAINT pk PRIMARY KEY (a, b) NOT ENFORCED) COMMENT 'x' PARTITIONED BY (a) WITH ('k' = 'v')",
    "CREATE TABLE t LIKE u",
    "CREATE TABLE t (x AS a + 1) WITH ('k' = 'v') LIKE u (EXCLUDING ALL INCLUDING GENERATED OVERWRITING OPTIONS)",
    "CREATE TABLE t (watermark INT, primary_key INT, `watermark for` INT)",
    "CREATE VIEW v AS SELECT 1",
    "CREATE TEMPORARY VIEW IF NOT EXISTS v (a, b) COMMENT 'c' AS SELECT 1, 2",
    "DROP TABLE t",
    "DROP TEMPORARY TABLE IF EXISTS t",
    "DROP VIEW v",
    "DROP TEMPORARY VIEW IF EXISTS v",
    "SHOW TABLES",
    "SHOW TABLES FROM default_database NOT LIKE 'a%'",
    "SHOW VIEWS",
    "SHOW CREATE TABLE t",
    "SHOW CREATE VIEW v",
    "SHOW COLUMNS IN t LIKE 'a%'",
    "SHOW FUNCTIONS",
    "SHOW USER FUNCTIONS",
    "SHOW CATALOGS",
    "SHOW DATABASES",
    "ALTER TABLE IF EXISTS c.d.t RENAME TO u",
    "ALTER TABLE t RENAME a TO b",
    "ALTER TABLE t SET ('a' = 'b', 'c' = 'd')",
    "ALTER TABLE t RESET ('a', 'b')",
    "ALTER TABLE t ADD a INT COMMENT 'x' FIRST",
    "ALTER TABLE t ADD (a INT NOT NULL AFTER b, `c` AS a + 1, m INT METADATA FROM 'k' VIRTUAL, PRIMARY KEY (a) NOT ENFORCED, WATERMARK FOR ts AS ts)",
    "ALTER TABLE t MODIFY (a BIGINT AFTER b, CONSTRAINT k PRIMARY KEY (a) NOT ENFORCED)",
    "ALTER TABLE t MODIFY WATERMARK FOR ts AS ts - INTERVAL '1' SECOND",
    "ALTER TABLE t DROP a",
    "ALTER TABLE t DROP (a, b)",
    "ALTER TABLE t DROP PRIMARY KEY",
    "ALTER TABLE t DROP CONSTRAINT k",
    "ALTER TABLE t DROP WATERMARK",
    "ALTER VIEW v RENAME TO w",
    "ALTER VIEW v AS SELECT 1",
    "ALTER DATABASE c.d SET ('a' = 'b')",
    "CREATE CATALOG IF NOT EXISTS c COMMENT 'x' WITH ('type' = 'generic_in_memory')",
    "CREATE DATABASE IF NOT EXISTS c.d COMMENT 'x' WITH ('a' = 'b')",
    "DROP CATALOG IF EXISTS c",
    "DROP DATABASE IF EXISTS c.d CASCADE",
    "DROP DATABASE d RESTRICT",
    "CREATE TABLE t WITH ('a' = 'b') AS SELECT 1 AS a",
    "CREATE TABLE IF NOT EXISTS t (b, a) WITH ('a' = 'b') AS SELECT 1 AS a, 2 AS b",
    "CREATE TABLE t (x INT, PRIMARY KEY (a) NOT ENFORCED) WITH ('a' = 'b') AS SELECT 1 AS a",
    "CREATE OR REPLACE TABLE t WITH ('a' = 'b') AS SELECT 1 AS a",
    "REPLACE TABLE t WITH ('a' = 'b') AS SELECT 1 AS a",
    "SHOW TABLES FROM c.d NOT ILIKE 'x%'",
    "SHOW DATABASES IN c LIKE 'x'",
    "SHOW CATALOGS LIKE 'x'",
    "SHOW FUNCTIONS LIKE 'x'",
    "SHOW PARTITIONS t",
    "SHOW CREATE CATALOG c",
    "SHOW FULL MODULES",
    "SHOW JARS",
    "ADD JAR '/opt/flink/lib/flink-sql-connector-kafka-4.0.1-2.0.jar'",
    "DESCRIBE CATALOG EXTENDED c",
    "EXPLAIN JSON_EXECUTION_PLAN, CHANGELOG_MODE SELECT 1",
    "USE c.d",
    "SHOW CURRENT CATALOG",
    "SHOW CURRENT DATABASE",
    "DESCRIBE t",
    "DESC default_database.t",
    "EXPLAIN SELECT 1",
    "EXPLAIN PLAN FOR INSERT INTO t SELECT 1",
    "EXPLAIN CHANGELOG_MODE SELECT 1",
    "EXPLAIN STATEMENT SET BEGIN INSERT INTO t SELECT 1; END",
    "SET",
    "SET 'parallelism.default' = '2'",
    "RESET",
    "RESET 'parallelism.default'",
    "USE CATALOG default_catalog",
    "USE default_database",
    "USE default_catalog.default_database",
];

#[test]
fn takes_flinks_statements() {
    for text in TAKEN {
        if let Err(error) = parse(text) {
            panic!("{text}\n{error}");
        }
    }
}

/// Flink's, but not built: the name that the error has to have.
const REFUSED: &[(&str, &str)] = &[
    (
        "CREATE MATERIALIZED TABLE t AS SELECT 1",
        "CREATE MATERIALIZED TABLE",
    ),
    (
        "CREATE TABLE t (a TIMESTAMP(3) WITH TIME ZONE)",
        "TIMESTAMP WITH TIME ZONE",
    ),
    ("CREATE TABLE t (a RAW('x', 'y'))", "the type RAW"),
    ("CREATE TABLE t (a INT, UNIQUE (a))", "UNIQUE"),
    (
        "CREATE TABLE t (a ROW<b TIMESTAMP(3)>, WATERMARK FOR a.b AS a.b)",
        "a watermark on a field of a ROW",
    ),
    ("CALL p(1)", "CALL"),
    ("UPDATE t SET a = 1", "UPDATE"),
    ("DELETE FROM t", "DELETE"),
    ("TRUNCATE TABLE t", "TRUNCATE TABLE"),
    (
        "MERGE INTO t USING u ON a = b WHEN MATCHED THEN DELETE",
        "MERGE INTO",
    ),
    (
        "STOP JOB 'x' WITH DRAIN",
        "WITH DRAIN without WITH SAVEPOINT",
    ),
    ("LOAD MODULE hive", "LOAD MODULE"),
    ("ANALYZE TABLE t COMPUTE STATISTICS", "ANALYZE TABLE"),
    (
        "EXPLAIN ESTIMATED_COST, CHANGELOG_MODE SELECT 1",
        "EXPLAIN ESTIMATED_COST",
    ),
    (
        "WITH RECURSIVE x AS (SELECT 1) SELECT * FROM x",
        "WITH RECURSIVE",
    ),
    (
        "SELECT * FROM t, LATERAL (SELECT 1) x TABLESAMPLE BERNOULLI (10)",
        "TABLESAMPLE on a LATERAL subquery",
    ),
];

#[test]
fn refuses_by_name_what_is_not_built() {
    for (text, name) in REFUSED {
        let message = error(text);
        assert!(
            message.contains(name)
                && (message.contains("is not supported yet")
                    || message.contains("is not supported in streaming mode")),
            "{text}\n{message}"
        );
    }
}

#[test]
fn refuses_what_other_databases_have() {
    for text in [
        "SELECT a::INT FROM t",
        "SELECT 'a' 'b' FROM t",
        "SELECT a AS 'b' FROM t",
        "SELECT * FROM t FOR UPDATE",
        "SELECT TOP 3 a FROM t",
        "SELECT * FROM t WHERE a == 1",
        "SELECT * INTO u FROM t",
        "SELECT * EXCEPT (a) FROM t",
        "SELECT DISTINCT ON (a) b FROM t",
        "SELECT * FROM t WHERE a = ?",
        "SELECT \"a\" FROM t",
    ] {
        error(text);
    }
}
