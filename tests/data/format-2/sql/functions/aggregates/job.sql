CREATE TABLE t (k STRING, i INT, d DOUBLE, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `e1` BIGINT, `e2` INT, `e3` STRING, `e4` DOUBLE, `e5` DOUBLE, `e6` STRING, `e7` STRING, `e8` DOUBLE, `e9` DOUBLE, `e10` DOUBLE, `e11` DOUBLE, `e12` DOUBLE, `e13` DOUBLE, `e14` STRING, `e15` MULTISET<STRING>, `e16` ARRAY<INT>, `e17` VARCHAR(2000), `e18` VARCHAR(2000), `e19` DOUBLE, `e20` ARRAY<DOUBLE>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, COUNT(i) AS e1, SUM(i) AS e2, MIN(s) AS e3, MAX(d) AS e4, AVG(d) AS e5, FIRST_VALUE(s) AS e6, LAST_VALUE(s) AS e7,
  STDDEV_POP(d) AS e8, STDDEV_SAMP(d) AS e9, STDDEV(d) AS e10, VAR_POP(d) AS e11, VAR_SAMP(d) AS e12, VARIANCE(d) AS e13,
  LISTAGG(s, '; ') AS e14, COLLECT(k) AS e15, ARRAY_AGG(i) AS e16, JSON_OBJECTAGG(KEY s VALUE i) AS e17, JSON_ARRAYAGG(i) AS e18,
  PERCENTILE(d, 0.5) AS e19, PERCENTILE(d, ARRAY[0.25, 0.75]) AS e20
FROM t GROUP BY k;
