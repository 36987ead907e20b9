CREATE TABLE t (k INT, v INT, d DECIMAL(6, 2), s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `v` INT, `ts` TIMESTAMP(3), `s` INT, `d` BIGINT, `m` INT, `a` DECIMAL(38, 6), `n` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, v, ts, SUM(v) OVER w AS s, COUNT(DISTINCT s) OVER w AS d, MAX(v) OVER w AS m, AVG(d) OVER w AS a, MIN(s) OVER w AS n FROM t WINDOW w AS (PARTITION BY k ORDER BY ts);
