SET 'table.exec.source.cdc-events-duplicate' = 'true';
CREATE TABLE t (id INT NOT NULL, shop STRING, n INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`id` INT, `shop` STRING, `n` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT * FROM t;
