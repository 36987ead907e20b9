CREATE TABLE ticks (symbol STRING, price INT, tax INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/ticks', 'format' = 'json');
CREATE TABLE changes (`symbol` STRING, `first_a` INT, `before_last` INT, `b` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM ticks MATCH_RECOGNIZE (
  PARTITION BY symbol ORDER BY ts
  MEASURES FIRST(A.price) AS first_a, LAST(A.price, 1) AS before_last, B.price AS b
  AFTER MATCH SKIP TO LAST A
  PATTERN (A{2,3} B)
  DEFINE A AS A.price > 11, B AS B.price < A.price
) AS m;
