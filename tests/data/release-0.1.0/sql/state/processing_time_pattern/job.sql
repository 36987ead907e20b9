CREATE TABLE t (k STRING, v INT, pt AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY pt MEASURES A.v + B.v AS total
  PATTERN (A B) DEFINE A AS A.v > 1, B AS B.v = A.v * 2);
