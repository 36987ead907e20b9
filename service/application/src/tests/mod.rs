//! Seeded tests of the reconciler in a simulated cluster.

mod backfill;
mod commands;
mod failover;
mod jobs;
mod kept_state;
mod operations;
mod ownership;
mod profiles;
mod programs;
mod repair;
mod snapshots;
mod versions;
mod world;
