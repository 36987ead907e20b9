//! Extracts an untrusted zip file.

use std::fs::{self, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use zip::ZipArchive;

use super::archive::invalid;
use crate::error::PackageError;

const MAX_ENTRIES: usize = 200_000;
const MAX_BYTES: u64 = 8 << 30;

/// Extracts `zip` into `dir`, which should be new. Refuses symbolic links, paths that leave `dir`,
/// more than 200,000 entries and more than 8 GiB. After an error, `dir` may have some of the files.
pub fn extract(zip: &Path, dir: &Path) -> Result<(), PackageError> {
    extract_at_most(zip, dir, MAX_BYTES)
}

pub(super) fn extract_at_most(zip: &Path, dir: &Path, max_bytes: u64) -> Result<(), PackageError> {
    let name = zip.display().to_string();
    let failed = |reason: String| PackageError::Extract {
        name: name.clone(),
        reason,
    };
    let mut archive = ZipArchive::new(super::open(zip)?).map_err(|error| invalid(&name, error))?;
    if archive.len() > MAX_ENTRIES {
        return Err(failed(format!("it has more than {MAX_ENTRIES} entries")));
    }
    let mut remaining = max_bytes;
    for index in 0..archive.len() {
        let entry = archive
            .by_index(index)
            .map_err(|error| invalid(&name, error))?;
        let entry_name = String::from_utf8_lossy(entry.name_raw()).into_owned();
        let Some(path) = entry.enclosed_name().map(|path| dir.join(path)) else {
            return Err(failed(format!(
                "the entry {entry_name:?} is outside the archive's directory"
            )));
        };
        if entry.is_symlink() {
            return Err(failed(format!(
                "the entry {entry_name:?} is a symbolic link. Put the file itself into the zip."
            )));
        }
        let written = if entry.is_dir() {
            fs::create_dir_all(&path).map(|()| 0)
        } else {
            let executable = entry.unix_mode().is_some_and(|mode| mode & 0o100 != 0);
            write(&path, executable, entry.take(remaining + 1))
        };
        let written = written.map_err(|error| failed(format!("{entry_name:?}: {error}")))?;
        remaining = remaining
            .checked_sub(written)
            .ok_or_else(|| failed(format!("it expands to more than {max_bytes} bytes")))?;
    }
    Ok(())
}

fn write(path: &Path, executable: bool, mut content: impl Read) -> io::Result<u64> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    let mode = if executable { 0o755 } else { 0o644 };
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(path)?;
    io::copy(&mut content, &mut file)
}
