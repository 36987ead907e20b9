CREATE TABLE bids (auction BIGINT, bidder STRING, price BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/bids', 'format' = 'json');
CREATE TABLE changes (`bidder` STRING, `price` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT bidder, price FROM bids ORDER BY price DESC, ts LIMIT 3 OFFSET 1;
