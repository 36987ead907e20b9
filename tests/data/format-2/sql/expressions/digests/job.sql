CREATE TABLE t (id INT, i INT, l BIGINT, d DOUBLE, m DECIMAL(10, 3), s STRING, b BOOLEAN, dt DATE, ts TIMESTAMP(3), arr ARRAY<INT>, mp MAP<STRING, INT>, r ROW<a INT, b STRING>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` STRING, `e2` STRING, `e3` STRING, `e4` STRING, `e5` STRING, `e6` STRING, `e7` STRING, `e8` STRING, `e9` STRING, `e10` STRING, `e11` STRING, `e12` STRING, `e13` STRING, `e14` STRING, `e15` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  CAST(MD5(s) AS STRING) AS e1,
  CAST(SHA1(s) AS STRING) AS e2,
  CAST(SHA224(s) AS STRING) AS e3,
  CAST(SHA256(s) AS STRING) AS e4,
  CAST(SHA2(s, 256) AS STRING) AS e5,
  CAST(TO_BASE64(s) AS STRING) AS e6,
  CAST(FROM_BASE64(TO_BASE64(s)) AS STRING) AS e7,
  CAST(HEX(s) AS STRING) AS e8,
  CAST(DECODE(UNHEX(HEX(s)), 'UTF-8') AS STRING) AS e9,
  CAST(URL_ENCODE(s) AS STRING) AS e10,
  CAST(URL_DECODE(URL_ENCODE(s)) AS STRING) AS e11,
  CAST(INET_NTOA(ABS(l) / 1000) AS STRING) AS e12,
  CAST(INET_ATON('127.' || CAST(i AS STRING)) AS STRING) AS e13,
  CAST(CHR(i + 65) AS STRING) AS e14,
  CAST(PARSE_URL('http://h.org/p?k=' || TRIM(s), 'QUERY', 'k') AS STRING) AS e15
FROM t;
