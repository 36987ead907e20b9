SET 'execution.checkpointing.data-inline-threshold' = '0';
CREATE TABLE t (k INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `n` INT, `tail` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, CHAR_LENGTH(longest) AS n, RIGHT(longest, 2) AS tail
FROM (SELECT k, MAX(REPEAT(s, 2000)) AS longest FROM t GROUP BY k);
