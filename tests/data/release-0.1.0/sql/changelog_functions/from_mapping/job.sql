CREATE TABLE c (id INT, name STRING, code STRING) WITH ('connector' = 'filesystem', 'path' = 'input/c', 'format' = 'json');
CREATE TABLE changes (`id` INT, `name` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, name FROM FROM_CHANGELOG(input => TABLE c, op => DESCRIPTOR(code), op_mapping => MAP['c, r', 'INSERT', 'ub', 'UPDATE_BEFORE', 'ua', 'UPDATE_AFTER', 'd', 'DELETE']);
