CREATE TABLE items (id INT, shop STRING, name STRING, price INT) WITH ('connector' = 'filesystem', 'path' = 'input/items', 'format' = 'debezium-json');
CREATE TABLE changes (`name` STRING, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT name, n FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY price, id) AS n FROM items) WHERE n <= 4;
