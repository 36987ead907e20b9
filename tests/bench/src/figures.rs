//! The JSON file in which a benchmark keeps the figures of its runs.

use std::path::Path;

use anyhow::Context;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The figures of earlier calls; none if there is no file.
///
/// # Errors
/// If the file cannot be read, or holds something else.
pub fn read<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    match std::fs::read_to_string(path) {
        Ok(text) => serde_json::from_str(&text)
            .with_context(|| format!("{} holds no figures; delete it", path.display())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Replaces the file.
///
/// # Errors
/// If it cannot be written.
pub fn write<T: Serialize>(path: &Path, outcomes: &[T]) -> anyhow::Result<()> {
    let text = serde_json::to_string_pretty(outcomes)? + "\n";
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_survive_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("figures.json");
        assert!(read::<u32>(&path).unwrap().is_empty());
        write(&path, &[1u32, 2]).unwrap();
        assert_eq!(read::<u32>(&path).unwrap(), [1, 2]);
        std::fs::write(&path, "no JSON").unwrap();
        let error = read::<u32>(&path).unwrap_err();
        assert!(error.to_string().contains("delete it"), "{error}");
    }
}
