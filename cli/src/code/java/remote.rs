//! Asks a cluster about Java code, because it has the secrets, the network and the installed connectors.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use parking_lot::Mutex;
use weir_common::problem::Problem;
use weir_proto::v1;
use weir_session::Cluster;

use crate::code::files::{Files, upload};

/// The cluster keeps an upload for longer than this.
const UPLOAD_LIFETIME: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub struct Remote {
    cluster: Cluster,
    /// By hash. Unlike an `Instant`, the time advances while a laptop sleeps.
    uploaded: Mutex<HashMap<String, SystemTime>>,
}

impl Remote {
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: Cluster::new(cluster.client.clone()),
            uploaded: Mutex::default(),
        }
    }

    pub async fn upload(&self, files: &Files, jars: &[v1::Artifact]) -> anyhow::Result<()> {
        for jar in jars {
            let time = self.uploaded.lock().get(&jar.sha256).copied();
            let age = time.and_then(|time| time.elapsed().ok());
            if age.is_none_or(|age| age > UPLOAD_LIFETIME) {
                upload(&self.cluster.client, files, jar).await?;
                let now = SystemTime::now();
                self.uploaded.lock().insert(jar.sha256.clone(), now);
            }
        }
        Ok(())
    }

    pub async fn ask(
        &self,
        question: v1::JavaQuestion,
        files: &Files,
        profile: String,
    ) -> anyhow::Result<v1::JavaAnswer> {
        if let Some(environment) = &question.environment {
            self.upload(files, &environment.jars).await?;
        }
        let question = Some(question);
        let request = v1::InspectJavaRequest { question, profile };
        let response = self.cluster.client.programs().inspect_java(request).await;
        let answer = response.map_err(Problem::from)?.into_inner().answer;
        answer.context("the job manager returned no answer")
    }
}
