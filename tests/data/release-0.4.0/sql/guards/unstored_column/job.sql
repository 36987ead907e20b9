CREATE TABLE r (id INT, k INT, s STRING, d INT) WITH ('connector' = 'filesystem', 'path' = 'input/r', 'format' = 'json');
CREATE TABLE t (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `n` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT v.id, t.n FROM (SELECT id, k, s FROM r) v JOIN t ON v.k = t.k WHERE CAST(v.s AS INT) > 5;
