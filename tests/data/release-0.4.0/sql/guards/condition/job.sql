CREATE TABLE events (id INT, k INT, s STRING, d INT) WITH ('connector' = 'filesystem', 'path' = 'input/events', 'format' = 'json');
CREATE TABLE t (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW r AS SELECT id, MAX(k) AS k, MAX(s) AS s, MAX(d) AS d FROM events GROUP BY id;
CREATE TABLE changes (`id` INT, `n` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT r.id, t.n FROM r JOIN t ON r.k = t.k WHERE CAST(r.s AS INT) > 0 AND 10 / r.d < 20 AND r.id > 1;
