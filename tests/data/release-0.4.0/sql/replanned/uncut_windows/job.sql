CREATE TABLE t (k INT, ts TIMESTAMP(0), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW counts AS SELECT k, window_start, window_end, window_time, COUNT(*) AS n
FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY k, window_start, window_end, window_time;
CREATE TABLE changes (`ts` TIMESTAMP(0), `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT t.ts, n FROM t JOIN counts ON t.k = counts.k AND t.ts BETWEEN window_time - INTERVAL '1' MINUTE AND window_time;
