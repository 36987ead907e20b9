//! Tells a retried submission from a different one that reuses its request ID. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use weir_proto::v1;

use crate::monitor::job_status::restored_from;
use crate::raft::meta::view::state_name;

const MAX_BYTES: usize = 256;

/// A request ID was used before, for a different request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "request ID '{request_id}' was already used for a different request, which created job \
     {job_id} ({state}); use a new request ID to submit this one"
)]
pub struct Reused {
    request_id: String,
    job_id: String,
    state: &'static str,
}

impl Reused {
    fn by(job: &v1::JobRecord) -> Self {
        Self {
            request_id: job.request_id.clone(),
            job_id: job.job_id.clone(),
            state: state_name(job.state()),
        }
    }
}

impl From<Reused> for tonic::Status {
    fn from(error: Reused) -> Self {
        Self::already_exists(error.to_string())
    }
}

/// Request IDs are stored in the Raft log.
pub fn check_length(request_id: &str) -> Result<(), tonic::Status> {
    match request_id.len() <= MAX_BYTES {
        true => Ok(()),
        false => Err(tonic::Status::invalid_argument(format!(
            "the request ID is longer than {MAX_BYTES} bytes"
        ))),
    }
}

/// Covers the request as sent, not its plan, which may differ between releases and job managers.
/// What a Flink program's main() has produced is left out, because it differs in every run.
pub fn digest(request: &v1::SubmitJobRequest) -> Vec<u8> {
    let mut request = request.clone();
    if let Some(v1::submit_job_request::Program::Graph(graph)) = &mut request.program {
        // The stored digests of earlier releases do not cover them.
        for operator in graph
            .vertices
            .iter_mut()
            .flat_map(|vertex| &mut vertex.chain)
        {
            operator.properties = None;
        }
        if let Some(hosted) = &mut graph.hosted {
            (hosted.plan, hosted.files) = (None, Vec::new());
        }
    }
    Sha256::digest(request.encode_to_vec()).to_vec()
}

/// Compares a request with the jobs that its ID created. Jobs without a digest pass.
pub fn check_digest(known: &[Arc<v1::JobRecord>], digest: &[u8]) -> Result<(), Reused> {
    let differs =
        |job: &&Arc<v1::JobRecord>| !job.request_digest.is_empty() && job.request_digest != digest;
    let different = known.iter().find(differs);
    different.map_or(Ok(()), |job| Err(Reused::by(job)))
}

/// For jobs submitted at cluster version 1, which have no digest: compares what their records hold
/// with the jobs that the request would create.
pub fn check_plan(known: &[Arc<v1::JobRecord>], planned: &[v1::NewJob]) -> Result<(), Reused> {
    let differs = |job: &&Arc<v1::JobRecord>| {
        known.len() != planned.len() || !planned.iter().any(|new| could_create(new, job))
    };
    let different = known.iter().find(differs);
    different.map_or(Ok(()), |job| Err(Reused::by(job)))
}

/// Ignores parallelism, which a rescale changes, and expressions, whose encoding has changed.
fn could_create(new: &v1::NewJob, job: &v1::JobRecord) -> bool {
    let Some(graph) = &new.graph else {
        return false;
    };
    // The record loses the path of a claimed savepoint when that is deleted.
    let path_lost = job.claim_mode() == v1::ClaimMode::Claim && restored_from(job).is_empty();
    // The record of an ended job has no graph.
    let same_operators = job.graph.as_ref().is_none_or(|it| uids(it) == uids(graph));
    job.name == graph.name
        && same_operators
        && (path_lost || restored_from(job) == new.from_savepoint)
        && job.allow_non_restored_state == new.allow_non_restored_state
        && job.claim_mode == new.claim_mode
}

fn uids(graph: &v1::JobGraph) -> BTreeSet<&str> {
    let operators = graph.vertices.iter().flat_map(|vertex| &vertex.chain);
    operators.map(|operator| operator.uid.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weir_job::testing::two_vertices;

    fn stored(change: fn(&mut v1::JobRecord)) -> [Arc<v1::JobRecord>; 1] {
        let mut job = v1::JobRecord {
            job_id: "a".to_owned(),
            request_id: "g1".to_owned(),
            name: "test".to_owned(),
            graph: Some(two_vertices(4)),
            from_savepoint: "/s".to_owned(),
            ..Default::default()
        };
        change(&mut job);
        [Arc::new(job)]
    }

    fn planned() -> v1::NewJob {
        let graph = v1::JobGraph {
            format_version: 2,
            ..two_vertices(2)
        };
        v1::NewJob {
            graph: Some(graph),
            from_savepoint: "/s".to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn a_job_with_a_digest_matches_only_the_same_request() {
        let known = stored(|job| job.request_digest = vec![1]);
        assert_eq!(check_digest(&known, &[1]), Ok(()));
        let error = check_digest(&known, &[2]).unwrap_err().to_string();
        assert!(error.contains("'g1'") && error.contains("job a"), "{error}");
    }

    #[test]
    fn a_job_without_a_digest_matches_after_a_rescale_or_its_end() {
        for known in [stored(|_| ()), stored(|job| job.graph = None)] {
            assert_eq!(check_plan(&known, &[planned()]), Ok(()));
        }
        let claimed_and_deleted = stored(|job| {
            job.set_claim_mode(v1::ClaimMode::Claim);
            job.from_savepoint.clear();
        });
        let mut claiming = planned();
        claiming.set_claim_mode(v1::ClaimMode::Claim);
        assert_eq!(check_plan(&claimed_and_deleted, &[claiming]), Ok(()));
    }

    #[test]
    fn a_job_without_a_digest_does_not_match_a_different_plan() {
        let changes: [fn(&mut v1::JobRecord); 4] = [
            |job| job.from_savepoint.clear(),
            |job| job.name.push('2'),
            |job| job.allow_non_restored_state = true,
            |job| {
                job.graph.as_mut().unwrap().vertices[1].chain[0]
                    .uid
                    .push('2')
            },
        ];
        for change in changes {
            assert!(check_plan(&stored(change), &[planned()]).is_err());
        }
        assert!(check_plan(&stored(|_| ()), &[planned(), planned()]).is_err());
    }
}
