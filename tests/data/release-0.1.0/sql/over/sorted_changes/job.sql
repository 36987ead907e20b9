CREATE TABLE t (id INT, k STRING, i INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `k` STRING, `i` INT, `total` INT, `last` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, k, i, SUM(i) OVER (PARTITION BY k ORDER BY i) AS total, LAST_VALUE(s) OVER (PARTITION BY k ORDER BY i) AS last FROM t;
