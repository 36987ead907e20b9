//! Turns a deploy command into running subtasks: checks it, connects the channels, restores the state, and opens the operators.

pub mod bring_up;
pub mod connect;
mod in_flight;
pub mod open;
pub mod plan;
pub mod prepare;
mod restore;
mod successor;
pub mod wiring;
