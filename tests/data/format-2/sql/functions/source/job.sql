CREATE TABLE t (id INT, millis BIGINT, r ROW<name STRING>, name AS UPPER(r.name), ts AS TO_TIMESTAMP_LTZ(millis, 3),
WATERMARK FOR ts AS CASE WHEN id < 0 THEN ts - INTERVAL '1' DAY ELSE ts - INTERVAL '1' SECOND END) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`name` STRING, `window_end` TIMESTAMP(3), `n` BIGINT, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT name, window_end, COUNT(*) FILTER (WHERE id > 1 AND name <> 'B') AS n, SUM(id * 2) AS total
FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND))
WHERE name NOT LIKE 'SK%'
GROUP BY name, window_start, window_end;
