CREATE TABLE orders (id INT NOT NULL, customer INT, amount INT, now AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE customers (id INT NOT NULL, region STRING, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/customers', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `region` STRING)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT o.id, c.region FROM orders o LEFT JOIN customers c ON o.customer = c.id;
