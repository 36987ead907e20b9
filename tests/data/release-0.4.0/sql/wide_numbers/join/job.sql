CREATE TABLE t (k STRING, flag TINYINT, n INT, big BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW sums AS SELECT k, SUM(n) AS total FROM t GROUP BY k;
CREATE TABLE changes (`k` STRING, `other` STRING, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT x.k, y.k AS other, x.total FROM sums x JOIN sums y ON x.total = y.total AND x.k < y.k;
