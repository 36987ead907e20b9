//! What was found when a file was read, as an attribute of the file: the next process on this machine need not read it again.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

use rustix::fs::{XattrFlags, getxattr, setxattr};

const ATTRIBUTE: &str = "user.weir.checksum";
/// Differs after each start of the system: a file may then lack what was written to it last.
static BOOT_ID: LazyLock<Option<String>> = LazyLock::new(weir_common::platform::boot_id);

/// Writes down the checksum of a file's whole content.
pub(crate) fn set(file: &Path, metadata: &Metadata, checksum: u64) {
    if let Some(state) = state(metadata) {
        let mark = format!("{state} {checksum:016x}");
        // Not every file system has attributes. Without, the file is read again.
        let _ = setxattr(file, ATTRIBUTE, mark.as_bytes(), XattrFlags::empty());
    }
}

/// The checksum, if nobody has written to the file since.
pub(crate) fn get(file: &Path, metadata: &Metadata) -> Option<u64> {
    let mut mark = [0; 128];
    let length = getxattr(file, ATTRIBUTE, &mut mark[..]).ok()?;
    let mark = std::str::from_utf8(mark.get(..length)?).ok()?;
    let (then, checksum) = mark.rsplit_once(' ')?;
    match then == state(metadata)? {
        true => u64::from_str_radix(checksum, 16).ok(),
        false => None,
    }
}

fn state(metadata: &Metadata) -> Option<String> {
    let (bytes, s, ns) = (metadata.len(), metadata.mtime(), metadata.mtime_nsec());
    let boot = BOOT_ID.as_deref()?;
    Some(format!("{boot} {bytes} {s}.{ns:09}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_known_until_somebody_writes_to_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("1.sst");
        std::fs::write(&file, b"abc").unwrap();
        let has_attributes = setxattr(&file, "user.test", b"x", XattrFlags::empty()).is_ok();
        assert_eq!(get(&file, &file.metadata().unwrap()), None);
        set(&file, &file.metadata().unwrap(), 7);
        let link = dir.path().join("copy");
        std::fs::hard_link(&file, &link).unwrap();
        let known = get(&link, &link.metadata().unwrap());
        assert_eq!(known, has_attributes.then_some(7));
        std::fs::write(&file, b"other").unwrap();
        assert_eq!(get(&link, &link.metadata().unwrap()), None);
    }
}
