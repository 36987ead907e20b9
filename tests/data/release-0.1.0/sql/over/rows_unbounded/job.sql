CREATE TABLE t (k INT, v INT, d DECIMAL(6, 2), s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `v` INT, `ts` TIMESTAMP(3), `s` INT, `c` BIGINT, `f` STRING, `l` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, v, ts, SUM(v) OVER w AS s, COUNT(v) OVER w AS c, FIRST_VALUE(s) OVER w AS f, LAST_VALUE(s) OVER w AS l FROM t WINDOW w AS (PARTITION BY k ORDER BY ts ROWS UNBOUNDED PRECEDING);
