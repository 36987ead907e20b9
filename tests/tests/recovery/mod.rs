//! Recovery neither repeats nor loses committed output, and never guesses whether a commit happened.

mod commit_record;
mod copy_job;
mod dead_letters;
mod failing_checkpoints;
mod held_operators;
mod held_rows;
pub mod kafka;
mod log_rotation;
mod restore_point;
