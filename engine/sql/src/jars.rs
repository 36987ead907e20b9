//! What the name of a jar tells about its content. A jar whose content is built in is never loaded.

use weir_common::settings::{CLASSPATHS, JARS};

/// The settings that list jars.
pub(crate) const JAR_SETTINGS: [&str; 2] = [JARS.key, CLASSPATHS.key];

/// The names of their files, without a version.
const BUILT_IN: &[&str] = &[
    "flink-avro",
    "flink-avro-confluent-registry",
    "flink-connector-aws-kinesis-firehose",
    "flink-connector-aws-kinesis-streams",
    "flink-connector-dynamodb",
    "flink-connector-files",
    "flink-connector-jdbc",
    "flink-connector-jdbc-core",
    "flink-connector-jdbc-mysql",
    "flink-connector-jdbc-postgres",
    "flink-connector-kafka",
    "flink-connector-kinesis",
    "flink-csv",
    "flink-faker",
    "flink-json",
    "flink-parquet",
    "flink-s3-fs-hadoop",
    "flink-s3-fs-presto",
    "flink-sql-avro",
    "flink-sql-avro-confluent-registry",
    "flink-sql-connector-aws-kinesis-firehose",
    "flink-sql-connector-aws-kinesis-streams",
    "flink-sql-connector-dynamodb",
    "flink-sql-connector-kafka",
    "flink-sql-connector-kinesis",
    "flink-sql-parquet",
    "kafka-clients",
    "mysql-connector-j",
    "mysql-connector-java",
    "postgresql",
];

/// Whether a path or URL names one of them: `/opt/flink/lib/flink-sql-connector-kafka-4.0.1-2.0.jar`.
pub(crate) fn is_built_in(path: &str) -> bool {
    BUILT_IN.iter().any(|known| is_artifact(path, known))
}

/// Whether it is the published jar of a connector that can also be installed.
pub(crate) fn is_connector(path: &str, connector: &str) -> bool {
    match connector {
        "iceberg" => is_artifact(path, "iceberg-flink-runtime"),
        "paimon" => is_artifact(path, "paimon-flink"),
        _ => is_artifact(path, &format!("flink-sql-connector-{connector}")),
    }
}

fn is_artifact(path: &str, artifact: &str) -> bool {
    let file = path.trim().rsplit('/').next().unwrap_or_default();
    let rest = file
        .strip_suffix(".jar")
        .and_then(|name| name.strip_prefix(artifact));
    rest.is_some_and(|rest| rest.is_empty() || is_version(rest))
}

/// The entries of one of [`JAR_SETTINGS`].
pub(crate) fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(';').map(str::trim).filter(|it| !it.is_empty())
}

/// `-4.0.1-2.0`, or with Scala's in front: `_2.12-1.14.0`.
fn is_version(text: &str) -> bool {
    let mut chars = text.chars();
    matches!(chars.next(), Some('-' | '_')) && chars.next().is_some_and(|ch| ch.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_known_in_any_version_and_place() {
        for path in [
            "/opt/flink/lib/flink-sql-connector-kafka-4.0.1-2.0.jar",
            "file:///opt/flink/lib/flink-connector-kafka_2.12-1.14.0.jar",
            "s3://jars/postgresql-42.7.3.jar",
            "flink-json.jar",
        ] {
            assert!(is_built_in(path), "{path}");
        }
        for path in [
            "my-functions-1.0.jar",
            "flink-sql-connector-hive-3.1.3.jar",
            "flink-connector-jdbc-oracle-4.0.0-2.0.jar",
            "flink-json",
            "",
        ] {
            assert!(!is_built_in(path), "{path}");
        }
    }
}
