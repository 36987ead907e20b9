CREATE TABLE t (k INT, v INT, s STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE VIEW w AS SELECT k, v, s, window_start, window_end FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND));
CREATE TABLE changes (`v` INT, `larger` INT, `s` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT p.v, p.larger, t.s
FROM (SELECT l.k, l.v, r.v AS larger FROM w l LEFT JOIN w r
      ON l.k = r.k AND l.window_start = r.window_start AND l.window_end = r.window_end AND l.v * 2 < r.v) p
LEFT JOIN t ON p.k = t.k AND CHAR_LENGTH(t.s) + p.v IN (3, 5, 7);
