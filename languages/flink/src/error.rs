//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

use crate::connector::Connector;
use crate::line::Line;

/// A Flink version for which Weir has no runtime library.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "Flink version '{0}' is not supported. Weir runs Flink 1.x programs on Flink 1.20, and programs for 2.0 to 2.3 \
     on Flink 2.3. Select one with --flink 1.20 or --flink 2.3."
)]
pub struct UnsupportedVersion(pub String);

/// There is no usable Java installation.
#[derive(Debug, thiserror::Error)]
pub enum JavaError {
    #[error(
        "Flink programs need Java 17 or later, but there is no `java` on the PATH. Install a JRE (for example the \
         package openjdk-25-jre-headless), or set JAVA_HOME or the configuration key java.home."
    )]
    NotFound,
    #[error(
        "{origin} is {}, which is not a Java installation: {reason}. Set JAVA_HOME or the configuration key \
         java.home to a JRE of Java 17 or later.", home.display()
    )]
    Unusable {
        origin: &'static str,
        home: PathBuf,
        reason: String,
    },
    #[error(
        "Flink programs need Java 17 or later, but {} is Java {version}. Set JAVA_HOME or the configuration key \
         java.home to a newer JRE.", home.display()
    )]
    TooOld { home: PathBuf, version: u32 },
    #[error("java.options is invalid: {0}")]
    Options(String),
}

/// The runtime library cannot be installed or opened.
#[derive(Debug, thiserror::Error)]
pub enum LibraryError {
    #[error(
        "there is no directory for the Flink runtime library. Set HOME or the configuration key java.library_dir."
    )]
    NoDirectory,
    #[error("java.repository must be an https://, http:// or file:// URL: {0}")]
    Repository(String),
    #[error(
        "cannot download {url}: {reason}. Set java.repository to a Maven repository that has this file, or run \
         `weir flink install` on a machine with network access and copy its library directory to this one."
    )]
    Download { url: String, reason: String },
    #[error(
        "checksum mismatch for {url}: expected SHA-256 {expected}, but got {actual}. The file was discarded. \
         Check the repository (java.repository) and any proxy in front of it."
    )]
    Checksum {
        url: String,
        expected: String,
        actual: String,
    },
    #[error(
        "cannot install the runtime library of Flink {line} in {}: {source}. Run `weir flink install {line}` as a \
         user who can write there, or set java.library_dir.", dir.display()
    )]
    NotWritable {
        line: Line,
        dir: PathBuf,
        source: io::Error,
    },
    #[error("another process has been installing the runtime library in {} for too long", .0.display())]
    Locked(PathBuf),
    #[error(
        "cannot compile Weir's Java classes for Flink {line}. If the library is damaged, `weir flink install {line}` \
         repairs it. The compiler reported:\n{output}"
    )]
    Compile { line: Line, output: String },
    #[error(
        "this executable does not include Weir's Java sources. Set WEIR_JAVA_HOST to a directory with host jars."
    )]
    NoHostSources,
    #[error("WEIR_JAVA_HOST is set, but {} does not exist", .0.display())]
    NoHostJar(PathBuf),
    #[error("{} cannot be on a Java class path, because it contains ':' or is not UTF-8. Set java.library_dir to another directory.", .0.display())]
    ClassPath(PathBuf),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl LibraryError {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        |source| Self::Io { path, source }
    }
}

/// The jars of a connector are not available.
#[derive(Debug, thiserror::Error)]
pub enum ConnectorError {
    #[error(
        "Weir cannot install the connector '{0}', only {known}. Name the jar of any other connector with ADD JAR.",
        known = Connector::ALL.map(Connector::name).join(", ")
    )]
    Unknown(String),
    #[error(
        "the connector '{connector}' needs Flink {needed}, but Flink {line} is selected. Select Flink {needed}, or \
         no version.", needed = Connector::LINE
    )]
    WrongLine { connector: Connector, line: Line },
    #[error(
        "the connector '{connector}' is not installed in {}. Run `weir flink install --connector {connector}` on \
         each machine that plans or runs the job.", dir.display()
    )]
    NotInstalled { connector: Connector, dir: PathBuf },
    #[error(transparent)]
    Library(#[from] LibraryError),
}

/// A JVM for Flink programs cannot be prepared.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    #[error(transparent)]
    Java(#[from] JavaError),
    #[error(transparent)]
    Library(#[from] LibraryError),
}

/// A jar or zip cannot be read or extracted.
#[derive(Debug, thiserror::Error)]
pub enum PackageError {
    #[error("cannot read {name}: {reason}")]
    Read { name: String, reason: String },
    #[error("{name} is not a valid jar or zip file ({reason}). Build or copy it again.")]
    Invalid { name: String, reason: String },
    #[error("{name} contains neither Java classes nor Python files, so it is not a Flink program")]
    NoProgram { name: String },
    #[error("cannot extract {name}: {reason}")]
    Extract { name: String, reason: String },
}
