CREATE TABLE t (id INT, k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `a` ARRAY<INT>, `b` ARRAY<INT>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, ARRAY_AGG(i) AS a, ARRAY_AGG(DISTINCT i) AS b FROM t GROUP BY k;
