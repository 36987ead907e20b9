CREATE TABLE ticks (symbol STRING, price INT, tax INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/ticks', 'format' = 'json');
CREATE TABLE changes (`symbol` STRING, `top` INT, `bottom` INT, `up` INT, `at_time` TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM ticks MATCH_RECOGNIZE (
  PARTITION BY symbol ORDER BY ts
  MEASURES FIRST(DOWN.price) AS top, LAST(DOWN.price) AS bottom, UP.price AS up, UP.ts AS at_time
  ONE ROW PER MATCH AFTER MATCH SKIP PAST LAST ROW
  PATTERN (DOWN{2,} UP)
  DEFINE DOWN AS LAST(DOWN.price, 1) IS NULL OR price < LAST(DOWN.price, 1), UP AS price > LAST(DOWN.price)
) AS m;
