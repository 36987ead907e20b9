CREATE TABLE events (id INT, k INT, s STRING, d INT) WITH ('connector' = 'filesystem', 'path' = 'input/events', 'format' = 'json');
CREATE TABLE t (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW r AS SELECT id, MAX(k) AS k, MAX(s) AS s, MAX(d) AS d FROM events GROUP BY id;
CREATE TABLE changes (`k` INT, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, SUM(10 / d) FILTER (WHERE id > 1 AND CAST(s AS INT) > 0) AS total FROM r GROUP BY k;
