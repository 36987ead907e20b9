CREATE TABLE a (id INT, x INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (y INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'json');
CREATE TABLE changes (`id` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
WITH c AS (SELECT y FROM b GROUP BY y HAVING SUM(n) > 0)
SELECT id FROM a WHERE x NOT IN (SELECT y FROM c);
