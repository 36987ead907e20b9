//! Lists and opens the finished files of a local directory. Symbolic links are followed.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use walkdir::WalkDir;

use crate::local::is_being_written;
use crate::store::{Level, Listed};

/// The files below `directory` down to `max_depth`, and the directories at that depth, with paths relative to `root`.
/// What is deleted meanwhile is left out, and a missing directory is empty.
pub(crate) fn walk(root: &Path, directory: &Path, max_depth: usize) -> io::Result<Level> {
    let mut level = Level::default();
    let entries = WalkDir::new(directory)
        .min_depth(1)
        .max_depth(max_depth)
        .follow_links(true);
    for entry in entries {
        let entry = entry.map_err(io::Error::from);
        let described = entry.and_then(|entry| Ok((fs::metadata(entry.path())?, entry)));
        let (metadata, entry) = match described {
            Ok(described) => described,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        if metadata.is_dir() && entry.depth() == max_depth {
            level.folders.push(relative(root, entry.path())? + "/");
        } else if metadata.is_file() && !is_being_written(entry.file_name()) {
            let path = relative(root, entry.path())?;
            level.files.push(listed(path, &metadata));
        }
    }
    Ok(level)
}

fn relative(root: &Path, path: &Path) -> io::Result<String> {
    let relative = path.strip_prefix(root).ok().and_then(Path::to_str);
    let valid = relative.filter(|name| !name.contains(|c: char| c.is_ascii_control()));
    valid.map(str::to_owned).ok_or_else(|| {
        let message = format!("the name {path:?} is not UTF-8 or has a control character");
        io::Error::new(io::ErrorKind::InvalidData, message)
    })
}

/// As in an object store, a directory is not a file that exists.
pub(crate) fn metadata(file: &Path) -> io::Result<Metadata> {
    of_file(fs::metadata(file)?)
}

/// Opens a file for reading. See [`metadata`].
pub(crate) fn open(file: &Path) -> io::Result<(File, Metadata)> {
    let file = File::open(file)?;
    let metadata = of_file(file.metadata()?)?;
    Ok((file, metadata))
}

fn of_file(metadata: Metadata) -> io::Result<Metadata> {
    if metadata.is_dir() {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(metadata)
}

pub(crate) fn listed(path: String, metadata: &Metadata) -> Listed {
    let millis = metadata.mtime_nsec() / 1_000_000;
    Listed {
        path,
        size_bytes: metadata.len(),
        modified_ms: metadata.mtime().saturating_mul(1000).saturating_add(millis),
    }
}

/// Changes when the file is replaced or modified.
pub(crate) fn version(metadata: &Metadata) -> String {
    let (seconds, nanos) = (metadata.mtime(), metadata.mtime_nsec());
    format!("{}-{seconds}.{nanos}-{}", metadata.ino(), metadata.len())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_and_unfinished_files_are_hidden() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        fs::create_dir(root.join("a")).unwrap();
        for name in ["a/x y%20", "a/x#1700000000000000", "a/.weir-unfinished-1f"] {
            fs::write(root.join(name), "12").unwrap();
        }
        symlink("a", root.join("b")).unwrap();
        symlink("missing", root.join("dangling")).unwrap();
        fs::create_dir(root.join("a/no\tfiles")).unwrap();
        let files = walk(root, root, usize::MAX).unwrap().files;
        let mut paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
        paths.sort_unstable();
        assert_eq!(
            paths,
            [
                "a/x y%20",
                "a/x#1700000000000000",
                "b/x y%20",
                "b/x#1700000000000000"
            ]
        );
        assert!(files.iter().all(|file| file.size_bytes == 2));
        let level = walk(root, root, 1).unwrap();
        assert_eq!((level.files.len(), level.folders.len()), (0, 2));
        assert_eq!(walk(root, &root.join("c"), 1).unwrap(), Level::default());
    }

    #[test]
    fn a_cycle_of_links_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        symlink(root, root.join("again")).unwrap();
        assert!(walk(root, root, usize::MAX).is_err());
    }
}
