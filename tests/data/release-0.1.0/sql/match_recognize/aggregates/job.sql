CREATE TABLE ticks (symbol STRING, price INT, tax INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/ticks', 'format' = 'json');
CREATE TABLE changes (`symbol` STRING, `n` BIGINT, `total` INT, `average` INT, `least` INT, `most` INT, `b` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM ticks MATCH_RECOGNIZE (
  PARTITION BY symbol ORDER BY ts
  MEASURES COUNT(A.price) AS n, SUM(A.price) AS total, AVG(A.price) AS average, MIN(A.tax) AS least, MAX(A.price * A.tax) AS most, B.price AS b
  AFTER MATCH SKIP PAST LAST ROW
  PATTERN (A+ B)
  DEFINE A AS SUM(A.price) < 45
) AS m;
