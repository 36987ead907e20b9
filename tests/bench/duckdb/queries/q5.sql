-- A hopping window is the sum of five two-second slices.
WITH slices AS (
  SELECT auction, epoch_ms(dateTime) // 2000 AS slice, COUNT(*) AS num FROM bid GROUP BY ALL
), windows AS (
  SELECT auction, slice - back AS first_slice, SUM(num) AS num FROM slices, range(5) hops(back) GROUP BY ALL
)
SELECT auction, num FROM windows QUALIFY num = MAX(num) OVER (PARTITION BY first_slice);
