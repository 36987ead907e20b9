CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `a` DOUBLE, `b` ARRAY<DOUBLE>, `c` DOUBLE, `e` DOUBLE, `f` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, PERCENTILE(i, 0.3) AS a, PERCENTILE(d, ARRAY[0.9, 0.5, 0, 1]) AS b, PERCENTILE(m, 0.25, b) AS c, PERCENTILE(DISTINCT i, 0.5) AS e, PERCENTILE(i, 1) FILTER (WHERE i < 7) AS f FROM t GROUP BY k;
