SET 'execution.runtime-mode' = 'batch';
CREATE TABLE orders (customer STRING, price INT) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'json');
CREATE TABLE changes (`customer` STRING, `n` BIGINT, `price` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT customer, COUNT(*) AS n, SUM(price) AS price FROM orders GROUP BY customer ORDER BY n DESC, customer LIMIT 3;
