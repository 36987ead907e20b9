CREATE TABLE t (k STRING, ti TINYINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `sum_i` INT, `sum_d` DOUBLE, `avg_l` BIGINT, `first_i` INT, `before_i` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES SUM(A.i / 10) AS sum_i, SUM(A.d) AS sum_d, AVG(A.l) AS avg_l, FIRST(A.i + 1) AS first_i, LAST(A.i + 1, 1) AS before_i
  AFTER MATCH SKIP PAST LAST ROW PATTERN (A{3} B) DEFINE A AS SUM(A.i) < 100000, B AS B.i > LAST(A.i));
