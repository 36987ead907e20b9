CREATE TABLE t (id INT, tags ARRAY<STRING>, items ARRAY<ROW<name STRING, n INT>>, extra MAP<STRING, INT>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `name` STRING, `place` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, name, place FROM t CROSS JOIN UNNEST(items) WITH ORDINALITY AS x (name, n, place) WHERE place > 1;
