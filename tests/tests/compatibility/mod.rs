//! Compatibility with released versions: their plans run, their state resumes and their interface
//! still exists. `tests/data/README.md` describes the fixtures.

mod applications;
mod batch_over;
mod connectors;
mod generate;
mod interface;
mod job_manager;
mod release;
mod site;
mod sql;
