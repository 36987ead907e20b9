CREATE TABLE texts (id INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/texts', 'format' = 'json');
CREATE TABLE changes (`id` INT, `strict_` STRING, `lenient` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, JSON_STRING(TRY_PARSE_JSON(s)) AS strict_, JSON_STRING(TRY_PARSE_JSON(s, TRUE)) AS lenient FROM texts;
