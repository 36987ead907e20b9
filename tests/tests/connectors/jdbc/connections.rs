//! The parameters of a URL that choose the host and the encryption, and the pool of a lookup join.

use std::path::Path;

use weir_tests::ports::free_port;
use weir_tests::said::{Said, sql};
use weir_tests::services::Service;
use weir_tests::tls::{write_certificates, write_self_signed};

use super::super::pipeline::Pipeline;
use super::{mariadb_of, postgres, postgres_of};

fn read(url: &str) -> Said {
    sql(&format!(
        "SET 'restart-strategy.type' = 'none';
         CREATE TABLE t (s STRING)
         WITH ('connector' = 'jdbc', 'url' = 'jdbc:{url}', 'table-name' = 't', 'username' = 'weir', 'password' = 'weirtest');
         SELECT * FROM t;"
    ))
}

#[track_caller]
fn assert_connects(url: &str) {
    assert!(read(url).fine().contains("hello"), "{url}");
}

const TABLE: &str = "CREATE TABLE t AS SELECT 'hello' AS s";

#[test]
fn postgresql_that_requires_tls_is_reached() {
    let folder = tempfile::tempdir().unwrap();
    let (own, other) = (folder.path().join("own"), folder.path().join("other"));
    write_certificates(&own).unwrap();
    write_certificates(&other).unwrap();
    let database = postgres_of(Service::postgres_with_tls("jdbc", &own).unwrap());
    database.run(TABLE);
    let url = format!("postgresql://{}/postgres", database.service.address());
    let trusted = format!("sslmode=verify-full&sslrootcert={}/ca.pem", own.display());
    for query in ["", "sslmode=allow", "sslmode=require", &trusted] {
        assert_connects(&format!("{url}?{query}"));
    }
    read(&format!("{url}?sslmode=disable")).refuses(&["no encryption"]);
    let untrusted = format!("sslmode=require&sslrootcert={}/ca.pem", other.display());
    for query in ["sslmode=verify-ca", &untrusted] {
        read(&format!("{url}?{query}")).refuses(&["certificate"]);
    }
    read(&format!("{url}?ssl=true")).refuses(&["'sslrootcert'", "sslmode=prefer"]);
}

#[test]
#[ignore = "long: make test-full"]
fn mysql_that_requires_tls_is_reached() {
    let folder = tempfile::tempdir().unwrap();
    write_certificates(folder.path()).unwrap();
    let database = mariadb_of(Service::mariadb_with_tls("jdbc", folder.path()).unwrap());
    database.run(TABLE);
    let url = format!("mysql://{}/shop", database.service.address());
    let trusted = format!("serverSslCert={}/ca.pem", folder.path().display());
    for query in ["", "sslMode=REQUIRED", &trusted] {
        assert_connects(&format!("{url}?{query}"));
    }
    read(&format!("{url}?sslMode=DISABLED")).refuses(&["cannot connect"]);
    read(&format!("{url}?sslMode=VERIFY_CA")).refuses(&["'sslrootcert'", "sslMode=PREFERRED"]);
}

