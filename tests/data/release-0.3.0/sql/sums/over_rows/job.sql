CREATE TABLE t (k STRING, ti TINYINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `s` INT, `sum_ti` TINYINT, `sum_i` INT, `sum_l` BIGINT, `sum_f` FLOAT, `sum_d` DOUBLE, `sum_m` DOUBLE, `avg_i` INT, `avg_l` BIGINT, `avg_d` DOUBLE, `var_i` INT, `var_d` DOUBLE, `max_d` DOUBLE, `distinct_i` INT, `distinct_d` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM (SELECT k, CAST(SECOND(ts) AS INT) AS s, SUM(ti) OVER w AS sum_ti, SUM(i) OVER w AS sum_i, SUM(l) OVER w AS sum_l, SUM(f) OVER w AS sum_f,
  SUM(d) OVER w AS sum_d, CAST(SUM(m) OVER w AS DOUBLE) AS sum_m, AVG(i) OVER w AS avg_i, AVG(l) OVER w AS avg_l,
  AVG(d) OVER w AS avg_d, VAR_POP(i) OVER w AS var_i, VAR_POP(d) OVER w AS var_d, MAX(d) OVER w AS max_d,
  SUM(DISTINCT i) OVER w AS distinct_i, SUM(DISTINCT d) OVER w AS distinct_d
  FROM t WINDOW w AS (PARTITION BY k ORDER BY ts ROWS BETWEEN 3 PRECEDING AND CURRENT ROW))
WHERE s IN (7, 9);
