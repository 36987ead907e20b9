CREATE TABLE t (k STRING, i INT, l BIGINT, d DOUBLE, e DOUBLE, m DECIMAL(10, 3), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`i` INT, `l` BIGINT, `d` DOUBLE, `e` DOUBLE, `m` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT STDDEV_POP(i) AS i, STDDEV_POP(l) AS l, STDDEV_POP(d) AS d, VAR_POP(e) AS e, CAST(STDDEV_POP(m) AS STRING) AS m FROM t GROUP BY k;
