//! The jars of each runtime library and connector, from the files that `tools/flink-lock.py` generates.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use sha2::{Digest, Sha256};

use crate::connector::Connector;
use crate::line::Line;

/// The directory of the jars on the class path.
pub const LIB: &str = "lib";
/// The directory of the jars that only some programs load.
pub const OPT: &str = "opt";
/// The directory of the Java compiler.
pub const COMPILER: &str = "compiler";

static V1_20: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/flink-1.20.lock")));
static V2_3: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/flink-2.3.lock")));
static POSTGRES_CDC: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/postgres-cdc.lock")));
static MYSQL_CDC: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/mysql-cdc.lock")));
static ICEBERG: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/iceberg.lock")));
static PAIMON: LazyLock<LockFile> =
    LazyLock::new(|| LockFile::parse(include_str!("../../locks/paimon.lock")));

pub struct LockFile {
    pub artifacts: Vec<Artifact>,
}

/// A jar in a Maven repository.
#[derive(Debug)]
pub struct Artifact {
    /// Relative to the library.
    dir: &'static str,
    group: &'static str,
    name: &'static str,
    version: &'static str,
    pub size: u64,
    pub sha256: &'static str,
}

impl LockFile {
    pub fn of(line: Line) -> &'static LockFile {
        match line {
            Line::V1_20 => &V1_20,
            Line::V2_3 => &V2_3,
        }
    }

    pub fn of_connector(connector: Connector) -> &'static LockFile {
        match connector {
            Connector::PostgresCdc => &POSTGRES_CDC,
            Connector::MysqlCdc => &MYSQL_CDC,
            Connector::Iceberg => &ICEBERG,
            Connector::Paimon => &PAIMON,
        }
    }

    fn parse(text: &'static str) -> LockFile {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let artifacts: Vec<_> = lines.clone().filter_map(Artifact::parse).collect();
        assert_eq!(
            artifacts.len(),
            lines.count(),
            "a built-in lock file is malformed"
        );
        LockFile { artifacts }
    }

    /// Changes whenever a jar is added, removed, moved or replaced.
    pub fn fingerprint(&self) -> String {
        let mut hash = Sha256::new();
        for artifact in &self.artifacts {
            hash.update(artifact.dir);
            hash.update(artifact.sha256);
        }
        hex::encode(&hash.finalize()[..4])
    }

    /// The jars in one directory of the library.
    pub fn paths(&self, library: &Path, dir: &str) -> Vec<PathBuf> {
        let artifacts = self.artifacts.iter().filter(|artifact| artifact.dir == dir);
        artifacts.map(|artifact| artifact.path(library)).collect()
    }
}

impl Artifact {
    fn parse(line: &'static str) -> Option<Artifact> {
        let fields: Vec<_> = line.split([' ', ':']).collect();
        let [dir, group, name, version, size, sha256] = fields[..] else {
            return None;
        };
        Some(Artifact {
            dir,
            group,
            name,
            version,
            size: size.parse().ok()?,
            sha256,
        })
    }

    fn file_name(&self) -> String {
        format!("{}-{}.jar", self.name, self.version)
    }

    pub fn path(&self, library: &Path) -> PathBuf {
        library.join(self.dir).join(self.file_name())
    }

    pub fn repository_path(&self) -> String {
        format!(
            "{}/{}/{}/{}",
            self.group.replace('.', "/"),
            self.name,
            self.version,
            self.file_name()
        )
    }

    /// Whether the library has a file of the right size.
    pub fn is_in(&self, library: &Path) -> bool {
        self.path(library)
            .metadata()
            .is_ok_and(|file| file.len() == self.size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_library_has_its_release_and_cannot_start_a_flink_cluster() {
        for line in Line::ALL {
            let lock = LockFile::of(line);
            let find = |name: &str| {
                lock.artifacts
                    .iter()
                    .find(|it| it.name == name)
                    .map(|it| (it.dir, it.version))
            };
            assert_eq!(find("flink-runtime"), Some((LIB, line.release())));
            assert_eq!(find("flink-python"), Some((OPT, line.release())));
            assert_eq!(find("flink-rpc-akka-loader"), None);
            assert_eq!(lock.paths(Path::new("/"), COMPILER).len(), 1);
        }
    }
}
