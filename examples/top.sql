-- The top bid of each minute, from 240 generated bids.
CREATE TABLE bids (
  id    INT,
  price AS MOD(id * 37, 1000),
  ts    AS TIMESTAMPADD(SECOND, id, TIMESTAMP '2026-01-01 12:00:00'),
  WATERMARK FOR ts AS ts
) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',
  'fields.id.start' = '0', 'fields.id.end' = '239', 'rows-per-second' = '80');

SELECT window_start, COUNT(*) AS bids, MAX(price) AS top_bid
FROM TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '1' MINUTE)
GROUP BY window_start, window_end;
