CREATE TABLE t (k STRING, i INT, l BIGINT, d DOUBLE, e DOUBLE, m DECIMAL(10, 3), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`i` INT, `l` BIGINT, `d` DOUBLE, `e` DOUBLE, `m` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT STDDEV_POP(i) OVER w AS i, VAR_POP(l) OVER w AS l, STDDEV_POP(d) OVER w AS d, VAR_POP(e) OVER w AS e, CAST(STDDEV_POP(m) OVER w AS STRING) AS m
FROM t WINDOW w AS (PARTITION BY k ORDER BY ts);
