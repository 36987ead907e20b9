SET 'execution.runtime-mode' = 'batch';
CREATE TABLE t (id INT, k STRING, x INT, ts TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `n` BIGINT, `later` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, APPROX_COUNT_DISTINCT(x) AS n, APPROX_COUNT_DISTINCT(CAST(x AS STRING)) FILTER (WHERE id > 5) AS later FROM t GROUP BY k;
