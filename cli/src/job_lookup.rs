//! Finds the job that a user means by an ID, an ID prefix, its name or its application's name.

use weir_common::ids::JobId;
use weir_proto::v1::JobSummary;

use crate::client::{Failure, JobClient};
use crate::jobs::{has_ended, list_jobs, state_name};

/// The job's full ID.
pub async fn resolve(client: &mut JobClient, wanted: &str) -> anyhow::Result<String> {
    if wanted.parse::<JobId>().is_ok() {
        return Ok(wanted.to_owned());
    }
    let jobs = list_jobs(client).await?;
    Ok(select(&jobs, wanted)?.job_id.clone())
}

fn select<'a>(jobs: &'a [JobSummary], wanted: &str) -> anyhow::Result<&'a JobSummary> {
    // An unset shell variable must not match every job.
    anyhow::ensure!(!wanted.is_empty(), "the job ID or name is empty");
    // An upgrade leaves ended jobs with the same name behind. Only the newest one can be meant.
    let has_name = |job: &&JobSummary| job.name == wanted || job.application == wanted;
    let named = || jobs.iter().filter(has_name);
    let newest_ended = named().next_back().filter(|_| named().all(has_ended));
    let matches = |job: &&JobSummary| {
        let is_current = !has_ended(job) || newest_ended == Some(job);
        job.job_id.starts_with(wanted) || (has_name(job) && is_current)
    };
    let candidates: Vec<_> = jobs.iter().filter(matches).collect();
    match candidates[..] {
        [job] => Ok(job),
        [] => anyhow::bail!(Failure::NotFound(format!(
            "no job has the name or ID prefix '{wanted}'; see `weir list`"
        ))),
        _ => {
            let line = |job: &&JobSummary| {
                let state = state_name(job.state());
                format!("\n  {}  {state:<10}  {}", job.job_id, job.name)
            };
            let lines: String = candidates.iter().map(line).collect();
            let count = candidates.len();
            anyhow::bail!("'{wanted}' is ambiguous: it matches {count} jobs; use a job ID:{lines}")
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
