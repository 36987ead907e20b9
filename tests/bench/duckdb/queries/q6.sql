-- Flink's AVG of integers is an integer.
SELECT seller, SUM(price) OVER recent // COUNT(*) OVER recent
FROM (
  SELECT a.id, a.seller, b.price, b.dateTime AS bid_dateTime,
    ROW_NUMBER() OVER (PARTITION BY a.id, a.seller ORDER BY b.price DESC) AS rn
  FROM auction a JOIN bid b ON a.id = b.auction
  WHERE b.dateTime BETWEEN a.dateTime AND a.expires
)
WHERE rn <= 1
WINDOW recent AS (PARTITION BY seller ORDER BY bid_dateTime ROWS BETWEEN 10 PRECEDING AND CURRENT ROW);
