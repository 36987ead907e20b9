//! What the workers for Flink programs and for functions have in common: their code, their
//! environment, their process and their output.

pub mod artifacts;
mod environment;
pub mod function;
pub mod java;
pub mod output;
mod process;
pub mod python;

pub use environment::Environment;
pub use process::Process;
