SET 'table.exec.state.ttl' = '36500 d';
CREATE TABLE bids (auction BIGINT, bidder STRING, price BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '1' SECOND) WITH ('connector' = 'filesystem', 'path' = 'input/bids', 'format' = 'json');
CREATE TABLE changes (`a` BIGINT, `b` BIGINT, `p` BIGINT, `n` BIGINT)
WITH ('connector' = 'filesystem', 'path' = '/proc/self/cwd/output', 'format' = 'debezium-json');
INSERT INTO changes
SELECT COUNT(DISTINCT auction) AS a, COUNT(DISTINCT bidder) AS b, SUM(DISTINCT price) AS p, COUNT(*) AS n FROM bids;
