//! What a source reads or a sink writes, in a form that ignores different spellings of the same options.
//!
//! Addresses of brokers and database hosts are left out, because they change while the data stays
//! the same. The result is stored in snapshots, so it must never contain credentials.

use std::collections::BTreeMap;

/// One entry for each directory, topic, stream or table. Empty for sources that generate rows.
pub fn origins(connector: &str, options: &BTreeMap<String, String>) -> Vec<String> {
    let option = |key: &str| options.get(key).map(|value| value.trim());
    let list = |key: &str| {
        let items = option(key).unwrap_or_default().split(';');
        items.map(str::trim).filter(|item| !item.is_empty())
    };
    match connector {
        "filesystem" | "savepoint" | "paimon" => option("path").map(path).into_iter().collect(),
        "kafka" | "upsert-kafka" => list("topic")
            .map(|topic| format!("topic '{topic}'"))
            .chain(option("topic-pattern").map(|pattern| format!("topic pattern '{pattern}'")))
            .collect(),
        "kinesis" | "kinesis-legacy" => list("stream.arn")
            .chain(list("stream"))
            .map(|name| stream(name, option("aws.region")))
            .collect(),
        "jdbc" => {
            let database = option("url").and_then(database).unwrap_or_default();
            let table = |name| format!("table '{name}' of database '{database}'");
            option("table-name").map(table).into_iter().collect()
        }
        "iceberg" => {
            let levels = ["base-namespace", "catalog-database", "catalog-table"].map(option);
            let levels: Vec<&str> = levels.into_iter().flatten().collect();
            vec![format!("Iceberg table '{}'", levels.join("."))]
        }
        "postgres-cdc" | "mysql-cdc" => {
            let levels = ["database-name", "schema-name", "table-name"].map(option);
            let levels: Vec<&str> = levels.into_iter().flatten().collect();
            vec![format!("table '{}'", levels.join("."))]
        }
        "dynamodb" => Vec::from_iter(option("table-name").map(|name| format!("table '{name}'"))),
        _ => Vec::new(),
    }
}

fn path(written: &str) -> String {
    let (prefix, rest) = match written.split_once("://") {
        Some(("s3" | "s3a" | "s3p", rest)) => ("s3://", rest),
        _ => {
            let rest = written.strip_prefix("file:").unwrap_or(written);
            let rest = rest.strip_prefix("//").unwrap_or(rest);
            (if rest.starts_with('/') { "/" } else { "" }, rest)
        }
    };
    let parts = rest.split('/').filter(|part| !matches!(*part, "" | "."));
    format!("path '{prefix}{}'", parts.collect::<Vec<_>>().join("/"))
}

fn stream(written: &str, region: Option<&str>) -> String {
    let parts: Vec<&str> = written.splitn(6, ':').collect();
    let (name, region) = match parts[..] {
        ["arn", _, _, region, _, resource] => {
            (resource.trim_start_matches("stream/"), Some(region))
        }
        _ => (written, region),
    };
    match region {
        Some(region) => format!("stream '{name}' in {region}"),
        None => format!("stream '{name}'"),
    }
}

/// `shop` of `jdbc:postgresql://user:password@host:5432/shop?password=secret`.
fn database(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let location = rest.split('?').next()?;
    let (_, name) = location.rsplit('@').next()?.split_once('/')?;
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(connector: &str, options: &[(&str, &str)]) -> Vec<String> {
        let pair = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        origins(connector, &options.iter().map(pair).collect())
    }

    #[test]
    fn spellings_of_one_path_are_equal() {
        for written in ["/data/in", "file:///data/in/", "file:/data//./in"] {
            assert_eq!(of("filesystem", &[("path", written)]), ["path '/data/in'"]);
        }
        assert_eq!(of("filesystem", &[("path", "./in/")]), ["path 'in'"]);
        assert_eq!(
            of("filesystem", &[("path", "s3a://bucket/in/")]),
            ["path 's3://bucket/in'"]
        );
    }

    #[test]
    fn topics_and_streams_are_listed_one_by_one() {
        assert_eq!(
            of("kafka", &[("topic", "a; b")]),
            ["topic 'a'", "topic 'b'"]
        );
        let arn = "arn:aws:kinesis:eu-west-1:012345678901:stream/orders";
        let named = [("stream", "orders"), ("aws.region", "eu-west-1")];
        assert_eq!(of("kinesis", &named), ["stream 'orders' in eu-west-1"]);
        assert_eq!(of("kinesis", &[("stream.arn", arn)]), of("kinesis", &named));
    }

    #[test]
    fn a_jdbc_table_has_neither_host_nor_credentials() {
        let url = "jdbc:postgresql://ann:secret@db:5432/shop?password=a/secret";
        assert_eq!(
            of("jdbc", &[("url", url), ("table-name", "orders")]),
            ["table 'orders' of database 'shop'"]
        );
    }
}
