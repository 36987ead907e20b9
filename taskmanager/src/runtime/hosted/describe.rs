//! Builds the message that opens an attempt in Java.

use std::path::PathBuf;

use weir_common::config::S3Config;
use weir_jvm::path_text;
use weir_proto::jvm::{self, OpenAttempt};
use weir_proto::v1;

use super::blobs;
use crate::runtime::deployment::open::{Site, max_parallelism};
use crate::runtime::deployment::wiring::Places;

pub struct Description<'a> {
    pub site: &'a Site,
    pub job: &'a v1::HostedJob,
    pub python: Option<PathBuf>,
    pub places: &'a Places,
    pub own_index: u32,
    pub endpoint: i64,
    /// From [`super::code::fetch`].
    pub code: OpenAttempt,
    pub subtasks: Vec<jvm::AttemptSubtask>,
}

impl Description<'_> {
    pub fn into_message(self) -> OpenAttempt {
        let Self { site, job, .. } = self;
        let manifest = site.restore.as_ref().map(|restore| &restore.manifest);
        OpenAttempt {
            endpoint_handle: self.endpoint,
            job_id: site.job.to_string(),
            job_name: site.graph.name.clone(),
            attempt: site.attempt.0,
            properties_json: job.properties_json.clone(),
            python_executable: self.python.map(path_text),
            checkpointing: site.targets.checkpoints.is_some() && !job.batch,
            checkpoint_interval_ms: (site.graph.checkpoint.as_ref())
                .map_or(0, |checkpoint| checkpoint.interval_ms),
            restored_checkpoint: manifest.map(|manifest| manifest.checkpoint_id),
            restored_is_committed: manifest
                .is_some_and(|manifest| manifest.commit_status() == v1::CommitStatus::Confirmed),
            restored_flink_version: manifest.map(|manifest| manifest.flink_version.clone()),
            flink_savepoint: job.flink_savepoint.clone().filter(|_| manifest.is_none()),
            hosted_vertices: vertices(&site.graph, manifest),
            jvm: self.own_index,
            slots: self.places.slots.clone(),
            local_subtasks: self.subtasks,
            s3: Some(s3(&site.s3.with_current_keys())),
            state_cache_bytes: site.state_cache_bytes,
            operator_memory_bytes: site.state_cache_bytes.min(site.operator_bytes as u64),
            ..self.code
        }
    }
}

fn vertices(graph: &v1::JobGraph, manifest: Option<&v1::Manifest>) -> Vec<jvm::AttemptVertex> {
    let operator = |operator: &v1::Operator| blobs::describe(manifest, &operator.uid);
    let vertex = |vertex: &v1::Vertex| jvm::AttemptVertex {
        id: vertex.id,
        flink_id: vertex.flink_id.clone(),
        parallelism: vertex.parallelism,
        max_parallelism: max_parallelism(graph, vertex),
        operators: vertex.chain.iter().map(operator).collect(),
    };
    let hosted = graph.vertices.iter().filter(|vertex| vertex.is_hosted());
    hosted.map(vertex).collect()
}

fn s3(config: &S3Config) -> jvm::S3 {
    let secret = config.secret_access_key.as_ref();
    jvm::S3 {
        endpoint: config.endpoint.clone(),
        region: config.region.clone(),
        access_key_id: config.access_key_id.clone(),
        secret_access_key: secret.map(|secret| secret.0.clone()),
    }
}
