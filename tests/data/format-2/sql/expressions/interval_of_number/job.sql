CREATE TABLE t (id INT, ts TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`id` INT, `later` TIMESTAMP(3), `before` TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, ts + INTERVAL 5 MINUTE AS later, ts - INTERVAL 1 DAY AS before FROM t;
