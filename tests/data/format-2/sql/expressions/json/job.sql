CREATE TABLE t (id INT, i INT, l BIGINT, d DOUBLE, m DECIMAL(10, 3), s STRING, b BOOLEAN, dt DATE, ts TIMESTAMP(3), arr ARRAY<INT>, mp MAP<STRING, INT>, r ROW<a INT, b STRING>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `e1` STRING, `e2` STRING, `e3` STRING, `e4` STRING, `e5` STRING, `e6` STRING, `e7` STRING, `e8` STRING, `e9` STRING, `e10` STRING, `e11` STRING, `e12` STRING, `e13` STRING, `e14` STRING, `e15` STRING, `e16` STRING, `e17` STRING, `e18` STRING, `e19` STRING, `e20` STRING, `e21` STRING, `e22` STRING, `e23` STRING, `e24` STRING, `e25` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id,
  CAST(JSON_VALUE('{"a": ' || CAST(i AS STRING) || '}', '$.a') AS STRING) AS e1,
  CAST(JSON_VALUE('{"a": ' || CAST(i AS STRING) || '}', '$.a' RETURNING INTEGER) AS STRING) AS e2,
  CAST(JSON_VALUE('{"a": 1}', 'lax $.b' DEFAULT 'empty' ON EMPTY) AS STRING) AS e3,
  CAST(JSON_VALUE(s, '$.x' DEFAULT 'bad' ON ERROR) AS STRING) AS e4,
  CAST(JSON_VALUE('{"a": {"b": 1}}', 'strict $.a' NULL ON EMPTY DEFAULT 'object' ON ERROR) AS STRING) AS e5,
  CAST(JSON_QUERY('{"b": [1, 2.50], "a": ' || CAST(i AS STRING) || '}', '$') AS STRING) AS e6,
  CAST(JSON_QUERY('{"a": ' || CAST(i AS STRING) || '}', '$.a' WITH WRAPPER) AS STRING) AS e7,
  CAST(JSON_QUERY('{"a": ' || CAST(i AS STRING) || '}', '$.a' EMPTY ARRAY ON ERROR) AS STRING) AS e8,
  CAST(JSON_QUERY('[{"p": 1}, {"p": 9}]', '$[?(@.p > 5)]') AS STRING) AS e9,
  CAST(JSON_QUERY('{"a": ["x", 1]}', '$.a' RETURNING ARRAY<STRING>) AS STRING) AS e10,
  CAST(JSON_EXISTS('{"a": 1}', '$.a') AS STRING) AS e11,
  CAST(JSON_EXISTS('{"a": 1}', 'strict $.b' UNKNOWN ON ERROR) AS STRING) AS e12,
  CAST(s IS JSON AS STRING) AS e13,
  CAST(CAST(arr AS STRING) IS JSON ARRAY AS STRING) AS e14,
  CAST('1' IS NOT JSON OBJECT AS STRING) AS e15,
  CAST(JSON_OBJECT('b' VALUE i, 'a' VALUE s) AS STRING) AS e16,
  CAST(JSON_OBJECT('i' VALUE i, 't' VALUE ts ABSENT ON NULL) AS STRING) AS e17,
  CAST(JSON_OBJECT('n' VALUE JSON_ARRAY(i, b), 'j' VALUE JSON('{"z": 1}')) AS STRING) AS e18,
  CAST(JSON_ARRAY(i, m, d, s NULL ON NULL) AS STRING) AS e19,
  CAST(JSON_ARRAY(arr, mp, r) AS STRING) AS e20,
  CAST(JSON_STRING(r) AS STRING) AS e21,
  CAST(JSON_STRING(ts) AS STRING) AS e22,
  CAST(JSON_STRING(d) AS STRING) AS e23,
  CAST(JSON_QUOTE(s) AS STRING) AS e24,
  CAST(JSON_UNQUOTE('"' || s || '"') AS STRING) AS e25
FROM t;
