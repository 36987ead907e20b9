//! The planner's integration tests, in one binary to save link time.

mod advice;
mod deletions;
mod functions;
mod history;
mod keywords;
mod latency;
mod limits;
mod locations;
mod match_watermark;
mod mistakes;
mod overflowing_windows;
mod own_connector;
mod plans;
mod quiet;
mod random_queries;
mod refusals;
mod shared_tables;
mod stored_layouts;
mod timed_joins;
mod uids;
