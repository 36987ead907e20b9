-- 2da2c5ab63a6bbc6e1193388bcdc7e4c
SELECT price * 2 AS twice, UPPER(channel), CAST(price AS STRING) || 'x' FROM bid WHERE price > 1.50 AND url NOT LIKE 'a%' AND auction IN (1, 2, 3, 4) AND `dateTime` > TIMESTAMP '2024-01-01 00:00:00'
-- d9eca48168ab31e887a63c851be81392
SELECT * FROM TABLE(HOP(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '2' SECOND, INTERVAL '10' SECOND, INTERVAL '1' SECOND))
-- 9bfbfe22ace6c071fc84a58981dac557
SELECT window_end, SUM(price) FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
-- 2bad20e1af13ed4a1eef993cc19f41ee
SELECT window_end, MAX(window_start) FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end
-- 5bbe2082bc66eb19433ae28c44a6c497
SET 'table.local-time-zone' = 'Europe/Berlin'; SET 'table.exec.emit.early-fire.enabled' = 'true'; SET 'table.exec.emit.early-fire.delay' = '1 s';
SELECT COUNT(*) FROM bid_p GROUP BY TUMBLE(pt, INTERVAL '1' DAY)
-- 8ecaee0d5db828479fa3e0a7b6fe99f6
SELECT channel, COUNT(DISTINCT bidder) FILTER (WHERE price > 10), MAX(CASE WHEN price > 0 THEN price END) FROM bid GROUP BY channel
-- d0b83e2e3f563c45cafaca02c70bc5d3
SELECT url, name FROM bid LEFT JOIN person ON bidder IS NOT DISTINCT FROM id AND url <> name
-- 025e2f52096d31282909d8d921750c5c
SELECT url, name FROM bid b JOIN person p ON bidder = id AND b.`dateTime` BETWEEN p.`dateTime` AND p.`dateTime` + INTERVAL '1' HOUR
-- ebe85b5d95da601beb5ca567c5ffb849
SET 'table.optimizer.multi-join.enabled' = 'true';
SELECT url, name, itemName FROM bid JOIN person p ON bidder = p.id JOIN auction ON bidder = seller
-- 4e6be806407fde1ac4b4ec10032992f7
SELECT url, val FROM bid_p JOIN side FOR SYSTEM_TIME AS OF pt ON auction = k AND val <> 'x' AND val <> url
-- e1f5bc61e6f942f7f8bbfe3c79a54abe
SELECT part, place FROM bid CROSS JOIN UNNEST(SPLIT(url, '/')) WITH ORDINALITY AS t(part, place)
-- dd59f1128ed36d075e3b87e99439c23b
SELECT auction, price FROM bid QUALIFY ROW_NUMBER() OVER (PARTITION BY auction ORDER BY `dateTime` DESC) = 1
-- d8cbec8c9c63d3e65ad587712b158418
SELECT auction, price FROM bid QUALIFY ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC NULLS FIRST, url) <= 3
-- 4b04009d411b3f2a7298433cb0f9ccba
SELECT price FROM bid ORDER BY `dateTime`, price DESC
-- d220b93f3fc6f8de8065fcce488f7b9c
SELECT LAG(price, 2) OVER (ORDER BY `dateTime`), SUM(price) OVER (PARTITION BY auction ORDER BY `dateTime` RANGE INTERVAL '1' HOUR PRECEDING) FROM bid
-- 7d2d953ecaa0a7473a0b14c301c80b94
SET 'execution.runtime-mode' = 'batch';
SELECT NTILE(4) OVER (ORDER BY price DESC), SUM(price) OVER (ORDER BY price RANGE BETWEEN 1.5 PRECEDING AND UNBOUNDED FOLLOWING) FROM bid
-- f1924599e34c7ac99a810892ca1362ed
SELECT * FROM bid MATCH_RECOGNIZE (PARTITION BY auction ORDER BY `dateTime` MEASURES FIRST(A.price) AS low, COUNT(B.price) AS n AFTER MATCH SKIP TO LAST B PATTERN (A B{2,}? C) WITHIN INTERVAL '1' HOUR DEFINE B AS B.price > LAST(A.price))
-- 0733ebc98edbf1a4a54ef63f0763d603
CREATE TABLE latest (k INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'upsert-kafka', 'topic' = 't', 'properties.bootstrap.servers' = 'localhost:9092', 'key.format' = 'json', 'value.format' = 'json');
SELECT * FROM TO_CHANGELOG(input => TABLE latest)
-- 32773d8c615b2004a3bb4a224f719e16
SELECT * FROM FROM_CHANGELOG(input => TABLE side, op => DESCRIPTOR(val), op_mapping => MAP['c', 'INSERT', 'd', 'DELETE'])
-- 2cc31b207798e0f0b94bc8ef57063237
CREATE VIEW newest AS SELECT id, name, `dateTime` FROM person QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY `dateTime` DESC) = 1;
SELECT url, name FROM bid b JOIN newest FOR SYSTEM_TIME AS OF b.`dateTime` ON bidder = id
-- 8f76cae800738466c0c9a8ebe1236e8e
SELECT url, name FROM (SELECT * FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE))) b JOIN (SELECT * FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE))) p ON bidder = id AND b.window_start = p.window_start AND b.window_end = p.window_end
-- a6bece51c4ecab20b5b8b888607f1ff8
SELECT price FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' MINUTE)) QUALIFY ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY price DESC) <= 2
-- 58b11394fc07f9b7bfd848d9edb7af55
SET 'table.exec.mini-batch.enabled' = 'true';
SELECT auction, SUM(price) FROM bid GROUP BY auction
-- a4491dd344d411229fe7a1e28cb03c0c
SELECT CASE WHEN price > 0 THEN f(price) END, item FROM bid LEFT JOIN LATERAL TABLE(g(url)) AS t(item) ON TRUE
