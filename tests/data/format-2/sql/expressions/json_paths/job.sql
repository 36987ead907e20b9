CREATE TABLE t (id INT, j STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` DOUBLE, `e2` STRING, `e3` STRING, `e4` BOOLEAN, `e5` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  JSON_VALUE(j, '$.["a.b"][0]' RETURNING DOUBLE) AS e1,
  JSON_VALUE(j, 'strict $.[''contains blank'']' NULL ON EMPTY DEFAULT 'wrong' ON ERROR) AS e2,
  JSON_VALUE(j, 'c.d') AS e3,
  JSON_EXISTS(j, 'lax c.x') AS e4,
  JSON_QUERY(j, 'c') AS e5
FROM t;
