CREATE TABLE t (b BOOLEAN, ti TINYINT, si SMALLINT, i INT, l BIGINT, f FLOAT, d DOUBLE, m DECIMAL(10, 2), s STRING, dt DATE, tm TIME(0),
ts TIMESTAMP(3), ts9 TIMESTAMP(9), ltz TIMESTAMP_LTZ(3)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`min_b` BOOLEAN, `max_b` BOOLEAN, `n_b` BIGINT, `min_ti` TINYINT, `max_ti` TINYINT, `n_ti` BIGINT, `min_si` SMALLINT, `max_si` SMALLINT, `n_si` BIGINT, `min_i` INT, `max_i` INT, `n_i` BIGINT, `min_l` BIGINT, `max_l` BIGINT, `n_l` BIGINT, `min_f` FLOAT, `max_f` FLOAT, `n_f` BIGINT, `min_d` DOUBLE, `max_d` DOUBLE, `n_d` BIGINT, `min_m` DECIMAL(10, 2), `max_m` DECIMAL(10, 2), `n_m` BIGINT, `min_s` STRING, `max_s` STRING, `n_s` BIGINT, `min_dt` DATE, `max_dt` DATE, `n_dt` BIGINT, `min_tm` TIME(0), `max_tm` TIME(0), `n_tm` BIGINT, `min_ts` TIMESTAMP(3), `max_ts` TIMESTAMP(3), `n_ts` BIGINT, `min_ts9` TIMESTAMP(9), `max_ts9` TIMESTAMP(9), `n_ts9` BIGINT, `min_ltz` TIMESTAMP_LTZ(3), `max_ltz` TIMESTAMP_LTZ(3), `n_ltz` BIGINT, `sum_ti` TINYINT, `sum_si` SMALLINT, `sum_i` INT, `sum_l` BIGINT, `sum_f` FLOAT, `sum_d` DOUBLE, `sum_m` DECIMAL(38, 2))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT MIN(b) AS min_b, MAX(b) AS max_b, COUNT(DISTINCT b) AS n_b, MIN(ti) AS min_ti, MAX(ti) AS max_ti,
  COUNT(DISTINCT ti) AS n_ti, MIN(si) AS min_si, MAX(si) AS max_si, COUNT(DISTINCT si) AS n_si,
  MIN(i) AS min_i, MAX(i) AS max_i, COUNT(DISTINCT i) AS n_i, MIN(l) AS min_l, MAX(l) AS max_l,
  COUNT(DISTINCT l) AS n_l, MIN(f) AS min_f, MAX(f) AS max_f, COUNT(DISTINCT f) AS n_f, MIN(d) AS min_d,
  MAX(d) AS max_d, COUNT(DISTINCT d) AS n_d, MIN(m) AS min_m, MAX(m) AS max_m, COUNT(DISTINCT m) AS n_m,
  MIN(s) AS min_s, MAX(s) AS max_s, COUNT(DISTINCT s) AS n_s, MIN(dt) AS min_dt, MAX(dt) AS max_dt,
  COUNT(DISTINCT dt) AS n_dt, MIN(tm) AS min_tm, MAX(tm) AS max_tm, COUNT(DISTINCT tm) AS n_tm,
  MIN(ts) AS min_ts, MAX(ts) AS max_ts, COUNT(DISTINCT ts) AS n_ts, MIN(ts9) AS min_ts9, MAX(ts9) AS max_ts9,
  COUNT(DISTINCT ts9) AS n_ts9, MIN(ltz) AS min_ltz, MAX(ltz) AS max_ltz, COUNT(DISTINCT ltz) AS n_ltz,
  SUM(ti) AS sum_ti, SUM(si) AS sum_si, SUM(i) AS sum_i, SUM(l) AS sum_l, SUM(f) AS sum_f, SUM(d) AS sum_d,
  SUM(m) AS sum_m
FROM t;
