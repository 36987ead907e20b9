CREATE TABLE t (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` STRING, `e2` STRING, `e3` BIGINT, `e4` STRING, `e5` STRING, `e6` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  DATE_FORMAT(s, 'yyyyMMdd HH') AS e1,
  CAST(TO_DATE(s, 'yyyy-MM-dd') AS STRING) AS e2,
  UNIX_TIMESTAMP(s, 'yyyy-MM-dd') AS e3,
  CAST(TO_TIMESTAMP(s, 'yyyy-MM-dd''T''HH:mm:ss[.SSS]') AS STRING) AS e4,
  CAST(TRY_CAST(s AS TIMESTAMP(3)) AS STRING) AS e5,
  CAST(TRY_CAST(s AS DATE) AS STRING) AS e6
FROM t WHERE id <> 3
UNION ALL
SELECT id,
  DATE_FORMAT(s, 'yyyyMMdd HH'),
  CAST(TO_DATE(s, 'yyyy-MM-dd') AS STRING),
  UNIX_TIMESTAMP(s, 'yyyy-MM-dd'),
  CAST(TO_TIMESTAMP(s) AS STRING),
  CAST(TRY_CAST(s AS TIMESTAMP(3)) AS STRING),
  CAST(TRY_CAST(s AS DATE) AS STRING)
FROM t WHERE id = 3;
