//! The processes of a cluster: which job manager leads, and which task managers offer which slots.

pub mod lease_clock;
pub mod members;
pub mod membership;
pub mod provisioning;
pub mod reachability;
pub mod scheduler;
pub mod task_managers;
pub mod watch;
