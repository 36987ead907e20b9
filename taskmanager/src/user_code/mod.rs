//! What the workers for Flink programs and for Python functions have in common: their code, their
//! environment, their process and their output.

pub mod artifacts;
mod environment;
pub mod output;
mod process;

pub use environment::Environment;
pub use process::Process;
