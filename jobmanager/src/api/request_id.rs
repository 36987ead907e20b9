//! Tells a retried submission from a different one that reuses its request ID. Pure.

use std::sync::Arc;

use prost::Message as _;
use sha2::{Digest as _, Sha256};
use weir_proto::v1;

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

/// Compares a request with the jobs that its ID created. The first release stored no digest, so its jobs match no request.
pub fn check_digest(known: &[Arc<v1::JobRecord>], digest: &[u8]) -> Result<(), Reused> {
    let different = known.iter().find(|job| job.request_digest != digest);
    different.map_or(Ok(()), |job| Err(Reused::by(job)))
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

    #[test]
    fn a_job_with_a_digest_matches_only_the_same_request() {
        let known = stored(|job| job.request_digest = vec![1]);
        assert_eq!(check_digest(&known, &[1]), Ok(()));
        let error = check_digest(&known, &[2]).unwrap_err().to_string();
        assert!(error.contains("'g1'") && error.contains("job a"), "{error}");
        assert!(check_digest(&stored(|_| ()), &[1]).is_err());
    }
}
