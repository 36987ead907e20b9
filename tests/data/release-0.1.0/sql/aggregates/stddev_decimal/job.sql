CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `sp` DECIMAL(38, 6), `ss` DECIMAL(38, 6), `vp` DECIMAL(38, 6), `vs` DECIMAL(38, 6))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, STDDEV_POP(m) AS sp, STDDEV_SAMP(m) AS ss, VAR_POP(m) AS vp, VAR_SAMP(m) AS vs FROM t GROUP BY k;
