//! The list of the AWS connectors.

use weir_connectors_api::Factories;

use crate::{dynamodb, firehose, kinesis, lambda};

/// The connectors of this crate.
pub const FACTORIES: Factories = &[
    &dynamodb::Factory,
    &firehose::Factory,
    &kinesis::Factory { name: "kinesis" },
    &kinesis::Factory {
        name: "kinesis-legacy",
    },
    &lambda::Factory,
];
