SELECT p.id, p.name, epoch_ms(p.w * 10000)
FROM (SELECT DISTINCT id, name, epoch_ms(dateTime) // 10000 AS w FROM person) p
JOIN (SELECT DISTINCT seller, epoch_ms(dateTime) // 10000 AS w FROM auction) a
ON p.id = a.seller AND p.w = a.w;
