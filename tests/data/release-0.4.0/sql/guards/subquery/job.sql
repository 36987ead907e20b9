CREATE TABLE events (id INT, k INT, s STRING, d INT) WITH ('connector' = 'filesystem', 'path' = 'input/events', 'format' = 'json');
CREATE TABLE t (k INT, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW r AS SELECT id, MAX(k) AS k, MAX(s) AS s, MAX(d) AS d FROM events GROUP BY id;
CREATE TABLE changes (`k` INT, `total` INT, `s` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT t.k, (SELECT SUM(10 / r.d) FROM r WHERE r.k = t.k AND CAST(r.s AS INT) > 0) AS total,
  (SELECT r.s FROM r WHERE r.id = t.k) AS s FROM t;
