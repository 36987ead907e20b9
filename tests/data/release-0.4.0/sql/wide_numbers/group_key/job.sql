CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW sums AS SELECT k, SUM(n) AS total FROM t GROUP BY k;
CREATE TABLE changes (`total` INT, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT total, COUNT(*) AS n FROM sums GROUP BY total;
