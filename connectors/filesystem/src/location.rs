//! Where a table's files are, and how to reach them.

use weir_common::config::S3Config;
use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::{AwsOptions, Credentials};
use weir_dataflow::Result;
use weir_snapshot::{S3Access, S3Credentials, Store};

use super::external;

/// The options `path` and `aws.*`.
#[derive(Debug, Clone)]
pub(super) struct Location {
    pub path: String,
    access: S3Access,
}

impl Location {
    pub(super) fn read(options: &OptionReader<'_>) -> Result<Self> {
        let path = options.required("path")?.to_owned();
        let scheme = path.split_once("://").map_or("file", |(scheme, _)| scheme);
        if !["file", "s3", "s3a", "s3p"].contains(&scheme) {
            return Err(options.invalid("path", &path, "a path, file:///PATH or s3://BUCKET/PATH"));
        }
        options.refuse(
            "aws.http-client.read-timeout",
            "the timeouts for S3 are fixed",
        )?;
        let aws = AwsOptions::read(options)?;
        let credentials = match aws.credentials {
            Credentials::Auto => None,
            own => Some(S3Credentials::new(
                "the table's 'aws.credentials.*' options",
                move |config| {
                    let own = own.clone();
                    async move { own.provider(&config).await }
                },
            )),
        };
        let access = S3Access {
            region: aws.region,
            endpoint: aws.endpoint,
            credentials,
        };
        Ok(Self { path, access })
    }

    /// The table's options take precedence over the cluster's configuration. Does no I/O.
    pub(super) fn open(&self, cluster: &S3Config) -> Result<Store> {
        Store::open_with(&self.path, cluster, &self.access).map_err(external)
    }
}
