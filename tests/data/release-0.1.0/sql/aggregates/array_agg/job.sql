CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `a` ARRAY<INT>, `b` ARRAY<INT>, `c` ARRAY<INT>, `r` ARRAY<ROW<`EXPR$0` INT, `EXPR$1` STRING> NOT NULL>, `f` ARRAY<DECIMAL(10, 2)>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, ARRAY_AGG(i) AS a, ARRAY_AGG(DISTINCT i) AS b, ARRAY_AGG(i IGNORE NULLS) AS c, ARRAY_AGG(ROW(i, s)) AS r, ARRAY_AGG(m) FILTER (WHERE i > 3) AS f FROM t GROUP BY k;
