-- Keeps the top ten players of each game in a DynamoDB table, from scores in a Kafka topic.
--
-- Input record: {"game": "chess", "player": "ada", "points": 30}
--
-- Create the DynamoDB table first:
--
--   aws dynamodb create-table --table-name leaderboard --billing-mode PAY_PER_REQUEST \
--     --attribute-definitions AttributeName=game,AttributeType=S AttributeName=place,AttributeType=N \
--     --key-schema AttributeName=game,KeyType=HASH AttributeName=place,KeyType=RANGE
--
-- Replace the brokers and the region with your own.

SET 'pipeline.name' = 'kafka-to-dynamodb';

-- Checkpoints store the totals together with the Kafka offsets, so no score is added twice.
SET 'execution.checkpointing.interval' = '1 min';

CREATE TABLE scores (
  game STRING,
  player STRING,
  points BIGINT
) WITH (
  'connector' = 'kafka',
  'topic' = 'scores',
  'properties.bootstrap.servers' = 'localhost:9092',
  'scan.startup.mode' = 'earliest-offset',
  'format' = 'json'
);

-- The primary key matches the key of the DynamoDB table. A change of rank overwrites the item.
CREATE TABLE leaderboard (
  game STRING,
  place BIGINT,
  player STRING,
  total BIGINT,
  PRIMARY KEY (game, place) NOT ENFORCED
) WITH (
  'connector' = 'dynamodb',
  'table-name' = 'leaderboard',
  'aws.region' = 'us-east-1'
);

CREATE VIEW totals AS
SELECT game, player, SUM(points) AS total
FROM scores
GROUP BY game, player;

-- Players with equal totals are ranked by name.
INSERT INTO leaderboard
SELECT game, place, player, total
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY game ORDER BY total DESC, player) AS place
  FROM totals
)
WHERE place <= 10;
