CREATE TABLE orders (id INT NOT NULL, customer INT, amount INT, now AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE customers (id INT NOT NULL, region STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/customers', 'format' = 'json');
CREATE TABLE changes (`id` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT c.id FROM customers c WHERE 1 IN (SELECT COUNT(*) FROM orders o WHERE o.customer = c.id);
