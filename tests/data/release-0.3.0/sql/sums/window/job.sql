CREATE TABLE t (k STRING, ti TINYINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `sum_ti` TINYINT, `sum_i` INT, `sum_l` BIGINT, `sum_f` FLOAT, `sum_d` DOUBLE, `sum_m` DOUBLE, `avg_i` INT, `avg_l` BIGINT, `avg_d` DOUBLE, `var_i` INT, `var_d` DOUBLE, `max_d` DOUBLE, `distinct_i` INT, `distinct_d` DOUBLE)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, SUM(ti) AS sum_ti, SUM(i) AS sum_i, SUM(l) AS sum_l, SUM(f) AS sum_f,
  SUM(d) AS sum_d, CAST(SUM(m) AS DOUBLE) AS sum_m, AVG(i) AS avg_i, AVG(l) AS avg_l,
  AVG(d) AS avg_d, VAR_POP(i) AS var_i, VAR_POP(d) AS var_d, MAX(d) AS max_d,
  SUM(DISTINCT i) AS distinct_i, SUM(DISTINCT d) AS distinct_d
FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY k, window_start, window_end;
