//! ProgramService and submissions of hosted graphs, through a follower. No JVM is needed.

use std::path::Path;

use futures::stream;
use sha2::{Digest, Sha256};
use tonic::{Code, Status};
use weir_proto::transport::connect;
use weir_proto::v1;
use weir_proto::v1::job_service_client::JobServiceClient;
use weir_proto::v1::program_service_client::ProgramServiceClient;
use weir_proto::v1::submit_job_request::Program;
use weir_proto::v1::upload_artifact_request::Part;
use weir_tests::cluster::{Cluster, ClusterOptions, Role};
use weir_tests::eventually::eventually;
use weir_tests::service::TIMEOUT;

use super::files_below;

const CHUNK_BYTES: usize = 1 << 20;

struct Follower {
    cluster: Cluster,
    address: String,
    storage: tempfile::TempDir,
    runtime: tokio::runtime::Runtime,
}

/// A file of zeros.
fn artifact(chunks: usize) -> v1::Artifact {
    let (mut hash, chunk) = (Sha256::new(), vec![0; CHUNK_BYTES]);
    (0..chunks).for_each(|_| hash.update(&chunk));
    v1::Artifact {
        name: "app.jar".to_owned(),
        sha256: hex::encode(hash.finalize()),
        size_bytes: (chunks * CHUNK_BYTES) as u64,
        content: Vec::new(),
    }
}

fn graph(plan: v1::Artifact, location: &Path) -> Program {
    Program::Graph(v1::JobGraph {
        format_version: 2,
        max_parallelism: 128,
        vertices: vec![v1::Vertex {
            parallelism: 1,
            chain: vec![v1::Operator {
                uid: "1".repeat(32),
                kind: Some(v1::operator::Kind::Hosted(v1::HostedOperator::default())),
                ..Default::default()
            }],
            ..Default::default()
        }],
        hosted: Some(v1::HostedJob {
            flink_version: "1.20".to_owned(),
            plan: Some(plan),
            location: location.display().to_string(),
            ..Default::default()
        }),
        ..Default::default()
    })
}

impl Follower {
    fn start() -> Self {
        let storage = tempfile::tempdir().unwrap();
        let url = storage.path().display().to_string();
        let cluster = Cluster::start(ClusterOptions {
            job_managers: 3,
            job_manager_conf: vec![("applications.storage".to_owned(), url)],
            ..ClusterOptions::default()
        });
        let cluster = cluster.unwrap();
        let is_upgraded = || cluster.describe().ok().filter(|it| it.cluster_version >= 2);
        eventually("the cluster version rises", TIMEOUT, is_upgraded).unwrap();
        Self {
            address: cluster.addresses[(cluster.leader().unwrap() + 1) % 3].clone(),
            cluster,
            storage,
            runtime: tokio::runtime::Runtime::new().unwrap(),
        }
    }

    fn upload(&self, artifact: &v1::Artifact, chunks: usize) -> Result<(), Status> {
        let chunks = (0..chunks).map(|_| Part::Chunk(vec![0; CHUNK_BYTES]));
        let parts = [Part::Artifact(artifact.clone())].into_iter().chain(chunks);
        let messages = parts.map(|part| v1::UploadArtifactRequest { part: Some(part) });
        self.runtime.block_on(async {
            let mut client = ProgramServiceClient::new(connect(&self.address, None).unwrap());
            client
                .upload_artifact(stream::iter(messages))
                .await
                .map(drop)
        })
    }

    fn submit(&self, program: Program) -> Result<String, Status> {
        let request = v1::SubmitJobRequest {
            program: Some(program),
            ..Default::default()
        };
        self.runtime.block_on(async {
            let mut client = JobServiceClient::new(connect(&self.address, None).unwrap());
            Ok(client
                .submit_job(request)
                .await?
                .into_inner()
                .job_ids
                .remove(0))
        })
    }
}

#[test]
fn a_job_can_name_only_intact_uploads_and_its_copy_ends_with_it() {
    let follower = Follower::start();
    let (plan, elsewhere) = (artifact(2), tempfile::tempdir().unwrap());
    assert_eq!(
        follower.upload(&plan, 1).unwrap_err().code(),
        Code::InvalidArgument
    );
    assert_eq!(files_below(follower.storage.path()), 0);
    std::fs::write(
        elsewhere.path().join(&plan.sha256),
        vec![0; 2 * CHUNK_BYTES],
    )
    .unwrap();
    let refusal = follower
        .submit(graph(plan.clone(), elsewhere.path()))
        .unwrap_err();
    assert!(refusal.message().contains("was not uploaded"), "{refusal}");

    follower.upload(&plan, 2).unwrap();
    let job_id = follower
        .submit(graph(plan.clone(), elsewhere.path()))
        .unwrap();
    let copy = follower.storage.path().join("job-artifacts").join(&job_id);
    assert_eq!(
        copy.join(&plan.sha256).metadata().unwrap().len(),
        plan.size_bytes
    );
    follower.cluster.call("cancel", &[&job_id]).unwrap();
    eventually("the copy is deleted", TIMEOUT, || {
        (!copy.exists()).then_some(())
    })
    .unwrap();

    let script = "SET 'table.exec.planner' = 'flink'; SELECT 1;".to_owned();
    let refusal = follower.submit(Program::SqlScript(script)).unwrap_err();
    assert!(
        refusal.message().contains("`weir job run SCRIPT`"),
        "{refusal}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_large_upload_takes_little_memory() {
    const CHUNKS: usize = 600;
    let follower = Follower::start();
    let peaks = || [0, 1, 2].map(|it| follower.cluster.process(Role::JobManager(it)).peak_bytes());
    let before = peaks();
    follower.upload(&artifact(CHUNKS), CHUNKS).unwrap();
    assert_eq!(files_below(follower.storage.path()), 1);
    for (before, after) in before.into_iter().zip(peaks()) {
        let growth = after.unwrap() - before.unwrap();
        println!("peak memory grew by {} MiB", growth >> 20);
        assert!(growth < 100 << 20);
    }
}
