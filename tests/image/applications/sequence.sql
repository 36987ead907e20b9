CREATE TABLE numbers (n BIGINT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '5',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000'
);
CREATE TABLE files (n STRING) WITH (
  'connector' = 'filesystem', 'path' = 's3://out/sql', 'format' = 'csv',
  'sink.rolling-policy.rollover-interval' = '3 s', 'sink.rolling-policy.check-interval' = '3 s'
);
INSERT INTO files SELECT CAST(n AS STRING) FROM numbers;
