CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `tenths` INT, `whole` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, CAST(tenths AS INT) AS tenths, whole FROM (SELECT k, SUM(n) * 10.0 AS tenths FROM t GROUP BY k), (SELECT SUM(n) AS whole FROM t);
