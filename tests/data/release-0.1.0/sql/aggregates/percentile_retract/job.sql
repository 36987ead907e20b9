CREATE TABLE t (id INT, k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `a` DOUBLE, `b` ARRAY<DOUBLE>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, PERCENTILE(i, 0.4) AS a, PERCENTILE(d, ARRAY[0.1, 0.9]) AS b FROM t GROUP BY k;
