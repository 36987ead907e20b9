SET 'table.local-time-zone' = 'Europe/Berlin';
CREATE TABLE t (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` BIGINT, `e2` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  UNIX_TIMESTAMP(s, 'yyyy-MM-dd HH:mm:ss.SSS') AS e1,
  UNIX_TIMESTAMP(s, 'yyyy-MM-dd HH:mm:ss.SSS X') AS e2
FROM t;
