-- Counts page views per page and minute from a Kinesis stream and writes the counts to S3.
--
-- Input record:  {"user_id": 42, "page": "/pricing", "event_time": "2026-01-01T12:00:03.250"}
-- Output record: {"window_start":"2026-01-01 12:00:00","window_end":"2026-01-01 12:01:00","page":"/pricing","views":17}
--
-- Replace the stream, the region and the bucket with your own.

SET 'pipeline.name' = 'kinesis-to-s3';

-- Output files become visible when a checkpoint completes. After a failure the job resumes
-- from the last checkpoint, so every event is counted exactly once.
SET 'execution.checkpointing.interval' = '1 min';

CREATE TABLE page_views (
  user_id BIGINT,
  page STRING,
  event_time TIMESTAMP(3),
  -- Events may be up to 5 seconds out of order within a shard. A window closes when every
  -- shard has passed its end; see docs/connectors/kinesis.md if some shards receive no data.
  WATERMARK FOR event_time AS event_time - INTERVAL '5' SECOND
) WITH (
  'connector' = 'kinesis',
  'stream' = 'page-views',
  'aws.region' = 'us-east-1',
  'source.init.position' = 'TRIM_HORIZON',
  'format' = 'json',
  'json.timestamp-format.standard' = 'ISO-8601'
);

CREATE TABLE views_per_minute (
  window_start TIMESTAMP(3),
  window_end TIMESTAMP(3),
  page STRING,
  views BIGINT
) WITH (
  'connector' = 'filesystem',
  'path' = 's3://my-bucket/views-per-minute',
  'format' = 'json'
);

INSERT INTO views_per_minute
SELECT window_start, window_end, page, COUNT(*) AS views
FROM TABLE(TUMBLE(TABLE page_views, DESCRIPTOR(event_time), INTERVAL '1' MINUTE))
GROUP BY window_start, window_end, page;
