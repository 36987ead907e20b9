SET 'table.exec.mini-batch.enabled' = 'true';
SET 'table.exec.mini-batch.allow-latency' = '1 s';
SET 'table.exec.mini-batch.size' = '100';
CREATE TABLE items (id INT, shop STRING, name STRING, price INT) WITH ('connector' = 'filesystem', 'path' = 'input/items', 'format' = 'debezium-json');
CREATE TABLE changes (`shop` STRING, `n` BIGINT, `p` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT shop, COUNT(*) AS n, MAX(price) AS p FROM items GROUP BY shop;
