CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `total` INT, `most` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, SUM(n * flag) AS total, MAX(n * flag) AS most FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
GROUP BY k, window_start, window_end HAVING SUM(n) > 30;
