CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `sp` DOUBLE, `ss` DOUBLE, `vp` DOUBLE, `vs` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, ROUND(STDDEV_POP(d), 6) AS sp, ROUND(STDDEV_SAMP(d), 6) AS ss, ROUND(VAR_POP(d), 6) AS vp, ROUND(VAR_SAMP(d), 6) AS vs FROM t GROUP BY k;
