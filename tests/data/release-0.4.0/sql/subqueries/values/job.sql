CREATE TABLE a (id INT, x INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (y INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'json');
CREATE TABLE changes (`id` INT, `is_in` BOOLEAN, `has_equal` BOOLEAN, `is_top` BOOLEAN)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
WITH c AS (SELECT y FROM b GROUP BY y HAVING SUM(n) > 0)
SELECT id, x IN (SELECT y FROM c) AS is_in, EXISTS (SELECT 1 FROM c WHERE c.y = a.x) AS has_equal, x >= ALL (SELECT y FROM c) AS is_top
FROM a WHERE x > ANY (SELECT y FROM c WHERE y > 30);
