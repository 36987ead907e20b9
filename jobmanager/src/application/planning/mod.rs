//! Turns an application's code into a planned version, and checks that it can take over the state.

pub mod candidate;
mod code;
pub mod compatibility;
mod jars;
pub mod kept_plan;
mod program;
mod python;
pub mod settings;
pub mod site;
pub mod source;
pub mod transfer;
