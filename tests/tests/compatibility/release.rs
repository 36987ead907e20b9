//! Locates the fixtures under `tests/data/release-VERSION`.

use std::path::{Path, PathBuf};

use serde_json::Value;

pub fn data() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data")
}

/// The root of this checkout.
pub fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// One fixture, from every `release-VERSION` and `format-VERSION` directory that has it.
pub fn fixtures(path: &str) -> Vec<PathBuf> {
    let mut directories = entries(&data());
    directories
        .retain(|path| name(path).starts_with("format-") || name(path).starts_with("release-"));
    let mut found: Vec<PathBuf> = directories.iter().map(|dir| dir.join(path)).collect();
    found.retain(|path| path.exists());
    assert!(!found.is_empty(), "no release has the fixture {path}");
    found
}

/// The entries of a directory, sorted.
pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory);
    let entries = entries.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// The files at any depth of a directory.
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let below = |path: PathBuf| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    };
    entries(directory).into_iter().flat_map(below).collect()
}

pub fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

pub fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub fn lines(path: &Path) -> Vec<String> {
    read(path).lines().map(str::to_owned).collect()
}

/// JSON values in the order in which they are written.
pub fn json_values(text: &str) -> Vec<Value> {
    let values = serde_json::Deserializer::from_str(text).into_iter();
    values.map(Result::unwrap).collect()
}

/// Writes a file and creates its parent directories.
pub fn write(path: &Path, content: impl AsRef<[u8]>) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
}

pub fn write_lines(path: &Path, lines: impl IntoIterator<Item = impl std::fmt::Display>) {
    let lines = lines.into_iter().map(|line| format!("{line}\n"));
    write(path, lines.collect::<String>());
}

pub fn copy(from: &Path, to: &Path) {
    weir_tests::savepoints::copy(from, to).unwrap();
}
