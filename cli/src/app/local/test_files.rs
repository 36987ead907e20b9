//! Finds the files that `weir test` runs.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use walkdir::{DirEntry, WalkDir};

use crate::project::is_test;

/// Build output and dependencies, which can hold copies or the tests of others.
const SKIPPED: [&str; 3] = ["node_modules", "target", "weir-data"];

/// Files as they are given, and the test files below directories in the order of their paths.
pub fn find(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        if path.is_dir() {
            files.extend(below(path)?);
        } else {
            files.push(path.clone());
        }
    }
    Ok(files)
}

fn below(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let is_searched = |entry: &DirEntry| {
        let name = entry.file_name().to_string_lossy();
        entry.depth() == 0 || !(name.starts_with('.') || SKIPPED.contains(&&*name))
    };
    let mut files = Vec::new();
    let entries = WalkDir::new(directory).sort_by_file_name().into_iter();
    for entry in entries.filter_entry(is_searched) {
        let entry = entry.with_context(|| format!("cannot search {}", directory.display()))?;
        if is_test(entry.path()) && !entry.file_type().is_dir() {
            let path = entry.path();
            files.push(path.strip_prefix(".").unwrap_or(path).to_owned());
        }
    }
    ensure!(
        !files.is_empty(),
        "there are no tests in '{}'; name a test file like orders.test.yaml, or pass its path",
        directory.display()
    );
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_gives_its_test_files_in_order() {
        let root = tempfile::tempdir().unwrap();
        let tests = ["a/z.test.yml", "b.Test.YAML", "c.test.yaml"];
        let others = [
            "c.yaml",
            ".git/d.test.yaml",
            "target/e.test.yaml",
            "empty/rows.json",
        ];
        for name in tests.iter().chain(&others) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        let found = find(&[root.path().to_owned()]).unwrap();
        assert_eq!(found, tests.map(|name| root.path().join(name)));
        let error = find(&[root.path().join("empty")]).unwrap_err();
        assert!(error.to_string().contains("no tests in"), "{error}");
    }
}
