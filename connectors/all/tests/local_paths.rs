use weir_common::config::Config;
use weir_common::local_paths::LocalPaths;
use weir_connectors::CONNECTORS;
use weir_connectors_api::testing::options;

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
            CONNECTORS
                .check_table_paths(connector, &options, &paths)
                .map_err(|error| error.to_string())
        };
        assert_eq!(check("/srv/in/a"), Ok(()));
        let error = check("/srv/in/../a").unwrap_err();
        assert!(
            error.contains(key) && error.contains("local_paths.allowed"),
            "{error}"
        );
    }
    CONNECTORS
        .check_table_paths("filesystem", &options(&[("path", "s3://b/a")]), &paths)
        .unwrap();
}
