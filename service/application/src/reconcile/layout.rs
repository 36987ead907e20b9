//! The directories of an application in the object store.
//!
//! ```text
//! STORAGE/NAME-ID/
//!     versions/NUMBER/SHA256           the code and the planned job graph
//!     checkpoints/JOB_ID/chk-N/
//!     snapshots/OPERATION-NAME/        a savepoint
//! ```
//!
//! No path is used twice, so a late deletion by a deposed leader cannot hit a live file.

use crate::spec::NAME_MAX;

/// The part of an application's directory that is unique in the cluster.
pub(super) fn id(directory: &str) -> &str {
    directory.rsplit('-').next().unwrap_or(directory)
}

pub fn versions(directory: &str) -> String {
    format!("{directory}/versions")
}

pub fn version(directory: &str, number: u64) -> String {
    format!("{}/{number}", versions(directory))
}

pub fn checkpoints(directory: &str) -> String {
    format!("{directory}/checkpoints")
}

pub fn snapshots(directory: &str) -> String {
    format!("{directory}/snapshots")
}

/// A retry gets its own directory, because the failed try may have left a manifest.
pub fn snapshot(directory: &str, operation: u64, name: &str, failed_tries: u32) -> String {
    // A file name has at most 255 bytes. The operation's ID keeps a shortened one unique.
    let name = name.get(..NAME_MAX).unwrap_or(name);
    match failed_tries {
        0 => format!("{}/{operation}-{name}", snapshots(directory)),
        tries => format!("{}/{operation}.{tries}-{name}", snapshots(directory)),
    }
}

/// Whether two paths or URLs name the same savepoint.
pub(super) fn is_same(left: &str, right: &str) -> bool {
    fn bare(path: &str) -> &str {
        let path = path.strip_prefix("file://").unwrap_or(path);
        path.trim_end_matches("_metadata").trim_end_matches('/')
    }
    bare(left) == bare(right)
}
