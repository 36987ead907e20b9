CREATE TABLE bids (auction BIGINT, bidder STRING, price BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/bids', 'format' = 'json');
CREATE TABLE changes (`bidder` STRING, `total` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT bidder, total FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY total DESC, bidder) AS n FROM (SELECT bidder, SUM(price) AS total FROM bids GROUP BY bidder)) WHERE n <= 2;
