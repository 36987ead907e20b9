CREATE TABLE t (b BOOLEAN, ti TINYINT, si SMALLINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), s STRING, dt DATE, tm TIME(0),
ts TIMESTAMP(3), ts9 TIMESTAMP(9), ltz TIMESTAMP_LTZ(3)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`b` BOOLEAN, `ti` TINYINT, `si` SMALLINT, `i` INT, `l` BIGINT, `f` FLOAT, `d` DOUBLE, `m` DECIMAL(10, 2), `s` STRING, `dt` DATE, `tm` TIME(0), `ts` TIMESTAMP(3), `ts9` TIMESTAMP(9), `ltz` TIMESTAMP_LTZ(3), `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT b, ti, si, i, l, f, d, m, s, dt, tm, ts, ts9, ltz, COUNT(*) AS n FROM t
GROUP BY b, ti, si, i, l, f, d, m, s, dt, tm, ts, ts9, ltz;
