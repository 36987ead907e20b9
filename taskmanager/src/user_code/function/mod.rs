//! Starts and supervises the worker processes that run Python and Java functions, one per operator and subtask.

mod host;
mod language;
mod output;
pub mod protocol;
pub mod stacks;
mod supervisor;
mod worker;

pub use host::{FunctionAttempt, FunctionHost, FunctionOptions};
pub use language::{Diagnosis, Language, Program};
pub use output::Output;
