CREATE TABLE a (id INT, k INT, x INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (k INT, y INT NOT NULL) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'debezium-json');
CREATE TABLE changes (`q` STRING, `id` INT, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT 'where' AS q, id, CAST(0 AS BIGINT) AS n FROM a WHERE (SELECT COUNT(*) FROM b) = 0 AND id < 3
UNION ALL SELECT 'list', id, (SELECT COUNT(*) + 1 FROM b) FROM a WHERE id < 3
UNION ALL SELECT 'in', id, 0 FROM a WHERE x IN (SELECT COUNT(*) FROM b)
UNION ALL SELECT 'not in', id, 0 FROM a WHERE x NOT IN (SELECT COUNT(*) FROM b)
UNION ALL SELECT 'not in null', id, 0 FROM a WHERE x NOT IN (SELECT MAX(y) FROM b)
UNION ALL SELECT 'all', id, 0 FROM a WHERE x > ALL (SELECT COUNT(*) FROM b)
UNION ALL SELECT 'having', id, 0 FROM a WHERE id = 1 AND EXISTS (SELECT COUNT(*) FROM b HAVING COUNT(*) = 0)
UNION ALL SELECT 'derived', id, n FROM a, (SELECT COUNT(*) AS n FROM b) AS t WHERE id < 3
UNION ALL SELECT 'joined', id, n FROM a JOIN (SELECT COUNT(DISTINCT y) AS n FROM b) AS t ON x = n
UNION ALL SELECT 'nested', 0, COUNT(*) FROM (SELECT MAX(y) AS m FROM b) AS t;
