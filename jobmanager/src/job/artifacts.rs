//! Takes a job's files from a request, and puts them where task managers read them.
//!
//! A client sends each artifact with its content, or for jars and Flink programs uploads it first. The graph
//! in the Raft log has only the hashes and a location, unless a plain job's Python artifacts are
//! small enough to stay in it.

use std::sync::Arc;

use weir_access::Principal;
use weir_common::problem::{ErrorCode, Problem};
use weir_job::artifacts::{INLINE_BYTES, detach, of_python, verify};
use weir_job::hosted;
use weir_planning::files::StoredFiles;
use weir_proto::v1;

use crate::job::Jobs;
use crate::job::profile::Profile;
use crate::job::programs::Uploads;
use crate::storage::Candidate;
use crate::storage::files;

/// No application's directory has this name, because those end with an ID.
const DIRECTORY: &str = weir_common::storage_layout::JOB_ARTIFACTS;
const SUBMISSION_LIMIT_MS: i64 = 600_000;

/// Stores the artifacts of a plain job that is about to enter the log.
pub async fn store(
    jobs: &Arc<Jobs>,
    caller: &Principal,
    job: &mut v1::NewJob,
) -> Result<(), Problem> {
    let Some(graph) = &mut job.graph else {
        return Ok(());
    };
    let profile = Profile::recorded(&jobs.storage, &graph.profile)?;
    let job_id = &job.job_id;
    let is_in_place = |location: &str| jobs.env.is_embedded && !location.is_empty();
    if let Some(program) = &mut graph.hosted {
        if !is_in_place(&program.location) {
            let files = hosted::artifacts_mut(program).collect();
            program.location = store_uploads(jobs, caller, &profile, job_id, files).await?;
        }
        return Ok(());
    }
    let mut java = graph.java.take();
    store_python(jobs, &profile, job_id, graph).await?;
    if let Some(java) = &mut java
        && !is_in_place(&java.location)
    {
        let jars = java.jars.iter_mut().collect();
        java.location = store_uploads(jobs, caller, &profile, job_id, jars).await?;
    }
    graph.java = java;
    Ok(())
}

async fn store_python(
    jobs: &Arc<Jobs>,
    profile: &Profile<'_>,
    job_id: &str,
    graph: &mut v1::JobGraph,
) -> Result<(), Problem> {
    let size: usize = of_python(graph).iter().map(|file| file.content.len()).sum();
    let invalid = |error| Problem::new(ErrorCode::Invalid, format!("{error}"));
    if size <= INLINE_BYTES {
        return verify(graph).map_err(invalid);
    }
    let contents = detach(graph).map_err(invalid)?;
    let root = profile.storage().map_err(|error| {
        Problem::new(ErrorCode::FailedPrecondition, format!(
            "more than {INLINE_BYTES} bytes of Python code are kept in the applications' storage: \
             {error}"
        ))
    })?;
    let location = format!("{root}/{DIRECTORY}/{job_id}");
    delete_after_job(jobs, job_id.to_owned(), location.clone());
    files::store_files(&jobs.env.s3, &location, &contents).await?;
    graph.python.get_or_insert_default().location = location;
    Ok(())
}

/// Returns the location, which is empty if there are no artifacts.
async fn store_uploads(
    jobs: &Arc<Jobs>,
    caller: &Principal,
    profile: &Profile<'_>,
    job_id: &str,
    artifacts: Vec<&mut v1::Artifact>,
) -> Result<String, Problem> {
    if artifacts.is_empty() {
        return Ok(String::new());
    }
    let uploads = Uploads::of(&jobs.storage, caller)?;
    let files = StoredFiles::new(uploads.url(), artifacts.iter().map(|artifact| &**artifact));
    uploads.take_all(artifacts).await?;
    let location = format!("{}/{DIRECTORY}/{job_id}", profile.storage()?);
    delete_after_job(jobs, job_id.to_owned(), location.clone());
    files::copy_files(&jobs.env.s3, &files, &location).await?;
    Ok(location)
}

/// Takes over the deletions that the previous leader had not done.
pub fn adopt(jobs: &Arc<Jobs>) {
    let records: Vec<_> = jobs.term.view().jobs().cloned().collect();
    for job in records.iter().filter(|job| job.application.is_empty()) {
        let Some(graph) = &job.graph else { continue };
        let locations = [
            graph.python.as_ref().map(|python| &python.location),
            graph.java.as_ref().map(|java| &java.location),
            graph.hosted.as_ref().map(|program| &program.location),
        ];
        if let Some(location) = locations
            .into_iter()
            .flatten()
            .find(|location| location.ends_with(&job.job_id))
        {
            delete_after_job(jobs, job.job_id.clone(), location.clone());
        }
    }
}

/// Deletes a job's directory when the job has ended, or when its submission must have failed.
fn delete_after_job(jobs: &Jobs, job_id: String, path: String) {
    let storage = Arc::clone(&jobs.storage);
    let artifacts = Candidate::JobArtifacts {
        job_id,
        path,
        submitted_by_ms: jobs.term.monotonic_ms() + SUBMISSION_LIMIT_MS,
    };
    jobs.term.spawn(async move {
        storage.collect(&artifacts).await.ok();
    });
}
