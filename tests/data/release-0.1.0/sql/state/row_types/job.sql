CREATE TABLE t (k INT, b BOOLEAN, ti TINYINT, si SMALLINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), s STRING, dt DATE, tm TIME(0),
ts TIMESTAMP(3), ts9 TIMESTAMP(9), ltz TIMESTAMP_LTZ(3), bin BYTES, arr ARRAY<INT>, mp MAP<STRING, INT>, r ROW<a INT, words ARRAY<STRING>>) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `b` BOOLEAN, `ti` TINYINT, `si` SMALLINT, `i` INT, `l` BIGINT, `f` FLOAT, `d` DOUBLE, `m` DECIMAL(10, 2), `s` STRING, `dt` DATE, `tm` TIME(0), `ts` TIMESTAMP(3), `ts9` TIMESTAMP(9), `ltz` TIMESTAMP_LTZ(3), `bin` BYTES, `arr` ARRAY<INT>, `mp` MAP<STRING, INT>, `r` ROW<`a` INT, `words` ARRAY<STRING>>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT l.* FROM t l JOIN t r ON l.k + 1 = r.k;
