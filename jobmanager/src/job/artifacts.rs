//! Takes a job's files from a request, and puts them where task managers read them.
//!
//! A client sends each artifact with its content, or for jars and Flink programs uploads it first. The graph
//! in the Raft log has only the hashes and a location, unless a plain job's Python artifacts are
//! small enough to stay in it.

use std::sync::Arc;
use std::time::Duration;

use tonic::Status;
use weir_access::Principal;
use weir_job::artifacts::{INLINE_BYTES, detach, of_python, verify};
use weir_job::hosted;
use weir_planning::files::StoredFiles;
use weir_proto::v1;

use crate::job::profile::Profile;
use crate::job::programs::Uploads;
use crate::leadership::Leadership;
use crate::raft::meta::view::has_ended;
use crate::storage::files;

/// No application's directory has this name, because those end with an ID.
const DIRECTORY: &str = weir_common::storage_layout::JOB_ARTIFACTS;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Stores the artifacts of a plain job that is about to enter the log.
pub async fn store(
    leader: &Arc<Leadership>,
    caller: &Principal,
    job: &mut v1::NewJob,
) -> Result<(), Status> {
    let Some(graph) = &mut job.graph else {
        return Ok(());
    };
    let profile = Profile::recorded(leader, &graph.profile)?;
    let job_id = &job.job_id;
    let is_in_place = |location: &str| leader.is_embedded && !location.is_empty();
    if let Some(program) = &mut graph.hosted {
        if !is_in_place(&program.location) {
            let files = hosted::artifacts_mut(program).collect();
            program.location = store_uploads(leader, caller, &profile, job_id, files).await?;
        }
        return Ok(());
    }
    let mut java = graph.java.take();
    store_python(leader, &profile, job_id, graph).await?;
    if let Some(java) = &mut java
        && !is_in_place(&java.location)
    {
        let jars = java.jars.iter_mut().collect();
        java.location = store_uploads(leader, caller, &profile, job_id, jars).await?;
    }
    graph.java = java;
    Ok(())
}

async fn store_python(
    leader: &Arc<Leadership>,
    profile: &Profile<'_>,
    job_id: &str,
    graph: &mut v1::JobGraph,
) -> Result<(), Status> {
    let size: usize = of_python(graph).iter().map(|file| file.content.len()).sum();
    let invalid = |error| Status::invalid_argument(format!("{error}"));
    if size <= INLINE_BYTES {
        return verify(graph).map_err(invalid);
    }
    let contents = detach(graph).map_err(invalid)?;
    let root = profile.storage().map_err(|error| {
        Status::failed_precondition(format!(
            "more than {INLINE_BYTES} bytes of Python code are kept in the applications' storage: \
             {error}"
        ))
    })?;
    let location = format!("{root}/{DIRECTORY}/{job_id}");
    delete_after_job(leader, job_id.to_owned(), location.clone());
    files::store_files(&leader.s3, &location, &contents).await?;
    graph.python.get_or_insert_default().location = location;
    Ok(())
}

/// Returns the location, which is empty if there are no artifacts.
async fn store_uploads(
    leader: &Arc<Leadership>,
    caller: &Principal,
    profile: &Profile<'_>,
    job_id: &str,
    artifacts: Vec<&mut v1::Artifact>,
) -> Result<String, Status> {
    if artifacts.is_empty() {
        return Ok(String::new());
    }
    let uploads = Uploads::of(leader, caller)?;
    let files = StoredFiles::new(uploads.url(), artifacts.iter().map(|artifact| &**artifact));
    uploads.take_all(artifacts).await?;
    let location = format!("{}/{DIRECTORY}/{job_id}", profile.storage()?);
    delete_after_job(leader, job_id.to_owned(), location.clone());
    files::copy_files(&leader.s3, &files, &location).await?;
    Ok(location)
}

/// Takes over the deletions that the previous leader had not done.
pub fn adopt(leader: &Arc<Leadership>) {
    let jobs: Vec<_> = leader.raft.view().read().jobs().cloned().collect();
    for job in jobs.iter().filter(|job| job.application.is_empty()) {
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
            delete_after_job(leader, job.job_id.clone(), location.clone());
        }
    }
}

/// Deletes a job's directory when the job has ended, or when its submission must have failed.
fn delete_after_job(leader: &Arc<Leadership>, job_id: String, location: String) {
    const SUBMISSION_LIMIT: Duration = Duration::from_secs(600);
    let task = {
        let leader = Arc::clone(leader);
        async move {
            let started = tokio::time::Instant::now();
            loop {
                let job = leader.raft.view().read().job(&job_id);
                match job {
                    Some(job) if has_ended(job.state()) => break,
                    None if started.elapsed() > SUBMISSION_LIMIT => break,
                    _ => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
            if let Err(error) = files::remove(&leader.s3, &location).await {
                tracing::warn!(job = %job_id, "failed to delete {location}: {error}");
            }
        }
    };
    leader.spawn(task);
}
