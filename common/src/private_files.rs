//! Creates the files and directories that hold secrets or state, so that other users cannot read them.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

pub const FILE_MODE: u32 = 0o600;
pub const DIRECTORY_MODE: u32 = 0o700;
const STICKY: u32 = 0o1000;

/// Creates a directory and its missing parents. Existing ones keep their mode.
///
/// # Errors
/// If it cannot be created.
pub fn create_directory(path: impl AsRef<Path>) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(DIRECTORY_MODE).create(path)
}

/// Takes away the access of other users to an existing directory, unless it is a common one such as `/tmp`.
///
/// # Errors
/// If another user owns it.
pub fn close_directory(path: &Path) -> io::Result<()> {
    if fs::metadata(path)?.permissions().mode() & STICKY != 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(DIRECTORY_MODE))
}

/// Creates or replaces a file as a whole, so that neither a reader nor a crash finds a part of it.
///
/// # Errors
/// If it cannot be written.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// A builder of temporary directories. Those of `tempfile` are readable by all users by default.
pub fn temporary<'a, 'b>() -> tempfile::Builder<'a, 'b> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(Permissions::from_mode(DIRECTORY_MODE));
    builder
}
