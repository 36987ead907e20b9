SELECT b.auction, b.price, b.bidder, b.dateTime, b.extra
FROM bid b
JOIN (
  SELECT MAX(price) AS maxprice, epoch_ms(dateTime) // 10000 AS w FROM bid GROUP BY w
) m
ON b.price = m.maxprice
WHERE epoch_ms(b.dateTime) BETWEEN m.w * 10000 AND (m.w + 1) * 10000;
