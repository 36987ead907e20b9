CREATE TABLE ticks (symbol STRING, price INT, tax INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/ticks', 'format' = 'json');
CREATE TABLE changes (`symbol` STRING, `from_ts` TIMESTAMP(3), `to_ts` TIMESTAMP(3), `matched` TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM ticks MATCH_RECOGNIZE (
  PARTITION BY symbol ORDER BY ts
  MEASURES A.ts AS from_ts, C.ts AS to_ts, MATCH_ROWTIME() AS matched
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A B* C) WITHIN INTERVAL '3' SECOND
  DEFINE B AS B.price >= 12, C AS C.price < 12 OR C.price > 20
) AS m;
