//! What flows between operators, and the traits that operators, sources and sinks implement.
//!
//! Owns: [`Batch`] and [`Element`], [`Operator`], [`SourceReader`], [`SinkWriter`], [`KeyedState`] and their test harness.
//! Must never know: RocksDB, gRPC, tokio, a planner, or any particular operator or connector.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod agg;
pub mod batch;
pub mod debloat;
pub mod element;
pub mod error;
pub mod external;
pub mod guard;
pub mod held;
pub mod key;
pub mod lookup;
pub mod memory;
pub mod nested;
pub mod operator;
pub mod pipeline;
pub mod placeholder;
pub mod postponed;
pub mod precision;
pub mod row_problems;
pub mod schema;
pub mod sink;
pub mod source;
pub mod state;
pub mod stateful;
pub mod testing;
pub mod types;
pub mod uuids;
pub mod variant;
pub mod waker;

pub use batch::{Batch, RowKind};
pub use element::{Barrier, BarrierRole, Element, SnapshotTarget, Waves};
pub use error::{Error, Result};
pub use external::External;
pub use lookup::{LookupFuture, LookupRows, LookupTable};
pub use memory::{MemoryLease, MemoryPool};
pub use operator::{
    Context, Deferred, OpenContext, Operator, OperatorInfo, OperatorStates, Output, SnapshotPart,
};
pub use pipeline::{Emitted, Pipeline};
pub use sink::{Committer, Leftovers, SinkWriter, WholeUpdates};
pub use source::{SourceEvent, SourceReader};
pub use state::{KeyedState, StateTable, StateWrites};
pub use stateful::Stateful;
pub use waker::SlotWaker;
