CREATE TABLE r (id INT, k INT, s STRING, d INT) WITH ('connector' = 'filesystem', 'path' = 'input/r', 'format' = 'json');
CREATE TABLE t (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT t.k FROM t WHERE t.n < (SELECT SUM(10 / r.d) FROM r WHERE r.k = t.k);