#[test]
#[ignore = "long: make test-full"]
fn only_preferred_tls_falls_back_to_plain_text() {
    let database = super::mariadb();
    database.run(TABLE);
    let url = format!("mysql://{}/shop", database.service.address());
    assert_connects(&url);
    read(&format!("{url}?sslMode=REQUIRED")).refuses(&["'sslrootcert'", "sslMode=DISABLED"]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_host_with_the_wanted_role_is_chosen() {
    let database = postgres();
    database.run(TABLE);
    let address = database.service.address();
    let url = format!("postgresql://127.0.0.1:{},{address}/postgres", free_port());
    assert_connects(&format!("{url}?targetServerType=primary"));
    assert_connects(&format!("{url}?targetServerType=preferSecondary"));
    read(&format!("{url}?targetServerType=secondary")).refuses(&[&address, "not read only"]);
    read(&format!("{url}?sslmode=require")).refuses(&["does not support TLS", "sslmode=disable"]);
    database.run("ALTER ROLE weir SET default_transaction_read_only = on");
    read(&format!("{url}?targetServerType=primary")).refuses(&["does not allow writes"]);
}

#[test]
#[ignore = "long: make test-full"]
fn the_self_signed_certificate_of_postgresql_is_verified() {
    let folder = tempfile::tempdir().unwrap();
    let (own, other) = (folder.path().join("own"), folder.path().join("other"));
    write_self_signed(&own).unwrap();
    write_self_signed(&other).unwrap();
    let database = postgres_of(Service::postgres_with_tls("jdbc", &own).unwrap());
    database.run(TABLE);
    let url = |host: &str, mode: &str, trusted: &Path| {
        let port = database.service.port;
        format!(
            "postgresql://{host}:{port}/postgres?sslmode={mode}&sslrootcert={}/cert.pem",
            trusted.display()
        )
    };
    for mode in ["require", "verify-ca", "verify-full"] {
        assert_connects(&url("localhost", mode, &own));
        read(&url("localhost", mode, &other)).refuses(&["certificate"]);
    }
    assert_connects(&url("127.0.0.1", "verify-ca", &own));
    read(&url("127.0.0.1", "verify-full", &own)).refuses(&["certificate"]);
}

#[test]
#[ignore = "long: make test-full"]
fn jobs_behind_a_transaction_pool_write_to_their_own_tables() {
    let database = postgres();
    database.run("CREATE SCHEMA other; CREATE TABLE a (n bigint); CREATE TABLE b (n bigint); CREATE TABLE other.a (n bigint)");
    let pool = Service::pgbouncer("jdbc", &database.service).unwrap();
    let jobs = [
        ("a", "prepareThreshold=0", 1000),
        ("b", "", 2000),
        ("a", "currentSchema=other", 3000),
    ];
    std::thread::scope(|scope| {
        for (table, query, first) in jobs {
            let script = format!(
                "SET 'restart-strategy.type' = 'none';
                 CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100',
                   'fields.n.kind' = 'sequence', 'fields.n.start' = '{first}', 'fields.n.end' = '{}');
                 CREATE TABLE t (n BIGINT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://{}/postgres?{query}',
                   'table-name' = '{table}', 'username' = 'weir', 'password' = 'weirtest', 'sink.buffer-flush.interval' = '50 ms');
                 INSERT INTO t SELECT n FROM numbers;",
                first + 299,
                pool.address(),
            );
            scope.spawn(move || {
                sql(&script).fine();
            });
        }
    });
    for (table, rows) in [
        ("a", "300|1000|1299"),
        ("b", "300|2000|2299"),
        ("other.a", "300|3000|3299"),
    ] {
        let found = database.run(&format!("SELECT count(*), min(n), max(n) FROM {table}"));
        assert_eq!(found.trim(), rows, "{table}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn lookups_reuse_four_connections_and_replace_closed_ones() {
    let database = postgres();
    database.run(
        "CREATE TABLE numbers AS SELECT generate_series(0, 20000)::bigint AS n; CREATE INDEX ON numbers (n);
         CREATE VIEW served AS SELECT n, pg_backend_pid() AS backend FROM numbers;
         CREATE TABLE backends (backend int PRIMARY KEY)",
    );
    let pipeline = Pipeline::start();
    let input = tempfile::tempdir().unwrap();
    let deliver = |name: &str, numbers: std::ops::Range<u64>| {
        let lines = Vec::from_iter(numbers.map(|n| n.to_string()));
        let hidden = input.path().join(".hidden");
        std::fs::write(&hidden, lines.join("\n") + "\n").unwrap();
        std::fs::rename(hidden, input.path().join(name)).unwrap();
    };
    deliver("first", 0..20_000);
    let script = format!(
        "{} {} CREATE TABLE input (n BIGINT, t AS PROCTIME())
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv', 'source.monitor-interval' = '100 ms');
         CREATE TABLE served (n BIGINT, backend INT) {};
         CREATE TABLE backends (backend INT PRIMARY KEY NOT ENFORCED) {};
         CREATE VIEW joined AS SELECT i.n, s.backend FROM input AS i JOIN served FOR SYSTEM_TIME AS OF i.t AS s ON s.n = i.n;
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO output SELECT n FROM joined WHERE backend > 0; INSERT INTO backends SELECT backend FROM joined;
         END;",
        pipeline.checkpoints("200 ms"),
        pipeline.output("n BIGINT"),
        input.path().display(),
        database.with("served", ", 'lookup.max-retries' = '0'"),
        database.with("backends", "")
    );
    let job = pipeline.cluster.submit(&script, &[]).unwrap();
    pipeline.expect(&job, 0..20_000);
    let backends = database.rows("SELECT * FROM backends");
    assert!((1..=4).contains(&backends.len()), "{backends:?}");
    database.run(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = 'weir'",
    );
    deliver("second", 20_000..20_001);
    pipeline.expect(&job, 0..20_001);
    pipeline.expect_no_restart(&job);
}
