CREATE TABLE t (k INT, ts TIMESTAMP(0)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` INT, `earliest` TIMESTAMP(0), `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, MIN(ts) AS earliest, COUNT(DISTINCT ts) AS n FROM t GROUP BY k;
