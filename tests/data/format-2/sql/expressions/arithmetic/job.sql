CREATE TABLE t (id INT, i INT, l BIGINT, d DOUBLE, m DECIMAL(10, 3), s STRING, b BOOLEAN, dt DATE, ts TIMESTAMP(3), arr ARRAY<INT>, mp MAP<STRING, INT>, r ROW<a INT, b STRING>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` STRING, `e2` STRING, `e3` STRING, `e4` STRING, `e5` STRING, `e6` STRING, `e7` STRING, `e8` STRING, `e9` STRING, `e10` STRING, `e11` STRING, `e12` STRING, `e13` STRING, `e14` STRING, `e15` STRING, `e16` STRING, `e17` STRING, `e18` STRING, `e19` STRING, `e20` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  CAST(i + 1 AS STRING) AS e1,
  CAST(i - l AS STRING) AS e2,
  CAST(i * 2147483647 AS STRING) AS e3,
  CAST(l * 2 AS STRING) AS e4,
  CAST(i / 2 AS STRING) AS e5,
  CAST(l / i AS STRING) AS e6,
  CAST(i % 2 AS STRING) AS e7,
  CAST(-i AS STRING) AS e8,
  CAST(+m AS STRING) AS e9,
  CAST(m + 1 AS STRING) AS e10,
  CAST(m * m AS STRING) AS e11,
  CAST(m / 3 AS STRING) AS e12,
  CAST(m - 0.0001 AS STRING) AS e13,
  CAST(d / 4 AS STRING) AS e14,
  CAST(d * m AS STRING) AS e15,
  CAST(MOD(i, 2) AS STRING) AS e16,
  CAST(m % 2 AS STRING) AS e17,
  CAST(i + d AS STRING) AS e18,
  CAST(CAST(i AS TINYINT) + CAST(100 AS TINYINT) AS STRING) AS e19,
  CAST(i * INTERVAL '1' DAY AS STRING) AS e20
FROM t;
