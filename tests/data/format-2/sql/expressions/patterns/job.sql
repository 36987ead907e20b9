CREATE TABLE t (id INT, i INT, l BIGINT, d DOUBLE, m DECIMAL(10, 3), s STRING, b BOOLEAN, dt DATE, ts TIMESTAMP(3), arr ARRAY<INT>, mp MAP<STRING, INT>, r ROW<a INT, b STRING>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` STRING, `e2` STRING, `e3` STRING, `e4` STRING, `e5` STRING, `e6` STRING, `e7` STRING, `e8` STRING, `e9` STRING, `e10` STRING, `e11` STRING, `e12` STRING, `e13` STRING, `e14` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  CAST(s LIKE '%World' AS STRING) AS e1,
  CAST(s LIKE '_ello%' AS STRING) AS e2,
  CAST(s NOT LIKE '%b%' AS STRING) AS e3,
  CAST(s LIKE '%\_%' ESCAPE '\' AS STRING) AS e4,
  CAST(s SIMILAR TO '(Hello|x)%' AS STRING) AS e5,
  CAST(REGEXP(s, '[A-Z]\w+') AS STRING) AS e6,
  CAST(REGEXP_EXTRACT(s, '(\w+) (\w+)', 2) AS STRING) AS e7,
  CAST(REGEXP_REPLACE(s, '[lo]+', '_') AS STRING) AS e8,
  CAST(REGEXP_COUNT(s, 'o') AS STRING) AS e9,
  CAST(REGEXP_INSTR(s, 'b') AS STRING) AS e10,
  CAST(REGEXP_SUBSTR(s, '[a-z]+') AS STRING) AS e11,
  CAST(REGEXP_EXTRACT_ALL(s, '(o)', 1) AS STRING) AS e12,
  CAST(REGEXP_EXTRACT(s, '(') AS STRING) AS e13,
  CAST(REGEXP(s, '^\s') AS STRING) AS e14
FROM t;
