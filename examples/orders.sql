-- Counts generated orders per shop every five seconds.
CREATE TABLE orders (shop INT, ts AS PROCTIME()) WITH (
  'connector' = 'datagen', 'rows-per-second' = '${input.rate}',
  'fields.shop.min' = '1', 'fields.shop.max' = '3');

CREATE TABLE totals (shop INT, orders BIGINT) WITH ('connector' = 'print');

INSERT INTO totals
SELECT shop, COUNT(*) FROM TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '5' SECOND)
GROUP BY window_start, window_end, shop;
