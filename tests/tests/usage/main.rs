//! What users and operators see: commands, errors, metrics, TLS and the Helm chart.

mod bad_input;
mod bad_setup;
mod chart;
mod cli;
mod metrics;
mod tls;
