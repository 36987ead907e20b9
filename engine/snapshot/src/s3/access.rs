//! A table's own way to reach S3.

use std::fmt;
use std::sync::Arc;

use aws_config::SdkConfig;
use aws_credential_types::provider::SharedCredentialsProvider;
use futures::FutureExt;
use futures::future::BoxFuture;
use weir_common::config::{S3Encryption, Secret};

/// Overrides the `s3.*` configuration of the process for one store.
#[derive(Debug, Clone, Default)]
pub struct S3Access {
    /// The region that is tried first.
    pub region: Option<String>,
    /// URL of an S3-compatible server.
    pub endpoint: Option<String>,
    /// Replaces the credentials of the process.
    pub credentials: Option<S3Credentials>,
    /// Replaces the encryption settings of the process.
    pub encryption: Option<TableEncryption>,
}

/// A table's own server-side encryption.
#[derive(Debug, Clone)]
pub struct TableEncryption {
    /// `None`: the bucket's default.
    pub algorithm: Option<S3Encryption>,
    /// A KMS key, or the Base64-encoded key for SSE-C.
    pub key: Option<Secret>,
}

type Load =
    dyn Fn(SdkConfig) -> BoxFuture<'static, Option<SharedCredentialsProvider>> + Send + Sync;

/// Creates a credentials provider before the first request.
#[derive(Clone)]
pub struct S3Credentials {
    pub(super) description: String,
    pub(super) load: Arc<Load>,
}

impl S3Credentials {
    /// `description` names the source in errors. `load` gets the region, the HTTP client and the S3 credentials of the process, with which
    /// it can assume a role; `None` selects those credentials.
    pub fn new<F>(
        description: impl Into<String>,
        load: impl Fn(SdkConfig) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Option<SharedCredentialsProvider>> + Send + 'static,
    {
        Self {
            description: description.into(),
            load: Arc::new(move |config| load(config).boxed()),
        }
    }
}

impl fmt::Debug for S3Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "S3Credentials({})", self.description)
    }
}
