CREATE TABLE events (k STRING, kind STRING, v STRING NOT NULL, d INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/events', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `total` INT, `earliest` INT, `share` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM events MATCH_RECOGNIZE (
  PARTITION BY k ORDER BY ts
  MEASURES SUM(CAST(B.v AS INT)) AS total, FIRST(CAST(B.v AS INT)) AS earliest, LAST(100 / B.d) AS share
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A B+ C)
  DEFINE A AS A.kind = 'open', B AS B.kind = 'item', C AS C.kind = 'close' AND MAX(CAST(B.v AS INT)) > 0);
