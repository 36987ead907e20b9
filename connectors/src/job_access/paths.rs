//! Finds the local paths in a table's options. An option that names a file must be listed here.

use std::path::Path;

use weir_common::config::S3Config;
use weir_common::local_paths::{LocalPaths, PathError};
use weir_common::secrets::has_reference;
use weir_dataflow::{Error, Result};
use weir_snapshot::Store;

use super::{Options, references};
use crate::{jdbc, kafka};

/// The ends of the keys whose value is the name of a file.
const FILES: &[&str] = &[
    "profile.path",
    "security.cert.client",
    "security.cert.server",
    "security.key.client",
    "ssl.keystore.location",
    "ssl.truststore.location",
    "webIdentityToken.file",
];

/// Checks the local paths of a table that has not been opened. Those that depend on a secret are
/// left to the process that resolves it. Blocks.
///
/// # Errors
/// [`Error::Config`], naming the option.
pub fn check_table_paths(connector: &str, options: &Options, paths: &LocalPaths) -> Result<()> {
    let mut known = references::with_placeholders(options)?;
    known.retain(|key, _| !options.get(key).is_some_and(|it| has_reference(it)));
    check(connector, &known, paths)
}

pub(super) fn check(connector: &str, options: &Options, paths: &LocalPaths) -> Result<()> {
    for (key, value) in options {
        check_option(connector, key, value.trim(), paths)
            .map_err(|error| Error::Config(format!("option '{key}': {error}")))?;
    }
    Ok(())
}

fn check_option(
    connector: &str,
    key: &str,
    value: &str,
    paths: &LocalPaths,
) -> std::result::Result<(), PathError> {
    let files = match key {
        "path" | "sink.dead-letter-path" => {
            // The connector reports a malformed URL.
            let store = Store::open(value, &S3Config::default()).ok();
            return match store.as_ref().and_then(Store::local_folder) {
                Some(path) if connector == "savepoint" => paths.check_snapshot(path),
                Some(path) => paths.check(path),
                None => Ok(()),
            };
        }
        "url" if connector == "jdbc" => jdbc::ca_files(value),
        "properties.sasl.jaas.config" => kafka::key_tab(value).into_iter().collect(),
        _ if FILES.iter().any(|end| key.ends_with(end)) => vec![value.to_owned()],
        _ => Vec::new(),
    };
    let mut files = files.iter().filter(|file| !file.is_empty());
    files.try_for_each(|file| paths.check(Path::new(file)))
}

#[cfg(test)]
mod tests {
    use weir_common::config::Config;

    use super::*;
    use crate::test_util::options;

    #[test]
    fn every_kind_of_path_is_checked() {
        let mut config = Config::default();
        config.local_paths.allowed = Some(vec!["/srv/in".into()]);
        let paths = LocalPaths::new(&config);
        for (connector, key, value) in [
            ("filesystem", "path", "file://#"),
            ("savepoint", "path", " file:#"),
            ("kinesis", "sink.dead-letter-path", "#"),
            ("kinesis", "aws.credentials.profile.path", "#"),
            ("lambda", "aws.credentials.webIdentityToken.file", "#"),
            ("kafka", "properties.ssl.keystore.location", "#"),
            ("kafka", "value.avro-confluent.ssl.truststore.location", "#"),
            (
                "kafka",
                "properties.sasl.jaas.config",
                "M required keyTab=\"#\";",
            ),
            ("rest-lookup", "gid.connector.http.security.key.client", "#"),
            (
                "jdbc",
                "url",
                "jdbc:postgresql://db/x?ssl=true&sslrootcert=#",
            ),
        ] {
            let check = |path| {
                let options = options(&[(key, &value.replace('#', path))]);
                check_table_paths(connector, &options, &paths).map_err(|error| error.to_string())
            };
            assert_eq!(check("/srv/in/a"), Ok(()));
            let error = check("/srv/in/../a").unwrap_err();
            assert!(
                error.contains(key) && error.contains("local_paths.allowed"),
                "{error}"
            );
        }
        check_table_paths("filesystem", &options(&[("path", "s3://b/a")]), &paths).unwrap();
    }
}
