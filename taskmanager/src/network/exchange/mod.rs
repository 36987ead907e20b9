//! Channels between processes: one gRPC stream for each (producer task manager, consumer task manager, edge).
//!
//! Batches need credit of their channel, which the consumer grants as it processes the channel's batches: a slow channel stops
//! its own batches and nobody else's. Barriers, watermarks and ends need none. What stands in front of a barrier that overtakes is sent
//! ahead of its credit, marked as such, and paid for by later credits. Order and completeness are checked a channel.

pub mod codec;
mod deadline;
mod failure;
pub mod receive;
pub mod send;

/// Metadata key of an exchange stream: the ID of the task manager that consumes it.
pub const CONSUMER_KEY: &str = "weir-consumer";

/// Where a subtask runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// Id of the task manager.
    pub task_manager: String,
    /// HOST:PORT.
    pub address: String,
}

/// A grant of no credits is a receipt: one opens the channel, and one follows each processed batch. Credits cannot tell that,
/// because they are withheld while memory is short.
const RECEIPT: u32 = 0;
