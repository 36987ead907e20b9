//! What the workers for Flink programs and for functions have in common: their code, their
//! environment, their process, their memory and their output.

mod account;
pub mod artifacts;
mod environment;
pub mod function;
pub mod memory_guard;
pub mod output;
mod process;

pub use account::{Account, Grant, Overdraft};
pub use environment::Environment;
pub use process::Process;
