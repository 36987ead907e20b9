CREATE TABLE items (id INT, shop STRING, name STRING, price INT) WITH ('connector' = 'filesystem', 'path' = 'input/items', 'format' = 'debezium-json');
CREATE TABLE changes (`name` STRING, `lo` INT, `hi` INT, `mean` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT name, MIN(price) AS lo, MAX(price) AS hi, AVG(price) AS mean FROM items GROUP BY name;
