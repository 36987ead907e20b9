SET 'table.exec.state.ttl' = '36500 d';
CREATE TABLE t (k STRING, i INT, s STRING, m DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` STRING, `i` INT, `total` INT, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, i, SUM(i) OVER w AS total, COUNT(*) OVER w AS n FROM t WINDOW w AS (PARTITION BY k ORDER BY i ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW);
