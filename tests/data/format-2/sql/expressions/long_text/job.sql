CREATE TABLE t (name STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`line` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' || name || '1' || name || '3' || name || '5' || name || '7' || name || '9' AS line FROM t;
