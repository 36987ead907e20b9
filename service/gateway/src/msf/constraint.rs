//! Types that enforce the constraints of AWS's service model while a request is parsed.

use base64::Engine as _;
use serde::{Deserialize, Serialize};

pub type ApplicationName = Name<128>;
pub type VersionId = Bounded<1, 999_999_999>;
/// Of a logging option, a VPC configuration or a property group.
pub type Id = Name<50>;

const BLOB_BYTES_MAX: usize = 50 << 20;

/// `MIN` to `MAX` characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Text<const MIN: usize, const MAX: usize>(pub String);

impl<const MIN: usize, const MAX: usize> TryFrom<String> for Text<MIN, MAX> {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        check_count(text.chars().count(), MIN, MAX, "characters")?;
        Ok(Self(text))
    }
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub struct Name<const MAX: usize>(pub String);

impl<const MAX: usize> TryFrom<String> for Name<MAX> {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let Text(name) = Text::<1, MAX>::try_from(text)?;
        match (name.chars()).all(|it| it.is_ascii_alphanumeric() || "_.-".contains(it)) {
            true => Ok(Self(name)),
            false => Err(format!("must match [a-zA-Z0-9_.-]+, but is '{name}'")),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Arn(pub String);

impl TryFrom<String> for Arn {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let Text(arn) = Text::<1, 2048>::try_from(text)?;
        match arn.starts_with("arn:") {
            true => Ok(Self(arn)),
            false => Err(format!(
                "must be an ARN that starts with 'arn:', but is '{arn}'"
            )),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(try_from = "i64")]
pub struct Bounded<const MIN: u64, const MAX: u64 = { u64::MAX }>(pub u64);

impl<const MIN: u64, const MAX: u64> TryFrom<i64> for Bounded<MIN, MAX> {
    type Error = String;

    fn try_from(number: i64) -> Result<Self, String> {
        match u64::try_from(number) {
            Ok(number) if (MIN..=MAX).contains(&number) => Ok(Self(number)),
            _ if MAX == u64::MAX => Err(format!("must be at least {MIN}, but is {number}")),
            _ => Err(format!("must be from {MIN} to {MAX}, but is {number}")),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "Vec<T>")]
pub struct List<T, const MIN: usize, const MAX: usize>(pub Vec<T>);

impl<T, const MIN: usize, const MAX: usize> TryFrom<Vec<T>> for List<T, MIN, MAX> {
    type Error = String;

    fn try_from(items: Vec<T>) -> Result<Self, String> {
        check_count(items.len(), MIN, MAX, "items")?;
        Ok(Self(items))
    }
}

/// Bytes in Base64.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Blob(pub Vec<u8>);

impl TryFrom<String> for Blob {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let bytes = base64::engine::general_purpose::STANDARD.decode(text);
        let bytes = bytes.map_err(|error| format!("is not Base64: {error}"))?;
        check_count(bytes.len(), 0, BLOB_BYTES_MAX, "bytes")?;
        Ok(Self(bytes))
    }
}

pub fn check_count(count: usize, min: usize, max: usize, unit: &str) -> Result<(), String> {
    match (min..=max).contains(&count) {
        true => Ok(()),
        false => Err(format!("must have {min} to {max} {unit}, but has {count}")),
    }
}
