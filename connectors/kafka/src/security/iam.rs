//! Tokens of MSK's access control by IAM: a request `kafka-cluster:Connect` that is signed (SigV4) and never sent, as an address in base64.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_sigv4::http_request::{
    SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign,
};
use aws_sigv4::sign::v4;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use url::Url;
use weir_connectors_api::OptionReader;
use weir_connectors_support::aws::{AwsOptions, Credentials as Source};
use weir_dataflow::{Error, Result};

use super::jaas::{self, LoginModule};
use super::token::{LIFETIME, Token};
use crate::external;

const SERVICE: &str = "kafka-cluster";

/// Whose credentials sign, and for which region.
#[derive(Debug, Clone)]
pub struct Iam {
    aws: AwsOptions,
}

/// Options of MSK's login module and Flink's names for the same.
const OPTIONS: &[(&str, &str)] = &[
    ("awsProfileName", "aws.credentials.profile.name"),
    ("awsRoleArn", "aws.credentials.role.arn"),
    ("awsRoleExternalId", "aws.credentials.role.externalId"),
    ("awsRoleSessionName", "aws.credentials.role.sessionName"),
    (
        "awsRoleAccessKeyId",
        "aws.credentials.role.provider.basic.accesskeyid",
    ),
    (
        "awsRoleSecretAccessKey",
        "aws.credentials.role.provider.basic.secretkey",
    ),
];
/// Options that do not change whose credentials are used.
const IGNORED: &[&str] = &[
    "awsDebugCreds",
    "awsMaxBackOffTimeMs",
    "awsMaxRetries",
    "awsStsRegion",
];

impl Iam {
    /// Credentials are those that the login module names, else those of 'aws.*'. The region is that of the brokers' names.
    ///
    /// # Errors
    /// For options that are not known.
    pub fn read(reader: &OptionReader<'_>, module: &LoginModule) -> Result<Self> {
        let mut own = BTreeMap::new();
        for (name, value) in &module.options {
            match OPTIONS.iter().find(|(theirs, _)| theirs == name) {
                Some((_, key)) => own.insert((*key).to_owned(), value.clone()),
                None if IGNORED.contains(&name.as_str()) => None,
                None => {
                    return Err(jaas::error(&format!(
                        "'{name}' is not supported for MSK IAM"
                    )));
                }
            };
        }
        let provider = match own.contains_key("aws.credentials.role.arn") {
            true => "ASSUME_ROLE",
            false => "PROFILE",
        };
        let given = AwsOptions::read(reader)?;
        let mut aws = match own.is_empty() {
            true => given,
            false => {
                own.insert("aws.credentials.provider".to_owned(), provider.to_owned());
                AwsOptions::read(&OptionReader::new(reader.connector(), &own))?
            }
        };
        let brokers = reader.text("properties.bootstrap.servers");
        aws.region = brokers
            .and_then(region_of)
            .or_else(|| reader.owned("aws.region"));
        Ok(Self { aws })
    }

    /// A token that expires no later than the credentials that sign it.
    pub async fn token(&self, now: SystemTime) -> Result<Token> {
        let failed = |reason: &dyn std::fmt::Display| {
            external(format!(
                "failed to load AWS credentials: {reason}; check 'aws.credentials.*'"
            ))
        };
        let config = self.aws.load().await?;
        let mut providers = Vec::new();
        if matches!(self.aws.credentials, Source::Auto) {
            for credentials in chain_with_fixed_session() {
                let mut aws = self.aws.clone();
                aws.credentials = credentials;
                providers.extend(aws.load().await?.credentials_provider());
            }
        }
        providers.extend(config.credentials_provider());
        let mut credentials = Err(CredentialsError::not_loaded("no provider is configured"));
        for provider in providers {
            credentials = provider.provide_credentials().await;
            if !matches!(credentials, Err(CredentialsError::CredentialsNotLoaded(_))) {
                break;
            }
        }
        let credentials =
            credentials.map_err(|error| failed(&format!("{:#}", anyhow::Error::new(error))))?;
        let region = config.region().map(ToString::to_string).unwrap_or_default();
        let end = now + LIFETIME;
        Ok(Token {
            expires: credentials.expiry().map_or(end, |expiry| expiry.min(end)),
            value: signed(credentials, &region, now, LIFETIME)?,
        })
    }
}

