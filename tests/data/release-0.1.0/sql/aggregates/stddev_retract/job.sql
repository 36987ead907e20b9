CREATE TABLE t (id INT, k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `sp` INT, `vs` DOUBLE, `vm` DECIMAL(38, 6))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, STDDEV_POP(i) AS sp, ROUND(VAR_SAMP(d), 6) AS vs, VAR_POP(m) AS vm FROM t GROUP BY k;
