CREATE TABLE t (k INT, v INT, d DECIMAL(6, 2), s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `v` INT, `ts` TIMESTAMP(3), `s` INT, `c` BIGINT, `n` INT, `m` DECIMAL(6, 2), `f` INT, `l` INT, `u` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, v, ts, SUM(v) OVER w AS s, COUNT(*) OVER w AS c, MIN(v) OVER w AS n, MAX(d) OVER w AS m, FIRST_VALUE(v) OVER w AS f, LAST_VALUE(v) OVER w AS l, COUNT(DISTINCT s) OVER w AS u FROM t WINDOW w AS (PARTITION BY k ORDER BY ts ROWS BETWEEN 2 PRECEDING AND CURRENT ROW);
