CREATE TABLE orders (id INT NOT NULL, customer INT, amount INT, now AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE customers (id INT NOT NULL, region STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/customers', 'format' = 'json');
CREATE TABLE changes (`id` INT, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT id, (SELECT COUNT(*) FROM orders) AS n FROM customers WHERE id < (SELECT MAX(customer) FROM orders);
