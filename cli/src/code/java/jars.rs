//! The jars that SQL names on this machine.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, bail, ensure};
use tempfile::TempDir;
use weir_flink::{Package, PackageError};
use weir_proto::v1;

use crate::code::files::Files;

/// Copies of the jars, so that a rebuild changes neither a running job nor a planned one.
#[derive(Debug, Default)]
pub struct Jars {
    pub files: Files,
    copies: HashMap<Build, v1::Artifact>,
    links: Option<TempDir>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Build {
    path: PathBuf,
    bytes: u64,
    modified: SystemTime,
}

impl Jars {
    /// The current content of a file.
    pub fn load(&mut self, path: PathBuf) -> anyhow::Result<v1::Artifact> {
        if let Some(known) = self.files.find(&path) {
            return Ok(known);
        }
        let metadata = path.metadata()?;
        let build = Build {
            path,
            bytes: metadata.len(),
            modified: metadata.modified()?,
        };
        if let Some(copy) = self.copies.get(&build) {
            return Ok(copy.clone());
        }
        check_jar(&build.path)?;
        let name = build.path.file_name().unwrap_or_default().to_string_lossy();
        let content = std::fs::read(&build.path)?;
        let copy = self.files.add_content(&name, &content)?;
        self.copies.insert(build, copy.clone());
        Ok(copy)
    }

    /// The URL of a directory in which a local job finds the jars.
    pub fn location(&mut self, jars: &[v1::Artifact]) -> anyhow::Result<String> {
        let links = self.links.take().map_or_else(tempfile::tempdir, Ok);
        let links = links.context("cannot create a temporary directory")?;
        let links = self.links.insert(links);
        for jar in jars {
            self.files.link(jar, links.path())?;
        }
        Ok(format!("file://{}", links.path().display()))
    }
}

/// A relative path is looked up beside `scripts`, and then in the working directory.
pub fn locate(written: &str, scripts: &[impl AsRef<Path>]) -> anyhow::Result<PathBuf> {
    let path = match written.split_once(':') {
        Some(("file", rest)) => rest.strip_prefix("//").unwrap_or(rest),
        Some((scheme, rest)) if rest.starts_with("//") => {
            bail!(
                "{scheme}:// is not supported for jars; download the file and name its local path"
            )
        }
        _ => written,
    };
    let directories = scripts.iter().filter_map(|script| script.as_ref().parent());
    let mut candidates = directories
        .chain([Path::new("")])
        .map(|directory| directory.join(path));
    candidates.find(|candidate| candidate.exists()).context(
        "the file does not exist; a relative path is looked up beside the script and in the working directory",
    )
}

pub fn check_jar(path: &Path) -> anyhow::Result<()> {
    // A jar may contain only resources.
    let is_jar = path.is_file()
        && matches!(
            Package::inspect(path),
            Ok(_) | Err(PackageError::NoProgram { .. })
        );
    ensure!(is_jar, "it is not a jar file");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A zip file without entries.
    fn jar(comment: &str) -> Vec<u8> {
        let length = u16::try_from(comment.len()).unwrap().to_le_bytes();
        [
            b"PK\x05\x06".as_slice(),
            &[0; 16],
            &length,
            comment.as_bytes(),
        ]
        .concat()
    }

    #[test]
    fn a_rebuilt_jar_is_noticed_and_its_earlier_build_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let mut jars = Jars::default();
        let mut build = |content: &[u8]| {
            std::fs::write(directory.path().join("f.jar"), content).unwrap();
            jars.load(locate("f.jar", &[directory.path().join("script.sql")])?)
        };
        let first = build(&jar("first")).unwrap();
        assert_ne!(build(&jar("second")).unwrap().sha256, first.sha256);
        assert_eq!(
            build(b"text").unwrap_err().to_string(),
            "it is not a jar file"
        );
        assert_eq!(
            std::fs::read(jars.files.path(&first).unwrap()).unwrap(),
            jar("first")
        );
    }
}
