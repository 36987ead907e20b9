CREATE TABLE orders (id INT NOT NULL, customer INT, amount INT, now AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE changes (`customer` INT, `n` BIGINT, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT customer, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY customer;
