//! Brokers that encrypt and ask who one is: each way in is good for writing exactly once and for reading back, and a wrong one is named.

use std::path::Path;
use std::time::Duration;

use weir_tests::kafka::{create_topic, read_committed};
use weir_tests::said::{sql, weir_says};
use weir_tests::services::SecuredKafka;
use weir_tests::tls::write_certificates;

const ROWS: usize = 3000;

const MODULES: &str = "org.apache.kafka.common.security";

/// Options of a client that the authority's certificate is known to.
fn trusting(tls: &Path) -> String {
    let ca = tls.join("ca.pem");
    format!(
        ", 'properties.ssl.truststore.type' = 'PEM', 'properties.ssl.truststore.location' = '{}'",
        ca.display()
    )
}

fn by_sasl(tls: &Path, mechanism: &str, module: &str, options: &str) -> String {
    format!(
        "{}, 'properties.security.protocol' = 'SASL_SSL', 'properties.sasl.mechanism' = '{mechanism}',
           'properties.sasl.jaas.config' = '{MODULES}.{module} required {options};'",
        trusting(tls)
    )
}

fn by_certificate(tls: &Path) -> String {
    let own = tls.join("own.pem");
    format!(
        "{}, 'properties.security.protocol' = 'SSL', 'properties.ssl.keystore.location' = '{}'",
        trusting(tls),
        own.display()
    )
}

/// A table with 'kafka' in front of these options.
pub(super) fn table(brokers: &str, topic: &str, more: &str) -> String {
    format!(
        "CREATE TABLE t (id BIGINT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{brokers}',
           'format' = 'json', 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset',
           'properties.isolation.level' = 'read_committed'{more});"
    )
}

pub(super) fn writes_and_reads(plain: &str, brokers: &str, topic: &str, security: &str) {
    create_topic(plain, topic, 2).unwrap();
    let exactly_once = format!(
        "{security}, 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}'"
    );
    sql(&format!(
        "SET 'execution.checkpointing.interval' = '200 ms';
         CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1',
           'fields.id.end' = '{ROWS}', 'rows-per-second' = '3000');
         {} INSERT INTO t SELECT id FROM numbers;",
        table(brokers, topic, &exactly_once)
    ))
    .fine();
    let written = read_committed(plain, topic, 2, Duration::from_secs(30)).unwrap();
    assert_eq!(written.len(), ROWS, "{topic}");
    let script = format!(
        "{} SELECT COUNT(*) AS n, SUM(id) AS total FROM t;",
        table(brokers, topic, security)
    );
    let said = weir_says(&["sql", "--quiet", "--format", "json", "-e", &script]);
    let total = ROWS * (ROWS + 1) / 2;
    let expected = format!("{{\"n\":{ROWS},\"total\":{total}}}");
    assert!(
        said.fine().lines().last().unwrap().contains(&expected),
        "{topic}: {said:?}"
    );
}

#[test]
#[ignore = "long: make test-full"]
fn every_way_in_is_good_for_exactly_once_and_wrong_ones_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let tls = folder.path();
    write_certificates(tls).unwrap();
    let own = ["cert.pem", "key.pem"].map(|file| std::fs::read_to_string(tls.join(file)).unwrap());
    std::fs::write(tls.join("own.pem"), own.concat()).unwrap();
    let kafka = SecuredKafka::start("security", tls).unwrap();
    let plain = kafka.service.address();

    let alice = r#"username="alice" password="alice-secret""#;
    let scram = "scram.ScramLoginModule";
    writes_and_reads(&plain, &kafka.ssl, "mtls", &by_certificate(tls));
    for (topic, mechanism, module, options) in [
        ("plain", "PLAIN", "plain.PlainLoginModule", alice),
        ("scram256", "SCRAM-SHA-256", scram, alice),
        ("scram512", "SCRAM-SHA-512", scram, alice),
        (
            "bearer",
            "OAUTHBEARER",
            "oauthbearer.OAuthBearerLoginModule",
            r#"unsecuredLoginStringClaim_sub="alice""#,
        ),
    ] {
        let security = by_sasl(tls, mechanism, module, options);
        writes_and_reads(&plain, &kafka.sasl, topic, &security);
    }

    let read = |brokers: &str, security: &str| {
        sql(&format!(
            "{} SELECT id FROM t;",
            table(brokers, "mtls", security)
        ))
    };
    let wrong = by_sasl(
        tls,
        "SCRAM-SHA-512",
        scram,
        r#"username="alice" password="guess-guess""#,
    );
    let said = read(&kafka.sasl, &wrong);
    said.refuses(&[
        "SASL authentication failed",
        "SCRAM-SHA-512",
        "properties.sasl",
    ]);
    assert!(!said.err.contains("guess-guess"), "{said:?}");
    let untrusted = ", 'properties.security.protocol' = 'SSL'";
    read(&kafka.ssl, untrusted).refuses(&["certificate", &kafka.ssl]);
    let protocol = "'properties.security.protocol'";
    let impatient = ", 'properties.request.timeout.ms' = '2000'";
    read(&kafka.ssl, impatient).refuses(&[protocol, "may require TLS"]);
    read(&plain, &format!("{untrusted}{impatient}")).refuses(&[protocol, "may not use TLS"]);
    let without_login = format!("{}{untrusted}{impatient}", trusting(tls));
    read(&kafka.sasl, &without_login).refuses(&[protocol, "may require SASL"]);
}
