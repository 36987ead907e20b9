//! The task manager as a member of the cluster: its server, its registration and its shutdown.

pub mod child;
mod drain;
mod eviction;
pub mod fence;
mod inspection;
mod node;
mod presence;
mod register;
pub mod server;
mod service;
