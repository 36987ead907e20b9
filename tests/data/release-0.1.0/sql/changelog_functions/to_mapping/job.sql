CREATE TABLE r (id INT, name STRING, n INT) WITH ('connector' = 'filesystem', 'path' = 'input/r', 'format' = 'debezium-json');
CREATE TABLE changes (`op` STRING, `id` INT, `name` STRING, `n` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM TO_CHANGELOG(input => TABLE r, op_mapping => MAP['INSERT', 'I', 'UPDATE_AFTER', 'U']);
