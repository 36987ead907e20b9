-- Totals per customer, with the addresses masked by a Java function.
CREATE TEMPORARY FUNCTION mask_email AS 'example.MaskEmail' LANGUAGE JAVA USING JAR 'functions.jar';

CREATE TABLE orders (email STRING, amount INT)
WITH ('connector' = 'filesystem', 'path' = 'orders.csv', 'format' = 'csv');

SELECT mask_email(email) AS customer, SUM(amount) AS total FROM orders GROUP BY email;
