//! Runs the subtasks of hosted vertices, whose operators are Flink's and live in this process's JVM.
//!
//! A hosted subtask does not use its slot's thread. Its Java thread calls the input gate, the
//! outputs and the keyed state directly, and everything else is a message (`proto/weir/jvm/runtime.proto`).
//! Wiring, the exchange, snapshot uploads and reports are shared with native jobs. The attempt of a
//! mixed job also has native subtasks, which run in their slots as usual (see [`bridge`]).

mod attempt;
mod blobs;
mod bridge;
mod bring_up;
mod channels;
mod code;
mod deploy;
mod describe;
mod execution;
mod mailbox;
mod measure;
mod payload;
mod peers;
mod reporter;
mod requests;
mod runtime;
mod signals;
mod store;
mod subtask;
mod thread_dump;

pub use deploy::JvmPlan;
