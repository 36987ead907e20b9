SET 'table.exec.mini-batch.enabled' = 'true';
SET 'table.exec.mini-batch.allow-latency' = '1 s';
SET 'table.exec.mini-batch.size' = '100';
CREATE TABLE items (id INT, shop STRING, name STRING, price INT) WITH ('connector' = 'filesystem', 'path' = 'input/items', 'format' = 'debezium-json');
CREATE TABLE changes (`a` INT, `b` DOUBLE, `c` DECIMAL(38, 6))
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT AVG(id) AS a, AVG(CAST(price AS DOUBLE)) AS b, AVG(CAST(price AS DECIMAL(5, 1))) AS c FROM items;
