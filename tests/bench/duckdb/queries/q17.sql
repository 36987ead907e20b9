-- Flink's AVG of integers is an integer.
SELECT auction, strftime(dateTime, '%Y-%m-%d'),
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  MIN(price), MAX(price), SUM(price) // COUNT(*), SUM(price)
FROM bid
GROUP BY auction, strftime(dateTime, '%Y-%m-%d');
