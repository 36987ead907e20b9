//! Flink programs: calls their `main()` in a JVM inside this process, and submits the jobs that it builds.

mod cluster;
mod command;
mod engine;
mod graph;
mod kinds;
mod launch;
mod load;
mod plan;
mod properties;
mod run;
mod session;
mod settings;
mod table;
mod watch;

pub use cluster::RunOptions;
pub use command::{run_file, run_loaded};
pub use kinds::property_groups;
pub use load::{LocalProgram, kind_of, load};
pub use plan::plan;
pub use properties::read_properties;
pub use run::run;
pub use session::exit_through_jvm;
