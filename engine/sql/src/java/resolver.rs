//! How the planner learns about Java code, which it never runs.

use std::fmt::Debug;

use prost::Message;
use sha2::{Digest, Sha256};
use weir_proto::v1;

use crate::error::Result;

/// Supplies what only a JVM or the client's file system can tell. Each statement asks again, so results should be cached.
pub trait JavaResolver: Debug + Send + Sync {
    /// The jar at a path or URL, as the script has written it.
    ///
    /// # Errors
    /// It cannot be read.
    fn jar(&self, path: &str) -> Result<v1::Artifact>;

    /// The question's `flink_version` and `location` are empty, for the resolver to fill in.
    ///
    /// # Errors
    /// No JVM has answered. A mistake in the script is an answer.
    fn ask(&self, question: &v1::JavaQuestion) -> Result<v1::JavaAnswer>;
}

/// The key of a question in caches and in [`v1::JavaBundle::answers`].
pub fn question_key(question: &v1::JavaQuestion) -> String {
    let mut question = question.clone();
    if let Some(environment) = &mut question.environment {
        environment.location.clear();
        for jar in &mut environment.jars {
            jar.content.clear();
        }
    }
    hex::encode(Sha256::digest(question.encode_to_vec()))
}
