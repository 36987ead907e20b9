CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT SUM(n * flag) OVER (ORDER BY ts ROWS BETWEEN 2 PRECEDING AND CURRENT ROW) AS total FROM t;
