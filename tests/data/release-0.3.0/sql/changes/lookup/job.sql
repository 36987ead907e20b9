CREATE TABLE orders (id INT NOT NULL, customer INT, amount INT, now AS PROCTIME(), PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE customers (id INT NOT NULL, region STRING) WITH ('connector' = 'filesystem', 'path' = 'input/customers', 'format' = 'json');
CREATE TABLE changes (`region` STRING, `total` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT c.region, SUM(o.amount) AS total
FROM orders o JOIN customers FOR SYSTEM_TIME AS OF o.now AS c ON o.customer = c.id GROUP BY c.region;
