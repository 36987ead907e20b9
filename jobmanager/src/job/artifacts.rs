//! Takes a job's files from a request, and puts them where task managers read them.
//!
//! A client sends each artifact with its content, or for jars and Flink programs uploads it first. The graph
//! in the Raft log has only the hashes and a location, unless a plain job's Python artifacts are
//! small enough to stay in it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tonic::Status;
use weir_access::Principal;
use weir_proto::v1::{self, operator::Kind, python_function::Code};

use crate::application::storage::{self, StoredFiles};
use crate::cluster::leadership::Leadership;
use crate::job::hosted;
use crate::job::profile::Profile;
use crate::job::programs::Uploads;
use crate::raft::meta::view::has_ended;

/// Up to this total size, a plain job needs no shared storage for its artifacts.
const INLINE_BYTES: usize = 256 << 10;
/// No application's directory has this name, because those end with an ID.
const DIRECTORY: &str = weir_common::storage_layout::JOB_ARTIFACTS;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Verifies the Python artifacts of a graph and removes their content from it. Returns each content once.
pub fn detach(graph: &mut v1::JobGraph) -> Result<Vec<Bytes>, Status> {
    verify(graph)?;
    let contents = artifacts(graph).into_iter().map(|artifact| {
        let content = std::mem::take(&mut artifact.content);
        (artifact.sha256.clone(), Bytes::from(content))
    });
    let distinct: BTreeMap<_, _> = contents.collect();
    Ok(distinct.into_values().collect())
}

/// The files that [`detach`] has removed from a graph, and that `directory` has.
pub fn detached(graph: &mut v1::JobGraph, directory: &str) -> StoredFiles {
    StoredFiles::new(directory, artifacts(graph).into_iter().map(|it| &*it))
}

/// All files that the task managers of a stored plan read.
pub fn needed(graph: &mut v1::JobGraph) -> Vec<v1::Artifact> {
    let mut all = Vec::from_iter(graph.hosted.iter().flat_map(hosted::artifacts).cloned());
    all.extend(graph.java.iter().flat_map(|java| &java.jars).cloned());
    all.extend(
        artifacts(graph)
            .into_iter()
            .map(|artifact| artifact.clone()),
    );
    all
}

/// Also clears the locations, because a client must not choose what task managers read.
pub fn verify(graph: &mut v1::JobGraph) -> Result<(), Status> {
    if let Some(environment) = &mut graph.python {
        environment.location.clear();
    }
    if let Some(environment) = &mut graph.java {
        environment.location.clear();
    }
    for artifact in artifacts(graph) {
        if artifact.content.len() as u64 != artifact.size_bytes
            || storage::sha256(&artifact.content) != artifact.sha256
        {
            return Err(Status::invalid_argument(format!(
                "the content of artifact '{}' is missing or does not match its size and SHA-256",
                artifact.name
            )));
        }
    }
    Ok(())
}

/// Large pickles become artifacts on the way.
fn artifacts(graph: &mut v1::JobGraph) -> Vec<&mut v1::Artifact> {
    let operators = graph.vertices.iter_mut().flat_map(|it| &mut it.chain);
    let kinds = operators.flat_map(|operator| &mut operator.kind);
    let functions = kinds.flat_map(Kind::python_functions_mut);
    let pickles = functions.filter_map(|function| pickle(function.code.as_mut()?));
    let environment = graph.python.iter_mut();
    let files = environment.flat_map(|it| it.files.iter_mut().chain(&mut it.packages));
    files.chain(pickles).collect()
}

fn pickle(code: &mut Code) -> Option<&mut v1::Artifact> {
    if let Code::Pickled(content) = code
        && content.len() > INLINE_BYTES
    {
        let artifact = v1::Artifact {
            name: "function.pickle".to_owned(),
            sha256: storage::sha256(content),
            size_bytes: content.len() as u64,
            content: std::mem::take(content),
        };
        *code = Code::PickledArtifact(artifact);
    }
    match code {
        Code::PickledArtifact(artifact) => Some(artifact),
        _ => None,
    }
}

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
    let size: usize = artifacts(graph).iter().map(|it| it.content.len()).sum();
    if size <= INLINE_BYTES {
        return verify(graph);
    }
    let contents = detach(graph)?;
    let root = profile.storage().map_err(|error| {
        Status::failed_precondition(format!(
            "more than {INLINE_BYTES} bytes of Python code are kept in the applications' storage: \
             {error}"
        ))
    })?;
    let location = format!("{root}/{DIRECTORY}/{job_id}");
    delete_after_job(leader, job_id.to_owned(), location.clone());
    storage::store_files(&leader.s3, &location, &contents).await?;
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
    files.copy_to(&leader.s3, &location).await?;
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
            if let Err(error) = storage::remove(&leader.s3, &location).await {
                tracing::warn!(job = %job_id, "failed to delete {location}: {error}");
            }
        }
    };
    leader.spawn(task);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn graph(content: &[u8]) -> v1::JobGraph {
        let artifact = v1::Artifact {
            name: "files.zip".to_owned(),
            sha256: storage::sha256(b"code"),
            size_bytes: 4,
            content: content.to_vec(),
        };
        v1::JobGraph {
            python: Some(v1::PythonEnvironment {
                files: vec![artifact.clone(), artifact],
                location: "/chosen/by/the/client".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn a_detached_graph_has_neither_content_nor_the_clients_location() {
        let mut graph = graph(b"code");
        assert_eq!(detach(&mut graph).unwrap(), [Bytes::from_static(b"code")]);
        let environment = graph.python.unwrap();
        assert!(environment.location.is_empty());
        assert!(environment.files.iter().all(|it| it.content.is_empty()));
    }

    #[test]
    fn missing_or_different_content_is_refused() {
        for content in [&b""[..], &b"cope"[..]] {
            let refused = detach(&mut graph(content)).unwrap_err();
            assert!(refused.message().contains("files.zip"), "{refused}");
        }
    }
}
