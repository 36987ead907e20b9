//! Verifies AWS Signature Version 4 by signing the request again.

use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use chrono::{DateTime, NaiveDateTime, Utc};
use http::HeaderMap;
use http::header::AUTHORIZATION;
use http::request::Parts;
use subtle::ConstantTimeEq;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The signing name of Amazon Managed Service for Apache Flink.
const SERVICE: &str = "kinesisanalytics";
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(300);
const DATE_FORMAT: &str = "%Y%m%dT%H%M%SZ";
const DATE_HEADER: &str = "x-amz-date";
/// Names the operation, so a signature that leaves it out could be replayed for another.
const TARGET_HEADER: &str = "x-amz-target";

/// Why a signature is refused. Some messages begin as AWS's do, because SDKs recognize clock skew by them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    #[error("the request is not signed; configure the client with a key from auth.access_keys")]
    Missing,
    #[error("the signature is incomplete: {0}")]
    Incomplete(String),
    #[error("the access key ID is not listed in auth.access_keys")]
    UnknownKey,
    #[error("the credential must be scoped to the service '{SERVICE}'")]
    WrongService,
    #[error("Signature expired: {signed} is more than 5 minutes before the server's time, {now}")]
    Expired { signed: String, now: String },
    #[error(
        "Signature not yet current: {signed} is more than 5 minutes after the server's time, {now}"
    )]
    NotYetCurrent { signed: String, now: String },
    #[error(
        "the signature does not match the request; check the secret access key, and that no proxy \
         changes the Host header"
    )]
    Mismatch,
}

impl SignatureError {
    /// The name of AWS's exception.
    pub fn exception(&self) -> &'static str {
        match self {
            Self::Missing => "MissingAuthenticationTokenException",
            Self::Incomplete(_) => "IncompleteSignatureException",
            Self::UnknownKey => "UnrecognizedClientException",
            _ => "InvalidSignatureException",
        }
    }
}

fn incomplete(problem: impl Into<String>) -> SignatureError {
    SignatureError::Incomplete(problem.into())
}

/// What the headers of a signed request claim.
pub struct Signature {
    pub(crate) key_id: String,
    region: String,
    service: String,
    signed_headers: Vec<String>,
    time: DateTime<Utc>,
    value: String,
}

impl Signature {
    /// Fails with [`SignatureError::Missing`] if the request does not use SigV4.
    pub fn parse(headers: &HeaderMap) -> Result<Self, SignatureError> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        let fields = text(AUTHORIZATION.as_str()).and_then(|it| it.strip_prefix(ALGORITHM));
        let fields = fields.ok_or(SignatureError::Missing)?;
        let field = |name: &str| {
            let mut pairs = fields.split(',').filter_map(|it| it.trim().split_once('='));
            let found = pairs.find(|(key, _)| *key == name).map(|(_, value)| value);
            found.ok_or_else(|| incomplete(format!("the Authorization header lacks '{name}'")))
        };
        let scope: Vec<_> = field("Credential")?.split('/').collect();
        let [key_id, _, region, service, "aws4_request"] = scope[..] else {
            return Err(incomplete(
                "expected Credential=KEY_ID/DATE/REGION/SERVICE/aws4_request",
            ));
        };
        let time = text(DATE_HEADER)
            .and_then(|it| NaiveDateTime::parse_from_str(it, DATE_FORMAT).ok())
            .ok_or_else(|| incomplete("expected an X-Amz-Date such as 20260131T120000Z"))?;
        let signed_headers = field("SignedHeaders")?.split(';');
        Ok(Self {
            key_id: key_id.to_owned(),
            region: region.to_owned(),
            service: service.to_owned(),
            signed_headers: signed_headers.map(str::to_ascii_lowercase).collect(),
            time: time.and_utc(),
            value: field("Signature")?.to_owned(),
        })
    }

    pub fn region(&self) -> &str {
        &self.region
    }

    /// The checks that need neither the secret nor the body.
    pub(crate) fn check(&self, headers: &HeaderMap, now: SystemTime) -> Result<(), SignatureError> {
        let target = headers.contains_key(TARGET_HEADER).then_some(TARGET_HEADER);
        for name in ["host", DATE_HEADER].into_iter().chain(target) {
            if !headers.contains_key(name) || !self.signed_headers.iter().any(|it| it == name) {
                return Err(incomplete(format!("the header '{name}' must be signed")));
            }
        }
        if self.service != SERVICE {
            return Err(SignatureError::WrongService);
        }
        let server_time = DateTime::<Utc>::from(now);
        let [signed, now] = [self.time, server_time].map(|it| it.format(DATE_FORMAT).to_string());
        if self.time < server_time - MAX_CLOCK_SKEW {
            return Err(SignatureError::Expired { signed, now });
        }
        match self.time > server_time + MAX_CLOCK_SKEW {
            true => Err(SignatureError::NotYetCurrent { signed, now }),
            false => Ok(()),
        }
    }

    /// Compares in constant time. The request must have passed [`Self::check`].
    pub(crate) fn matches(&self, request: &Parts, body_sha256: &str, secret: &str) -> bool {
        let expected = self.compute(request, body_sha256, secret);
        expected.is_some_and(|it| it.as_bytes().ct_eq(self.value.as_bytes()).into())
    }

    fn compute(&self, request: &Parts, body_sha256: &str, secret: &str) -> Option<String> {
        let is_signed = |name: &str| self.signed_headers.iter().any(|it| it == name);
        let mut headers = Vec::new();
        for (name, value) in &request.headers {
            if is_signed(name.as_str()) {
                headers.push((name.as_str(), str::from_utf8(value.as_bytes()).ok()?));
            }
        }
        let identity = Credentials::new(&self.key_id, secret, None, None, "weir").into();
        let mut settings = SigningSettings::default();
        settings.excluded_headers = None;
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(&self.region)
            .name(SERVICE)
            .time(self.time.into())
            .settings(settings)
            .build()
            .ok()?;
        let signable = SignableRequest::new(
            request.method.as_str(),
            request.uri.path_and_query()?.as_str(),
            headers.into_iter(),
            SignableBody::Precomputed(body_sha256.to_owned()),
        );
        let signed = sign(signable.ok()?, &parameters.into()).ok()?;
        Some(signed.signature().to_owned())
    }
}
