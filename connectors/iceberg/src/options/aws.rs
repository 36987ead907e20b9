//! Iceberg's options for AWS. Those of one service take precedence over `client.*`, and those over the `aws.*` of other connectors.

use weir_common::config::{S3Encryption, Secret};
use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::{AwsOptions, Credentials};
use weir_dataflow::{Error, Result};
use weir_snapshot::TableEncryption;

use super::{http_url, not_supported};

const ASSUME_ROLE: &str = "org.apache.iceberg.aws.AssumeRoleAwsClientFactory";

/// What applies to both the catalog and S3.
pub(super) fn common(reader: &OptionReader<'_>) -> Result<AwsOptions> {
    let reason = "the timeouts for S3 and Glue are fixed";
    reader.refuse("aws.http-client.read-timeout", reason)?;
    match reader.text("client.factory") {
        None => {}
        Some(ASSUME_ROLE) => _ = reader.required("client.assume-role.arn")?,
        Some(class) => return Err(not_supported("client.factory", class, "remove the option")),
    }
    let mut aws = AwsOptions::read(reader)?;
    let role = |name: &str| reader.text(&format!("client.assume-role.{name}"));
    let region = role("region").or(reader.text("client.region"));
    aws.region = region.map(str::to_owned).or(aws.region);
    aws.credentials = keys(reader, "client")?.unwrap_or(aws.credentials);
    if let Some(arn) = role("arn") {
        let (session, external_id) = (role("session-name"), role("external-id"));
        aws.credentials = aws.credentials.assume(arn, session, external_id);
    }
    Ok(aws)
}

pub(crate) fn of_service(
    reader: &OptionReader<'_>,
    service: &str,
    common: &AwsOptions,
) -> Result<AwsOptions> {
    let common = common.clone();
    let region = reader.text(&format!("{service}.region"));
    Ok(AwsOptions {
        region: region.map(str::to_owned).or(common.region),
        endpoint: http_url(reader, &format!("{service}.endpoint"))?.or(common.endpoint),
        credentials: keys(reader, service)?.unwrap_or(common.credentials),
        read_timeout: None,
    })
}

pub(crate) fn keys(reader: &OptionReader<'_>, prefix: &str) -> Result<Option<Credentials>> {
    let keys = ["access-key-id", "secret-access-key", "session-token"]
        .map(|name| format!("{prefix}.{name}"));
    if keys.iter().all(|key| reader.text(key).is_none()) {
        return Ok(None);
    }
    let [id, secret, token] = &keys;
    Ok(Some(Credentials::Basic {
        access_key_id: reader.required(id)?.to_owned(),
        secret_key: Secret(reader.required(secret)?.to_owned()),
        session_token: reader.text(token).map(|token| Secret(token.to_owned())),
    }))
}

pub(super) fn encryption(reader: &OptionReader<'_>) -> Result<Option<TableEncryption>> {
    let key = reader.text("s3.sse.key").map(|key| Secret(key.to_owned()));
    let chosen = reader.choice("s3.sse.type", &["none", "s3", "kms", "dsse-kms", "custom"])?;
    let algorithm = match chosen {
        Some("kms") => Some(S3Encryption::Kms),
        Some("dsse-kms") => Some(S3Encryption::DualKms),
        Some("custom") => {
            reader.required("s3.sse.key")?;
            // The client computes the digest from the key.
            reader.text("s3.sse.md5");
            Some(S3Encryption::Customer)
        }
        _ if key.is_some() => {
            return Err(Error::Config(
                "'s3.sse.key' needs 's3.sse.type' kms, dsse-kms or custom".to_owned(),
            ));
        }
        Some("s3") => Some(S3Encryption::Aes256),
        _ => None,
    };
    Ok(chosen.map(|_| TableEncryption { algorithm, key }))
}
