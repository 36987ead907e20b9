//! The pools of a profile are named `POOL@PROFILE`, so that no two profiles share one.

use std::borrow::Cow;

/// Begins the name of a temporary pool for suspects. No application name contains a slash.
pub(crate) const QUARANTINE: &str = "quarantine/";

/// Either part can be empty: the shared pool, and no profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolName<'a> {
    pub pool: &'a str,
    pub profile: &'a str,
}

impl<'a> PoolName<'a> {
    pub fn parse(name: &'a str) -> Self {
        let (pool, profile) = name.rsplit_once('@').unwrap_or((name, ""));
        Self { pool, profile }
    }

    pub fn of(pool: &'a crate::Pool) -> Self {
        Self::parse(pool.as_deref().unwrap_or_default())
    }

    pub(crate) fn is_quarantine(self) -> bool {
        self.pool.starts_with(QUARANTINE)
    }

    pub fn joined(self) -> Cow<'a, str> {
        if self.profile.is_empty() {
            return self.pool.into();
        }
        format!("{}@{}", self.pool, self.profile).into()
    }
}
