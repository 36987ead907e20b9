SET 'table.exec.source.cdc-events-duplicate' = 'true';
CREATE TABLE t (id INT NOT NULL, shop STRING, n INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = 'input/t', 'format' = 'debezium-json');
CREATE TABLE changes (`shop` STRING, `n` BIGINT, `s` INT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT shop, COUNT(*) AS n, SUM(n) AS s FROM t GROUP BY shop;
