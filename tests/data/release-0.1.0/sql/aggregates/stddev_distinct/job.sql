CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `d` INT, `f` INT, `g` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, VAR_POP(DISTINCT i) AS d, VAR_POP(i) FILTER (WHERE b > 1) AS f, STDDEV_SAMP(DISTINCT d) FILTER (WHERE i > 1) AS g FROM t GROUP BY k;
