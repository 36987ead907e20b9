CREATE TABLE a (id INT, k INT, x INT) WITH ('connector' = 'filesystem', 'path' = 'input/a', 'format' = 'json');
CREATE TABLE b (k INT, y INT) WITH ('connector' = 'filesystem', 'path' = 'input/b', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `q` BIGINT, `r` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, x / (SELECT COUNT(*) FROM b WHERE b.k = a.k) AS q, MOD(x, (SELECT 2 * COUNT(*) FROM b WHERE b.k = a.k)) AS r FROM a;
