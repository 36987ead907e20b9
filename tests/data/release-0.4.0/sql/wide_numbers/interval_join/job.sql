CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `other` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT x.k, y.k AS other FROM t x LEFT JOIN t y ON x.n + 10 = y.n AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1' MINUTE;
