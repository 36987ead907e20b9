CREATE TABLE orders (id BIGINT, shop STRING, price BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/orders', 'format' = 'debezium-json');
CREATE TABLE changes (`window_start` TIMESTAMP(3), `window_end` TIMESTAMP(3), `shop` STRING, `n` BIGINT, `total` BIGINT, `dearest` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT window_start, window_end, shop, COUNT(*) AS n, SUM(price) AS total, MAX(price) AS dearest
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY window_start, window_end, shop;
