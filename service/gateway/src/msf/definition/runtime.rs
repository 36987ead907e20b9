//! `RuntimeEnvironment`.

use serde::{Deserialize, Serialize};

use crate::msf::error::{Error, Exception};

/// Oldest first.
const FLINK_VERSIONS: [(u32, u32); 10] = [
    (1, 6),
    (1, 8),
    (1, 11),
    (1, 13),
    (1, 15),
    (1, 18),
    (1, 19),
    (1, 20),
    (2, 2),
    (2, 3),
];
const UNSUPPORTED: [&str; 4] = [
    "SQL-1_0",
    "ZEPPELIN-FLINK-1_0",
    "ZEPPELIN-FLINK-2_0",
    "ZEPPELIN-FLINK-3_0",
];

/// A major and a minor version of Flink.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Runtime(u32, u32);

impl Runtime {
    pub const NEWEST: Self = Self(2, 3);
    pub const FIRST_WITH_ENHANCED_SNAPSHOTS: Self = Self(1, 20);

    fn all() -> impl Iterator<Item = Self> {
        FLINK_VERSIONS
            .into_iter()
            .map(|(major, minor)| Self(major, minor))
    }

    pub fn parse(name: &str) -> Result<Self, Error> {
        if let Some(runtime) = Self::all().find(|it| String::from(*it) == name) {
            return Ok(runtime);
        }
        let exception = match UNSUPPORTED.contains(&name) {
            true => Exception::UnsupportedOperation,
            false => Exception::InvalidArgument,
        };
        let names: Vec<String> = Self::all().map(String::from).collect();
        Err(exception.with(format!(
            "RuntimeEnvironment: '{name}' is not supported; use one of {}, with PLAINTEXT code for \
             a Flink SQL script",
            names.join(", ")
        )))
    }

    /// The oldest runtime for programs of a version such as `1.20.3` or `FLINK-1_20`.
    pub fn for_version(version: &str) -> Option<Self> {
        let numbers = version.split(|it: char| !it.is_ascii_digit());
        let mut numbers = numbers.filter_map(|it| it.parse().ok());
        let version = Self(numbers.next()?, numbers.next()?);
        Self::all().find(|it| *it >= version)
    }

    pub fn flink_version(self) -> String {
        format!("{}.{}", self.0, self.1)
    }
}

impl From<Runtime> for String {
    fn from(Runtime(major, minor): Runtime) -> Self {
        format!("FLINK-{major}_{minor}")
    }
}

impl TryFrom<String> for Runtime {
    type Error = Error;

    fn try_from(name: String) -> Result<Self, Error> {
        Self::parse(&name)
    }
}
