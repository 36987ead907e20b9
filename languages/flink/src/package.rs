//! Inspects a program's jar, zip or Python file without a JVM.

mod archive;
mod classes;
mod extract;
mod manifest;
mod pom;
#[cfg(test)]
mod tests;
mod version;

use std::fs::File;
use std::io::{BufReader, Read, Seek};
use std::path::Path;

use crate::error::PackageError;
use archive::Archive;
pub use extract::extract;
use manifest::Manifest;

/// What runs a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PackageKind {
    /// Java or Scala classes.
    Jar,
    /// A PyFlink script, or a zip that has one.
    Python,
}

/// What a program's file says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    pub kind: PackageKind,
    /// The manifest's `program-class`, or else its `Main-Class`.
    pub main_class: Option<String>,
    /// The Flink version that it was built for, such as `1.19`, if anything in it tells.
    pub flink_version: Option<String>,
    /// The paths of the Python files in a zip.
    pub python_files: Vec<String>,
}

impl Package {
    pub fn inspect(path: &Path) -> Result<Package, PackageError> {
        let name = path.display().to_string();
        Package::inspect_reader(&name, open(path)?)
    }

    /// `name` is the file's name or path. Only the extension `.py` has a meaning.
    pub fn inspect_reader(name: &str, content: impl Read + Seek) -> Result<Package, PackageError> {
        let mut package = Package {
            kind: PackageKind::Python,
            main_class: None,
            flink_version: None,
            python_files: Vec::new(),
        };
        if name.ends_with(".py") {
            return Ok(package);
        }
        let mut archive = Archive::new(name, content)?;
        let manifest = Manifest::of(&mut archive)?;
        // The macOS archiver adds a metadata file with the same extension for each file.
        let python_files =
            archive.names(|name| name.ends_with(".py") && !name.starts_with("__MACOSX/"));
        let has_classes = !archive.names(|name| name.ends_with(".class")).is_empty();
        let is_jar = manifest.main_class().is_some()
            || (has_classes && (python_files.is_empty() || !name.ends_with(".zip")));
        let version = if is_jar {
            package.kind = PackageKind::Jar;
            package.main_class = manifest.main_class().map(str::to_owned);
            version::of_jar(&mut archive, &manifest)?
        } else if python_files.is_empty() {
            return Err(PackageError::NoProgram {
                name: name.to_owned(),
            });
        } else {
            package.python_files = python_files;
            version::of_python_zip(&mut archive)?
        };
        package.flink_version = version.map(|version| version.to_string());
        Ok(package)
    }
}

/// Whether the file is a readable archive with an entry whose name has this ending.
pub fn has_entry(path: &Path, ending: &str) -> bool {
    let archive = open(path).and_then(|file| Archive::new(&path.to_string_lossy(), file));
    archive.is_ok_and(|archive| !archive.names(|name| name.ends_with(ending)).is_empty())
}

fn open(path: &Path) -> Result<BufReader<File>, PackageError> {
    let unreadable = |reason: String| PackageError::Read {
        name: path.display().to_string(),
        reason,
    };
    if path.is_dir() {
        return Err(unreadable("it is a directory".to_owned()));
    }
    File::open(path)
        .map(BufReader::new)
        .map_err(|error| unreadable(error.to_string()))
}
