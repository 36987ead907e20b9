//! Each connector keeps its guarantee against its service, over faults of both sides.

mod alignment;
mod dynamodb;
mod firehose;
mod http;
mod jdbc;
mod kafka_faults;
mod kafka_keys;
mod kafka_security;
mod kafka_topics;
mod kinesis;
mod kinesis_resharding;
mod lambda;
mod s3_faults;
mod schema_registry;
mod split_watermarks;
