CREATE TABLE t (a TIMESTAMP(3), b TIMESTAMP(3)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`e1` STRING, `e2` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT CAST((a - b) DAY TO SECOND AS STRING) AS e1, CAST((a - b) YEAR TO MONTH AS STRING) AS e2 FROM t;
