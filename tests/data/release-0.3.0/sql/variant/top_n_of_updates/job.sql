CREATE TABLE texts (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/texts', 'format' = 'debezium-json');
CREATE TEMPORARY VIEW t AS SELECT id, s, PARSE_JSON(s) AS v FROM texts;
CREATE TABLE changes (`id` INT, `j` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, JSON_STRING(v) AS j FROM (SELECT id, v, ROW_NUMBER() OVER (ORDER BY id) AS n FROM t) WHERE n <= 2;
