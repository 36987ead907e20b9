CREATE TABLE t (k INT, price DECIMAL(38, 18), quantity DECIMAL(38, 18)) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'json');
CREATE TABLE changes (`k` INT, `total` DECIMAL(38, 6))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT k, SUM(price * quantity) AS total FROM t GROUP BY k;
