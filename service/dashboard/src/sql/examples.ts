const ORDERS = `CREATE TEMPORARY TABLE orders (
  product STRING,
  amount DECIMAL(10, 2),
  ordered_at TIMESTAMP(3),
  WATERMARK FOR ordered_at AS ordered_at - INTERVAL '1' SECOND
) WITH (
  'connector' = 'datagen',
  'rows-per-second' = '10',
  'fields.product.expression' = '#{Options.option ''Coffee'',''Tea'',''Cocoa'',''Juice'',''Water''}',
  'fields.amount.min' = '1',
  'fields.amount.max' = '20'
);`;

const TTL = "SET 'table.exec.state.ttl' = '1 d';";

const TOTALS = `SELECT product, COUNT(*) AS orders, SUM(amount) AS revenue
FROM orders
GROUP BY product;
`;

export const STARTER = `-- Generates orders and keeps their totals up to date. Press Run to watch them change.
${TTL}

${ORDERS}

${TOTALS}`;

const WINDOWS = `-- Emits one row for each product and window of 5 seconds, when the watermark passes the window's end.
${ORDERS}

SELECT window_start, product, COUNT(*) AS orders, SUM(amount) AS revenue
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '5' SECOND))
GROUP BY window_start, window_end, product;
`;

const APPLICATION = `-- Press Deploy to keep this script running. The rows of the print sink appear in the application's logs.
${TTL}

${ORDERS}

CREATE TEMPORARY TABLE totals (product STRING, orders BIGINT, revenue DECIMAL(38, 2))
WITH ('connector' = 'print');

INSERT INTO totals
${TOTALS}`;

/** None of them needs an external system. */
export const EXAMPLES = [
  { title: "Running totals", sql: STARTER },
  { title: "Tumbling windows", sql: WINDOWS },
  { title: "Application", sql: APPLICATION },
];
