CREATE TABLE a (id INT, v STRING, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'debezium-json');
CREATE TABLE b (id INT, w STRING, m INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `v` STRING, `bid` INT, `w` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT a.id, a.v, b.id AS bid, b.w FROM a FULL JOIN b ON a.id = b.id;
