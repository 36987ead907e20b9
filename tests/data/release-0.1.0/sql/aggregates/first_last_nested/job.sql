CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `a` ARRAY<INT>, `b` ROW<`EXPR$0` STRING, `EXPR$1` INT>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, FIRST_VALUE(ARRAY[i, 1]) AS a, LAST_VALUE(ROW(s, i)) AS b FROM t GROUP BY k;
