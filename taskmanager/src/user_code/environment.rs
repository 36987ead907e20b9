//! Keeps Weir's settings and secrets out of the environment of user code.

use std::ffi::OsStr;
use std::process::Command;

use weir_common::config::Config;

/// Variables with these prefixes configure Weir and can hold its tokens.
const OWN_PREFIXES: [&str; 2] = ["WEIR_", "PROVISIONED_WEIR_"];

/// The part of this process's environment that user code inherits.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    secret_prefixes: Vec<String>,
}

impl Environment {
    pub fn new(config: &Config) -> Self {
        Self {
            secret_prefixes: config
                .all_secrets()
                .filter_map(|secrets| secrets.env_prefix.clone())
                .collect(),
        }
    }

    /// A command without arguments.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os().filter(|(name, _)| self.is_private(name)) {
            command.env_remove(name);
        }
        command
    }

    fn is_private(&self, variable: &OsStr) -> bool {
        // Configuration variables are not case-sensitive.
        let variable = variable.to_string_lossy().to_uppercase();
        let mut prefixes = OWN_PREFIXES
            .into_iter()
            .chain(self.secret_prefixes.iter().map(String::as_str));
        prefixes.any(|prefix| variable.starts_with(&prefix.to_uppercase()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_secrets_are_private() {
        let environment = Environment {
            secret_prefixes: vec!["APP_SECRET_".to_owned()],
        };
        let is_private = |name: &str| environment.is_private(OsStr::new(name));
        for name in [
            "WEIR_TOKEN",
            "weir_auth__x",
            "PROVISIONED_WEIR_CONFIG",
            "APP_SECRET_DB",
        ] {
            assert!(is_private(name), "{name}");
        }
        assert!(!is_private("AWS_REGION"));
    }
}
