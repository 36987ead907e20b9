CREATE TABLE texts (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/texts', 'format' = 'json');
CREATE TEMPORARY VIEW t AS SELECT id, s, PARSE_JSON(s) AS v FROM texts;
CREATE TABLE changes (`id` INT, `other` INT, `j` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT a.id, b.id AS other, JSON_STRING(b.v) AS j FROM t AS a JOIN t AS b ON a.v = b.v AND a.id < b.id;
