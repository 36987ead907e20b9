//! What Flink programs and Java code in SQL need from the leader besides scheduling: uploads, calls of main() on a task
//! manager, and the results of finished jobs.

mod java;
mod logs;
mod object;
mod planning;
mod relay;
mod results;
mod uploads;

pub use java::{Java, Requester, java_resolver};
pub use logs::PlanningLogs;
pub use object::Object;
pub use planning::Planner;
pub use results::Results;
pub use uploads::{Uploads, delete_expired};
