CREATE TABLE orders (id INT, currency STRING, amount INT, ts TIMESTAMP(3), now AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '3' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'json');
CREATE TABLE currencies (code STRING, name STRING, least INT) WITH ('connector' = 'filesystem', 'path' = 'input/currencies', 'format' = 'json');
CREATE TABLE changes (`id` INT, `name` STRING, `least` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT o.id, c.name, c.least FROM orders o LEFT JOIN currencies FOR SYSTEM_TIME AS OF o.now AS c ON o.currency = c.code AND c.least <= o.amount AND c.name <> 'Euro';
