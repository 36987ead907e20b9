CREATE TABLE t (id INT, s STRING, d DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` BOOLEAN, `e2` BOOLEAN, `e3` BOOLEAN, `e4` BOOLEAN, `e5` BOOLEAN, `e6` BOOLEAN)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  s > 5 AS e1,
  5.5 <= s AS e2,
  s BETWEEN 6 AND 10 AS e3,
  s > d AS e4,
  JSON_VALUE('{"price": ' || s || '}', '$.price') < 6 AS e5,
  s < '6' AS e6
FROM t;
