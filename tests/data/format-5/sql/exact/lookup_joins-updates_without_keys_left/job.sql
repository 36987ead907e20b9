CREATE TABLE o (id INT, k INT, pt AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = 'input/o', 'format' = 'debezium-json');
CREATE TABLE t (k INT, tag STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `tag` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT o.id, t.tag FROM o LEFT JOIN t FOR SYSTEM_TIME AS OF o.pt AS t ON o.k = t.k AND (o.id = 1 OR t.tag = 'b');
