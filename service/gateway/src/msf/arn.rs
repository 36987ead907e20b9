//! Amazon Resource Names.

use serde::{Deserialize, Serialize};

use super::constraint::Arn;
use super::error::Error;

const DEFAULT_REGION: &str = "us-east-1";
const DEFAULT_ACCOUNT: &str = "000000000000";

/// The part of an ARN before the resource, such as `arn:aws:kinesisanalytics:eu-west-1:123456789012`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ArnPrefix(String);

impl ArnPrefix {
    /// With the region of a request's signature, and the account of the service execution role.
    pub fn new(region: Option<&str>, role: Option<&Arn>) -> Self {
        let is_region = |it: &&str| {
            (1..=64).contains(&it.len())
                && it.chars().all(|ch| ch.is_ascii_alphanumeric() || ch == '-')
        };
        let region = region.filter(is_region).unwrap_or(DEFAULT_REGION);
        let partition = match region {
            _ if region.starts_with("cn-") => "aws-cn",
            _ if region.starts_with("us-gov-") => "aws-us-gov",
            _ => "aws",
        };
        let account = role.and_then(|it| it.0.split(':').nth(4));
        let account =
            account.filter(|it| it.len() == 12 && it.chars().all(|ch| ch.is_ascii_digit()));
        let account = account.unwrap_or(DEFAULT_ACCOUNT);
        Self(format!(
            "arn:{partition}:kinesisanalytics:{region}:{account}"
        ))
    }

    pub fn application(&self, name: &str) -> String {
        format!("{}:application/{name}", self.0)
    }

    pub fn snapshot(&self, name: &str) -> String {
        format!("{}:snapshot/{name}", self.0)
    }

    pub fn bucket(&self, name: &str) -> String {
        let partition = self.0.split(':').nth(1).unwrap_or("aws");
        format!("arn:{partition}:s3:::{name}")
    }
}

/// A cluster has one namespace, so the region and the account of an ARN select nothing.
#[derive(Debug, PartialEq)]
pub enum Resource<'a> {
    Application(&'a str),
    Snapshot(&'a str),
}

impl<'a> Resource<'a> {
    pub fn parse(member: &str, arn: &'a str) -> Result<Self, Error> {
        let resource = match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, "kinesisanalytics", _, _, resource] => resource.split_once('/'),
            _ => None,
        };
        match resource.filter(|(_, name)| !name.is_empty()) {
            Some(("application", name)) => Ok(Self::Application(name)),
            Some(("snapshot", name)) => Ok(Self::Snapshot(name)),
            _ => Err(Error::invalid(format!(
                "{member}: expected arn:aws:kinesisanalytics:REGION:ACCOUNT:application/NAME or \
                 ...:snapshot/NAME, but got '{arn}'"
            ))),
        }
    }
}

/// `s3://BUCKET/KEY`
pub fn s3_url(bucket: &Arn, key: &str) -> Result<String, Error> {
    let is_name = |it: &str| {
        !it.is_empty() && (it.chars()).all(|ch| ch.is_ascii_alphanumeric() || "._-".contains(ch))
    };
    match bucket.0.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "s3", "", "", name] if is_name(name) => Ok(format!("s3://{name}/{key}")),
        _ => Err(Error::invalid(format!(
            "BucketARN: expected arn:aws:s3:::BUCKET, but got '{}'",
            bucket.0
        ))),
    }
}

/// The bucket and the key, if the URL is one of S3.
pub fn split_s3_url(url: &str) -> Option<(&str, &str)> {
    let (scheme, path) = url.split_once("://")?;
    path.split_once('/')
        .filter(|_| matches!(scheme, "s3" | "s3a" | "s3p"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_arn_has_the_region_of_the_request_and_the_account_of_the_role() {
        let role = Arn("arn:aws-cn:iam::123456789012:role/a".to_owned());
        let arn = ArnPrefix::new(Some("cn-north-1"), Some(&role)).application("a");
        assert_eq!(
            arn,
            "arn:aws-cn:kinesisanalytics:cn-north-1:123456789012:application/a"
        );
        assert_eq!(
            Resource::parse("", &arn).unwrap(),
            Resource::Application("a")
        );
        let arn = ArnPrefix::new(Some("a:b"), None).snapshot("s");
        assert_eq!(
            arn,
            "arn:aws:kinesisanalytics:us-east-1:000000000000:snapshot/s"
        );
    }

    #[test]
    fn other_resources_are_refused() {
        for arn in [
            "arn:",
            "arn:aws:s3:::application/a",
            "arn:aws:kinesisanalytics:::snapshot/",
        ] {
            assert!(Resource::parse("", arn).is_err(), "{arn}");
        }
        for arn in ["arn:aws:s3:::", "arn:aws:s3:::a/b", "arn:aws:iam:::a"] {
            assert!(s3_url(&Arn(arn.to_owned()), "key").is_err(), "{arn}");
        }
    }
}
