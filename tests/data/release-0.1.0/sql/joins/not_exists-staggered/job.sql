CREATE TABLE a (id INT, v STRING, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (id INT, w STRING, m INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'json');
CREATE TABLE changes (`v` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT v FROM a WHERE NOT EXISTS (SELECT * FROM b WHERE b.id = a.id);
