CREATE TABLE t (k STRING, i INT, s STRING, d DOUBLE, m DECIMAL(10, 2), b BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `a` VARCHAR(2000), `b` VARCHAR(2000), `c` VARCHAR(2000))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, JSON_ARRAYAGG(s) AS a, JSON_ARRAYAGG(i NULL ON NULL) AS b, JSON_ARRAYAGG(d ABSENT ON NULL) AS c FROM t GROUP BY k;
