//! What users and operators see: commands, errors, metrics, TLS and the Helm chart.

mod bad_input;
mod bad_setup;
mod chart;
mod cli;
mod job_commands;
mod live_table;
mod metrics;
mod prompt;
mod sql_output;
mod tls;
