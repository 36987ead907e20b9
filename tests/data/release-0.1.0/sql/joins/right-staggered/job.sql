CREATE TABLE a (id INT, v STRING, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (id INT, w STRING, m INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'json');
CREATE TABLE changes (`v` STRING, `id` INT, `w` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT a.v, b.id, b.w FROM a RIGHT JOIN b ON a.id = b.id;
