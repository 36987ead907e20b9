CREATE TABLE t (k STRING, v INT, pt AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`small` INT, `large` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT l.v AS small, r.v AS large FROM t l JOIN t r ON l.k = r.k AND l.v < r.v
  AND l.pt BETWEEN r.pt - INTERVAL '36500' DAY(5) AND r.pt + INTERVAL '36500' DAY(5);
