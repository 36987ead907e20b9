CREATE TABLE t (id INT, k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `a` VARCHAR(2000))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, JSON_OBJECTAGG(KEY CAST(id AS STRING) VALUE s) AS a FROM t GROUP BY k;
