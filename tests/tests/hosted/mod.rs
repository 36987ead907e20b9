//! Flink programs (jars, PyFlink, and SQL that needs Java) on Weir.

mod applications;
mod cdc;
mod cluster;
mod examples;
mod executions;
mod functions;
mod itcases;
mod jar_tables;
mod library;
mod life_cycles;
mod local;
mod on_flink;
pub mod python;
mod recovery;
mod runtime;
mod sql;
mod state;
mod table_api;
