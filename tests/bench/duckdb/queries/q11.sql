-- A session starts with each bid that comes more than ten seconds after the bidder's previous one.
WITH gaps AS (
  SELECT bidder, dateTime,
    dateTime > LAG(dateTime) OVER (PARTITION BY bidder ORDER BY dateTime) + INTERVAL 10 SECOND AS starts
  FROM bid
), sessions AS (
  SELECT bidder, dateTime, COUNT(*) FILTER (WHERE starts) OVER (PARTITION BY bidder ORDER BY dateTime) AS session FROM gaps
)
SELECT bidder, COUNT(*), MIN(dateTime), MAX(dateTime) + INTERVAL 10 SECOND FROM sessions GROUP BY bidder, session;
