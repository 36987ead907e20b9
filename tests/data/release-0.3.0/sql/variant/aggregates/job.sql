CREATE TABLE texts (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/texts', 'format' = 'json');
CREATE TEMPORARY VIEW t AS SELECT id, s, PARSE_JSON(s) AS v FROM texts;
CREATE TABLE changes (`n` BIGINT, `different` BIGINT, `first_` STRING, `last_` STRING, `all_` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT COUNT(v) AS n, COUNT(DISTINCT v) AS different, JSON_STRING(FIRST_VALUE(v)) AS first_, JSON_STRING(LAST_VALUE(v)) AS last_, JSON_STRING(ARRAY_AGG(v)) AS all_ FROM t;
