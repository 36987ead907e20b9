CREATE TABLE orders (id INT, customer INT, amount INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE customers (id INT, name STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/customers', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `amount` INT, `name` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT o.id, o.amount, c.name FROM orders o LEFT JOIN customers c ON o.customer = c.id;
