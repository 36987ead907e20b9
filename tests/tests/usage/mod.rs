//! What users and operators see: commands, errors, metrics, TLS and the Helm chart.

mod backfill;
mod bad_input;
mod bad_setup;
mod chart;
mod cli;
mod dead_letters;
mod diagnosis;
mod help;
mod job_commands;
mod limits;
mod live_table;
mod metrics;
mod planning_limits;
mod prometheus;
mod prompt;
mod sql_output;
mod submission;
mod tls;
mod trial;
