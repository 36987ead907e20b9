CREATE TABLE texts (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/texts', 'format' = 'json');
CREATE TEMPORARY VIEW t AS SELECT id, s, PARSE_JSON(s) AS v FROM texts;
CREATE TABLE changes (`j` STRING, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT JSON_STRING(v) AS j, COUNT(*) AS n FROM t GROUP BY v;
