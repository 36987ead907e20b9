CREATE TABLE t (k STRING, a DOUBLE, b DOUBLE) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `total` DOUBLE, `mean` DOUBLE, `once` DOUBLE, `single` FLOAT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, SUM(a / b) AS total, AVG(a / b) AS mean, SUM(DISTINCT a / b) AS once, SUM(CAST(a / b AS FLOAT)) AS single FROM t GROUP BY k;
