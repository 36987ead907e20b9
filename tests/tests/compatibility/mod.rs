//! Compatibility with released versions: their plans run, their state resumes and their interface
//! still exists. `tests/data/README.md` describes the fixtures.

mod application_kinds;
mod applications;
mod batch_over;
mod catalog;
mod clients;
mod connectors;
mod expired_state;
pub mod generate;
mod interface;
mod job_manager;
mod keyed_sink;
pub mod python;
pub mod release;
pub mod site;
mod sql;
