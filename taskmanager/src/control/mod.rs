//! The task manager as a member of the cluster: its server, its registration and its shutdown.

pub mod child;
pub mod drain;
pub mod fence;
pub mod inspection;
pub mod node;
pub mod presence;
pub mod register;
pub mod server;
pub mod service;
