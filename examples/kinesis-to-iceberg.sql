-- Counts page views per page and minute from a Kinesis stream and appends the counts to an
-- Iceberg table in the Glue Data Catalog.
--
-- Input record: {"user_id": 42, "page": "/pricing", "event_time": "2026-01-01T12:00:03.250"}
--
-- Replace the stream, the region and the bucket with your own.

SET 'pipeline.name' = 'kinesis-to-iceberg';

-- Rows become visible when a checkpoint completes. After a failure the job resumes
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

-- The job creates the database and the table if they are missing.
CREATE TABLE views_per_minute (
  window_start TIMESTAMP(3),
  window_end TIMESTAMP(3),
  page STRING,
  views BIGINT
) WITH (
  'connector' = 'iceberg',
  'catalog-name' = 'lake',
  'catalog-type' = 'glue',
  'client.region' = 'us-east-1',
  'warehouse' = 's3://my-bucket/warehouse',
  'catalog-database' = 'analytics',
  'catalog-table' = 'views_per_minute',
  'partitioning' = 'day(window_start)'
);

INSERT INTO views_per_minute
SELECT window_start, window_end, page, COUNT(*) AS views
FROM TABLE(TUMBLE(TABLE page_views, DESCRIPTOR(event_time), INTERVAL '1' MINUTE))
GROUP BY window_start, window_end, page;
