//! What differs between the workers of two languages.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::path::PathBuf;
use std::process::Command;

use weir_dataflow::{Error, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    Python,
    Java,
}

impl Language {
    /// In the names of settings and threads.
    pub fn key(self) -> &'static str {
        match self {
            Self::Python => "python",
            Self::Java => "java",
        }
    }

    pub fn timeout_setting(self) -> &'static str {
        match self {
            Self::Python => "python.worker.timeout",
            Self::Java => "java.worker.timeout",
        }
    }

    pub fn memory_setting(self) -> &'static str {
        match self {
            Self::Python => "python.worker.memory-limit",
            Self::Java => "java.worker.heap-size",
        }
    }

    /// A failure that a restart may fix.
    pub fn restartable(self, message: String) -> Error {
        Error::External {
            system: self.key(),
            message,
        }
    }
}

impl Display for Language {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Python => "Python",
            Self::Java => "Java",
        })
    }
}

/// A worker that is ready to be started.
pub struct Program {
    pub language: Language,
    pub command: Command,
    /// Where it loads the functions from, in order.
    pub paths: Vec<PathBuf>,
    pub pickles: Vec<Vec<u8>>,
    /// It is killed above this.
    pub memory_bytes: Option<u64>,
    /// Kept until the process has ended.
    pub diagnosis: Box<dyn Diagnosis>,
}

/// Explains the failures that are particular to an interpreter or a JVM.
pub trait Diagnosis: Send {
    fn not_started(&self, error: io::Error) -> Error;

    /// `tail` is the end of the worker's standard error.
    fn exited(&self, functions: &str, code: i32, tail: &str) -> Option<Error>;
}

/// A job's setting, or `None` if it is 0.
pub fn limit<Invalid: Display>(
    options: &BTreeMap<String, String>,
    key: &str,
    parse: fn(&str) -> std::result::Result<u64, Invalid>,
    default: u64,
) -> Result<Option<u64>> {
    let value = options.get(key).map_or(Ok(default), |text| parse(text));
    let value = value.map_err(|error| Error::Config(format!("invalid '{key}': {error}")))?;
    Ok((value > 0).then_some(value))
}
