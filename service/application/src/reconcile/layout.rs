//! The directories of an application in the object store.
//!
//! ```text
//! STORAGE/NAME-ID/
//!     backup/SEQUENCE                  the record and its owner
//!     versions/NUMBER/SHA256           the code and the planned job graph
//!     checkpoints/JOB_ID/chk-N/
//!     snapshots/OPERATION-NAME/        a savepoint
//! STORAGE/_profiles/PROFILE/NAME-ID/   with a profile, all that its task managers need
//!     checkpoints/, snapshots/         instead of those above
//!     code/SHA256                      copies of a version's files
//!     moved/                           copies of state from another profile
//! ```
//!
//! No directory is used twice, so a late deletion by a deposed leader cannot hit a live file.

use weir_common::storage_layout;
use weir_proto::v1;

use crate::spec::NAME_MAX;

/// The part of an application's directory that is unique in the cluster.
pub(super) fn id(directory: &str) -> &str {
    directory.rsplit('-').next().unwrap_or(directory)
}

/// Whether the name has the form `NAME-ID`.
pub fn is_application_directory(directory: &str) -> bool {
    id(directory).len() == 12 && id(directory).bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The storage that has an application's directory.
pub fn root(directory: &str) -> &str {
    directory.rsplit_once('/').map_or("", |(root, _)| root)
}

/// Where the application with this directory has its checkpoints and snapshots while it runs in a profile, or in none.
pub fn home(directory: &str, profile: &str) -> String {
    match directory.rsplit_once('/') {
        Some((root, name)) => format!("{}/{name}", storage_layout::of_profile(root, profile)),
        None => directory.to_owned(),
    }
}

/// Every directory in which an application can have files. Its own comes last, because its backup allows deleting the others.
pub fn homes(state: &v1::ApplicationState) -> Vec<String> {
    let profiles = state.former_profiles.iter().chain([&state.profile]);
    let homes = profiles
        .filter(|profile| !profile.is_empty())
        .map(|profile| home(&state.directory, profile));
    homes.chain([state.directory.clone()]).collect()
}

/// The directory of the application whose job has this checkpoint directory and profile.
pub fn owner_of(checkpoints: &str, profile: &str) -> String {
    let (storage, name) = root(checkpoints).rsplit_once('/').unwrap_or_default();
    let root = storage.strip_suffix(&storage_layout::of_profile("", profile));
    format!("{}/{name}", root.unwrap_or(storage))
}

pub fn code(home: &str) -> String {
    format!("{home}/code")
}

pub(super) fn moved(home: &str) -> String {
    format!("{home}/moved")
}

pub fn backup(directory: &str) -> String {
    format!("{directory}/backup")
}

pub fn versions(directory: &str) -> String {
    format!("{directory}/versions")
}

pub fn version(directory: &str, number: u64) -> String {
    format!("{}/{number}", versions(directory))
}

/// Names a plan in the list of garbage. Nothing is stored there, so an earlier release deletes nothing for it.
pub(super) fn replaced_plan(directory: &str, origin: u64, sha256: &str) -> String {
    format!("{}/replaced/{sha256}", version(directory, origin))
}

/// The `origin` and `sha256` of a [`replaced_plan`].
pub(super) fn parse_replaced_plan(path: &str) -> Option<(u64, &str)> {
    match segments(path)[..] {
        [.., "versions", origin, "replaced", sha256] => Some((origin.parse().ok()?, sha256)),
        _ => None,
    }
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

/// Where the snapshot at `path` goes after so many changes of the profile.
pub(super) fn moved_snapshot(home: &str, path: &str, changes: u32) -> String {
    let (_, name) = snapshot_identity(path);
    format!("{}/p{changes}-{name}", snapshots(home))
}

/// The parts of a snapshot's path that a move keeps: `NAME-ID` and `OPERATION-NAME`.
pub fn snapshot_identity(path: &str) -> (&str, &str) {
    let mut segments = path.rsplit('/');
    let name = segments.next().unwrap_or_default();
    let moved = name.strip_prefix('p').and_then(|rest| rest.split_once('-'));
    (
        segments.nth(1).unwrap_or_default(),
        moved.map_or(name, |(_, original)| original),
    )
}

/// Whether two paths or URLs name the same savepoint.
pub fn is_same(left: &str, right: &str) -> bool {
    segments(left) == segments(right)
}

/// Whether deleting the directory would delete the location.
pub fn contains(directory: &str, location: &str) -> bool {
    segments(location).starts_with(&segments(directory))
}

/// Equal for all spellings of a location.
pub fn segments(location: &str) -> Vec<&str> {
    let (scheme, path) = location.split_once("://").unwrap_or(("file", location));
    let is_s3 = scheme.starts_with("s3");
    let mut segments = vec![if is_s3 { "s3" } else { scheme }];
    for segment in path.split('/') {
        match segment {
            "" | "." | "_metadata" => {}
            ".." => segments.truncate((segments.len() - 1).max(1)),
            _ => segments.push(segment),
        }
    }
    segments
}
