//! The prompt's history file. Statements can contain passwords, so only the owner may read it.

use std::fs::{File, Permissions};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use reedline::FileBackedHistory;

use crate::output::terminal::notice;

const ENTRIES_MAX: usize = 1000;
const OWNER_ONLY: u32 = 0o600;

fn path() -> Option<PathBuf> {
    Some(PathBuf::from(std::env::var_os("HOME")?).join(".weir_history"))
}

/// `None` if there is no home directory or the file cannot be made private.
pub fn open() -> Option<FileBackedHistory> {
    let path = path()?;
    let open = || -> anyhow::Result<_> {
        make_private(&path)?;
        Ok(FileBackedHistory::with_file(ENTRIES_MAX, path.clone())?)
    };
    let path = path.display();
    open()
        .inspect_err(|error| notice(&format!("warning: history is not saved: {path}: {error}")))
        .ok()
}

/// Call before the history is written: the editor recreates a deleted file with the default mode.
pub fn keep_private() {
    if let Some(path) = path() {
        // If the file cannot be opened here, the editor cannot write it either.
        make_private(&path).ok();
    }
}

fn make_private(path: &Path) -> std::io::Result<()> {
    let file = File::options()
        .create(true)
        .append(true)
        .mode(OWNER_ONLY)
        .open(path)?;
    // A link to /dev/null is a common way to turn history off.
    if file.metadata()?.is_file() {
        file.set_permissions(Permissions::from_mode(OWNER_ONLY))?;
    }
    Ok(())
}
