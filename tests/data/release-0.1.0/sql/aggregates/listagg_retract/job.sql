CREATE TABLE t (id INT, k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `a` STRING, `b` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, LISTAGG(s) AS a, LISTAGG(DISTINCT s, '-') AS b FROM t GROUP BY k;
