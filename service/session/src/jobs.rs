//! What statements and commands about jobs have in common.

use std::time::Duration;

use weir_common::ids::is_replay;
use weir_common::problem::{Action, ErrorCode, Problem};
use weir_proto::v1::{JobState, JobSummary};

/// How often a running job is asked for its state: short at first, so that small jobs end at once.
pub const POLL_MIN: Duration = Duration::from_millis(10);
pub const POLL_MAX: Duration = Duration::from_millis(250);

/// Of SHOW JOBS and DESCRIBE JOB.
pub const COLUMNS: &[&str] = &["job id", "job name", "status", "start time"];

const LIST_JOBS: &str = "`weir job list`";

/// Why [`select`] has found no job.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    #[error("the job ID or name is empty")]
    Empty,
    #[error("no job has the name or ID prefix '{0}'; see {LIST_JOBS}")]
    NotFound(String),
    #[error("'{wanted}' is ambiguous: it matches {count} jobs; use a job ID:{lines}")]
    Ambiguous {
        wanted: String,
        count: usize,
        lines: String,
    },
}

impl From<LookupError> for Problem {
    fn from(error: LookupError) -> Self {
        let code = match error {
            LookupError::NotFound(_) => ErrorCode::NoJob,
            LookupError::Empty | LookupError::Ambiguous { .. } => ErrorCode::Invalid,
        };
        Self::new(code, error.to_string()).marking(Action::ListJobs.worded(LIST_JOBS))
    }
}

/// "RUNNING" from `JOB_STATE_RUNNING`.
pub fn state_name(state: JobState) -> &'static str {
    state.as_str_name().trim_start_matches("JOB_STATE_")
}

pub fn has_ended(job: &JobSummary) -> bool {
    matches!(
        job.state(),
        JobState::Finished | JobState::Failed | JobState::Canceled
    )
}

/// Why a job that has ended has not finished. `None` if it has.
pub fn failure(job: &JobSummary) -> Option<Problem> {
    let (code, message) = match job.state() {
        JobState::Finished => return None,
        JobState::Failed => (
            ErrorCode::JobFailed,
            format!("the job failed: {}", job.error),
        ),
        state => (
            ErrorCode::JobCancelled,
            format!("the job is {}", state_name(state)),
        ),
    };
    Some(Problem::new(code, message))
}

/// The values of [`COLUMNS`].
pub fn row(job: JobSummary) -> Vec<Option<String>> {
    let submitted = match arrow::temporal_conversions::timestamp_ms_to_datetime(job.submitted_ms) {
        Some(time) if job.submitted_ms > 0 => time.format("%Y-%m-%dT%H:%M:%SZ").to_string(),
        _ => "-".to_owned(),
    };
    let state = state_name(job.state()).to_owned();
    [job.job_id, job.name, state, submitted].map(Some).to_vec()
}

/// Finds a job by an ID prefix, its name or its application's name.
pub fn select<'a>(jobs: &'a [JobSummary], wanted: &str) -> Result<&'a JobSummary, LookupError> {
    // An unset shell variable must not match every job.
    if wanted.is_empty() {
        return Err(LookupError::Empty);
    }
    // An upgrade leaves ended jobs with the same name behind. Only the newest one can be meant.
    let has_name = |job: &&JobSummary| {
        job.name == wanted || (job.application == wanted && !is_replay(&job.application, &job.name))
    };
    let named = || jobs.iter().filter(has_name);
    let newest_ended = named().next_back().filter(|_| named().all(has_ended));
    let matches = |job: &&JobSummary| {
        let is_current = !has_ended(job) || newest_ended == Some(job);
        job.job_id.starts_with(wanted) || (has_name(job) && is_current)
    };
    let candidates: Vec<_> = jobs.iter().filter(matches).collect();
    match candidates[..] {
        [job] => Ok(job),
        [] => Err(LookupError::NotFound(wanted.to_owned())),
        _ => {
            let line = |job: &&JobSummary| {
                let state = state_name(job.state());
                format!("\n  {}  {state:<10}  {}", job.job_id, job.name)
            };
            Err(LookupError::Ambiguous {
                wanted: wanted.to_owned(),
                count: candidates.len(),
                lines: candidates.iter().map(line).collect(),
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_proto::v1::JobState::{Canceled, Finished, Restarting, Running};

    use super::*;

    fn found(wanted: &str) -> Result<String, String> {
        let jobs = [
            ("a1", "orders", Finished),
            ("a2", "orders", Restarting),
            ("b1", "twice", Running),
            ("b2", "twice", Running),
            ("e1", "old", Finished),
            ("c1", "old", Canceled),
            ("d1", "c", Running),
        ];
        let jobs = jobs.map(|(id, name, state)| JobSummary {
            job_id: id.to_owned(),
            name: name.to_owned(),
            application: if id == "d1" { "shop" } else { "" }.to_owned(),
            state: state.into(),
            ..JobSummary::default()
        });
        let job = select(&jobs, wanted).map_err(|error| error.to_string())?;
        Ok(job.job_id.clone())
    }

    #[test]
    fn a_name_prefers_the_job_that_has_not_ended() {
        assert_eq!(found("orders").unwrap(), "a2");
        assert_eq!(found("old").unwrap(), "c1");
        assert_eq!(found("d").unwrap(), "d1");
        assert_eq!(found("shop").unwrap(), "d1");
    }

    #[test]
    fn an_ambiguous_reference_lists_the_candidates() {
        for (wanted, ids) in [
            ("twice", ["b1", "b2"]),
            ("a", ["a1", "a2"]),
            ("c", ["c1", "d1"]),
        ] {
            let error = found(wanted).unwrap_err();
            assert!(error.contains("ambiguous"), "{error}");
            assert!(ids.iter().all(|id| error.contains(id)), "{error}");
        }
        assert!(found("").unwrap_err().contains("empty"));
        assert!(found("order").unwrap_err().contains("no job"));
    }
}
