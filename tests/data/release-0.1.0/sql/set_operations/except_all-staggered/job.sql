CREATE TABLE t (k INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE u (k INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/u', 'format' = 'json');
CREATE TABLE changes (`k` INT, `s` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, s FROM t EXCEPT ALL SELECT k, s FROM u;
