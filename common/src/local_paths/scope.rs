//! What profiles and application prefixes take away from the paths that a process allows.

use super::{PathError, s3};
use crate::config::{ProfileGrant, Profiles};
use crate::storage_layout::PROFILES;

#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    /// `None` outside of all profiles.
    pub profiles: Option<Vec<String>>,
    /// The data locations of those profiles.
    pub locations: Vec<String>,
    /// Prefixes of the applications whose snapshots are readable. Empty: all.
    pub applications: Vec<String>,
}

impl Scope {
    pub fn of(profiles: &Profiles, grant: &ProfileGrant) -> Self {
        let granted = profiles.0.iter().filter(|(name, _)| grant.includes(name));
        let names = granted.clone().map(|(name, _)| name.clone());
        let locations = granted.flat_map(|(_, profile)| profile.data_locations.clone());
        Self {
            profiles: (!profiles.is_empty()).then(|| names.collect()),
            locations: locations.collect(),
            applications: Vec::new(),
        }
    }

    /// `segments` is the snapshot's path in Weir's storage.
    pub fn has_snapshot(&self, segments: &[&str]) -> bool {
        let (profile, inside) = match segments {
            [PROFILES, profile, inside @ ..] => (*profile, inside),
            _ => ("", segments),
        };
        let application = inside.first().and_then(|name| name.rsplit_once('-'));
        let is_readable = |prefix: &String| {
            application.is_some_and(|(name, _)| name.starts_with(prefix.as_str()))
        };
        (self.profiles.as_ref()).is_none_or(|names| names.iter().any(|name| name == profile))
            && (self.applications.is_empty() || self.applications.iter().any(is_readable))
    }

    /// Any other URL is left to the code that opens it.
    pub fn check_s3(&self, url: &str) -> Result<(), PathError> {
        if !s3::is_s3(url) || s3::is_within(&self.locations, url) {
            return Ok(());
        }
        self.refusal(url).map_or(Ok(()), Err)
    }

    /// For a path that is in no data location. `None` outside of all profiles.
    pub fn refusal(&self, path: &str) -> Option<PathError> {
        Some(PathError::OutsideProfile {
            path: path.to_owned(),
            profile: self.profiles.as_ref()?.join("' and '"),
            allowed: if self.locations.is_empty() {
                "it has none".to_owned()
            } else {
                self.locations.join(", ")
            },
        })
    }
}
