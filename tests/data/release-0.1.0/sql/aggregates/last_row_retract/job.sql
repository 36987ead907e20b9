CREATE TABLE t (id INT, k STRING, i INT, s STRING) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`k` STRING, `r` ROW<`EXPR$0` INT, `EXPR$1` STRING>)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, LAST_VALUE(ROW(i, s)) AS r FROM t GROUP BY k;
