//! The connectors for Kinesis, Firehose, DynamoDB and Lambda, and the asynchronous sink that they share.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod async_sink;
mod dynamodb;
mod factory;
mod firehose;
mod kinesis;
mod lambda;
mod option_classes;

pub use factory::FACTORIES;
