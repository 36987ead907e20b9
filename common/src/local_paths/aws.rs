//! The files of the default AWS credential chain.

use std::ffi::OsString;
use std::path::PathBuf;

const VARIABLES: [&str; 4] = [
    "AWS_CONFIG_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
];
/// EKS mounts the tokens for web identity and Pod Identity here.
const MOUNTS: [&str; 2] = [
    "/var/run/secrets/eks.amazonaws.com",
    "/var/run/secrets/pods.eks.amazonaws.com",
];

pub(super) fn credential_paths(variable: impl Fn(&str) -> Option<OsString>) -> Vec<PathBuf> {
    let path = |name| {
        variable(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let home = path("HOME");
    let expanded = |path: PathBuf| match (&home, path.strip_prefix("~")) {
        (Some(home), Ok(rest)) => home.join(rest),
        _ => path,
    };
    // The two files can be links that leave the directory.
    let fixed = MOUNTS
        .into_iter()
        .chain(["~/.aws", "~/.aws/config", "~/.aws/credentials"]);
    let named = VARIABLES.into_iter().filter_map(path);
    named
        .chain(fixed.map(PathBuf::from))
        .map(expanded)
        .collect()
}
