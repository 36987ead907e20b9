//! The managed service: applications, provisioning, autoscaling, access and the shared catalog.

mod access;
mod autoscaling;
mod backfill;
pub mod backups;
mod catalog;
mod dead_letters;
mod deployment_checks;
mod disaster;
mod drained_stop;
mod failover;
mod files;
mod health;
mod idle;
mod inspect;
mod kept_state;
mod kubernetes;
mod life_cycle;
mod profiles;
mod protected;
mod provisioning;
mod refusals;
mod repair;
mod secrets;
mod serve;
mod standalone;
mod updates;
mod versions;
