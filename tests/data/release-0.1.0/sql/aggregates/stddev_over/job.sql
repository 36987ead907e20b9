CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `ts` TIMESTAMP(3), `vp` INT, `ss` INT, `vs` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, ts, VAR_POP(i) OVER w AS vp, STDDEV_SAMP(i) OVER w AS ss, ROUND(VAR_SAMP(d) OVER w, 6) AS vs FROM t WINDOW w AS (PARTITION BY k ORDER BY ts);
