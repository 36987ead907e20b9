CREATE TABLE t (id INT, tags ARRAY<STRING>, items ARRAY<ROW<name STRING, n INT>>, extra MAP<STRING, INT>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `k` STRING, `v` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, k, v FROM t CROSS JOIN UNNEST(extra) AS x (k, v);