/// The SDK's default chain up to the web identity, whose sessions the SDK would name after the time.
/// MSK derives the principal from that name, and refuses a renewal that changes it.
fn chain_with_fixed_session() -> [Source; 3] {
    [
        Source::Environment,
        Source::Profile {
            path: None,
            name: None,
        },
        Source::WebIdentity {
            role_arn: None,
            session_name: None,
            token_file: None,
        },
    ]
}

/// "eu-west-1" of "b-1.name.x1.c2.kafka.eu-west-1.amazonaws.com:9098,..."
fn region_of(brokers: &str) -> Option<String> {
    let host = brokers.split(',').next()?.rsplit_once(':')?.0;
    let host = host
        .strip_suffix(".amazonaws.com")
        .or_else(|| host.strip_suffix(".amazonaws.com.cn"))?;
    Some(host.rsplit_once('.')?.1.to_owned())
}

fn signed(
    credentials: Credentials,
    region: &str,
    now: SystemTime,
    lifetime: Duration,
) -> Result<String> {
    let failed = |error: &dyn std::fmt::Display| {
        Error::Internal(format!("failed to create the MSK IAM token: {error}"))
    };
    let address = format!("https://kafka.{region}.amazonaws.com/?Action=kafka-cluster%3AConnect");
    let mut url = Url::parse(&address).map_err(|error| failed(&error))?;
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(lifetime);
    let identity = credentials.into();
    let parameters = v4::SigningParams::builder()
        .identity(&identity)
        .region(region)
        .name(SERVICE)
        .time(now)
        .settings(settings)
        .build()
        .map_err(|error| failed(&error))?
        .into();
    let body = SignableBody::Bytes(&[]);
    let request = SignableRequest::new("GET", url.as_str(), std::iter::empty(), body);
    let request = request.map_err(|error| failed(&error))?;
    let output = sign(request, &parameters).map_err(|error| failed(&error))?;
    let (instructions, _) = output.into_parts();
    for (name, value) in instructions.params() {
        url.query_pairs_mut().append_pair(name, value);
    }
    // Behind what is signed: MSK wants to know who asks.
    url.query_pairs_mut().append_pair("User-Agent", "weir");
    Ok(BASE64_URL_SAFE_NO_PAD.encode(url.as_str()))
}

#[cfg(test)]
mod tests {
    use ring::{digest, hmac};

    use super::*;

    #[test]
    fn the_region_is_in_the_brokers_name() {
        let of = |host: &str| region_of(&format!("{host}:9098,other:1"));
        assert_eq!(
            of("b-1.x.abc.c2.kafka.eu-west-1.amazonaws.com").as_deref(),
            Some("eu-west-1")
        );
        assert_eq!(
            of("boot-x.c1.kafka-serverless.us-east-1.amazonaws.com").as_deref(),
            Some("us-east-1")
        );
        assert_eq!(of("localhost"), None);
    }

    /// The signature is worked out again, from AWS' description of Signature Version 4.
    #[test]
    fn the_token_is_a_signed_request() {
        let keys = Credentials::new("AKID", "secret", Some("session/+".into()), None, "test");
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        let token = signed(keys, "eu-west-1", now, Duration::from_secs(900)).unwrap();
        let url = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).unwrap()).unwrap();
        let (_, query) = url.split_once("/?").unwrap();
        assert!(
            url.starts_with(
                "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&"
            ),
            "{url}"
        );
        let (mut signed, signature): (Vec<&str>, Vec<&str>) = query
            .split('&')
            .filter(|pair| !pair.starts_with("User-Agent="))
            .partition(|pair| !pair.starts_with("X-Amz-Signature="));
        signed.sort_unstable();
        assert!(
            signed.contains(&"X-Amz-Expires=900")
                && signed.contains(&"X-Amz-Date=20231114T221320Z"),
            "{url}"
        );
        let hex = |bytes: &[u8]| hex::encode(bytes);
        let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
        let request = format!(
            "GET\n/\n{}\nhost:kafka.eu-west-1.amazonaws.com\n\nhost\n{}",
            signed.join("&"),
            hash("")
        );
        let text = format!(
            "AWS4-HMAC-SHA256\n20231114T221320Z\n20231114/eu-west-1/kafka-cluster/aws4_request\n{}",
            hash(&request)
        );
        let sign = |key: &[u8], text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
        };
        let key = ["20231114", "eu-west-1", SERVICE, "aws4_request"]
            .iter()
            .fold(b"AWS4secret".to_vec(), |key, part| {
                sign(&key, part).as_ref().to_vec()
            });
        assert_eq!(
            signature,
            [format!(
                "X-Amz-Signature={}",
                hex(sign(&key, &text).as_ref())
            )]
        );
    }
}
