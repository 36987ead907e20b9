-- Invokes a Lambda function when an account has five or more failed logins in a one-minute window.
--
-- Input record: {"account": "ada", "success": false, "event_time": "2026-01-01T12:00:03.250"}
--
-- The function receives alerts in batches. A handler in Python:
--
--   import json
--
--   def handler(event, context):
--       for record in event["Records"]:
--           alert = json.loads(record["body"])
--           print(alert["account"], alert["window_start"], alert["failures"])
--
-- Delivery is at least once. To ignore repeated alerts, deduplicate by account and window_start.
--
-- Replace the brokers, the function and the region with your own.

SET 'pipeline.name' = 'alerts-to-lambda';
SET 'execution.checkpointing.interval' = '1 min';

CREATE TABLE logins (
  account STRING,
  success BOOLEAN,
  event_time TIMESTAMP(3),
  -- Events may be up to 5 seconds out of order within a partition. A window closes when every
  -- partition has passed its end; see docs/connectors/kafka.md if some partitions receive no data.
  WATERMARK FOR event_time AS event_time - INTERVAL '5' SECOND
) WITH (
  'connector' = 'kafka',
  'topic' = 'logins',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json',
  'json.timestamp-format.standard' = 'ISO-8601'
);

CREATE TABLE alerts (
  account STRING,
  window_start TIMESTAMP(3),
  failures BIGINT
) WITH (
  'connector' = 'lambda',
  'function-name' = 'login-alerts',
  'aws.region' = 'us-east-1',
  'format' = 'json',
  -- Wait at most one second for more alerts before invoking the function.
  'sink.flush-buffer.timeout' = '1 s'
);

INSERT INTO alerts
SELECT account, window_start, COUNT(*) AS failures
FROM TABLE(TUMBLE(TABLE logins, DESCRIPTOR(event_time), INTERVAL '1' MINUTE))
WHERE NOT success
GROUP BY account, window_start, window_end
HAVING COUNT(*) >= 5;
