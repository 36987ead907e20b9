//! Secret references, with a PostgreSQL server that checks the password.

mod local_paths;

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use weir_tests::eventually::eventually;
use weir_tests::kafka::create_topic;
use weir_tests::ports::free_port;
use weir_tests::said::{Said, said};
use weir_tests::service::{Service, ServiceOptions, TIMEOUT};
use weir_tests::services;
use weir_tests::tier;
use weir_tests::tls::write_certificates;

/// Part of every planted secret. No escaping changes it.
const PLANTED: &str = "Pl4nted";
const FIRST: &str = "Pl4nted &\"one\\%41#";
const SECOND: &str = "Pl4nted+two";

fn psql(server: &services::Service, statement: &str) -> String {
    let mut client = Command::new("psql");
    client.env("PGPASSWORD", "weirtest");
    client.args(["-h", "127.0.0.1", "-U", "weir", "-d", "postgres", "-qAt"]);
    client.args(["-p", &server.port.to_string(), "-c", statement]);
    said(&mut client).fine().trim().to_owned()
}

/// Replaces a key of a secret volume as the kubelet does.
fn mount(volume: &Path, name: &str, value: &str) {
    let version = format!("..{}", rand::random::<u64>());
    std::fs::create_dir(volume.join(&version)).unwrap();
    std::fs::write(volume.join(&version).join(name), format!("{value}\n")).unwrap();
    symlink(version, volume.join("..data_tmp")).unwrap();
    std::fs::rename(volume.join("..data_tmp"), volume.join("..data")).unwrap();
    if !volume.join(name).exists() {
        symlink(format!("..data/{name}"), volume.join(name)).unwrap();
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let expand = |path: PathBuf| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    };
    entries.map(|entry| entry.path()).flat_map(expand).collect()
}

fn files_with(directory: &Path, text: &str) -> Vec<PathBuf> {
    let contains = |path: &PathBuf| {
        let bytes = std::fs::read(path).unwrap_or_default();
        String::from_utf8_lossy(&bytes).contains(text)
    };
    files(directory).into_iter().filter(contains).collect()
}

/// The service's directory holds its logs, Raft files, checkpoints and snapshots.
#[track_caller]
fn assert_no_leak(service: &Service, answers: &[Said]) {
    assert_eq!(files_with(service.dir.path(), PLANTED), [] as [&Path; 0]);
    assert!(!files_with(&service.data_dir(), "${secret:").is_empty());
    for answer in answers {
        assert!(!format!("{answer:?}").contains(PLANTED), "{answer:?}");
    }
}

fn start(volume: &Path, log_format: &str, environment: &[(&str, &str)]) -> Service {
    let owned = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
    let directories = format!("[\"{}\"]", volume.display());
    let conf = [
        ("secrets.directories", directories.as_str()),
        ("secrets.env_prefix", "TEST_SECRET_"),
        ("log.filter", "\"debug,h2=info,hyper_util=info,tower=info\""),
        ("log.format", log_format),
        ("log.row_values", "true"),
    ];
    let options = ServiceOptions {
        conf: conf.iter().map(owned).collect(),
        environment: environment.iter().map(owned).collect(),
        ..ServiceOptions::default()
    };
    Service::with_options(options).unwrap()
}

#[test]
#[ignore = "long: make test-full"]
fn an_application_connects_with_a_rotated_secret_and_never_stores_it() {
    let postgres = services::Service::postgres("secrets").unwrap();
    let setup = format!(
        "CREATE USER app SUPERUSER PASSWORD '{FIRST}'; CREATE TABLE seen (n int PRIMARY KEY, name text);
         CREATE TABLE names (n int PRIMARY KEY, name text); INSERT INTO names VALUES (0, 'even'), (1, 'odd')"
    );
    psql(&postgres, &setup);
    let volume = tempfile::tempdir().unwrap();
    mount(volume.path(), "db-password", FIRST);
    let service = start(volume.path(), "text", &[("TEST_SECRET_DB_USER", "app")]);
    let url = format!("jdbc:postgresql://{}/postgres", postgres.address());
    let script = format!(
        "CREATE TABLE numbers (n INT, at AS PROCTIME()) WITH ('connector' = 'datagen', 'rows-per-second' = '20',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '100000');
         CREATE TABLE names (n INT, name STRING) WITH ('connector' = 'jdbc', 'table-name' = 'names',
           'url' = '{url}?user=${{secret:db.user}}&password=${{secret:db-password}}');
         CREATE TABLE seen (n INT, name STRING, PRIMARY KEY (n) NOT ENFORCED) WITH ('connector' = 'jdbc',
           'url' = '{url}', 'table-name' = 'seen', 'username' = 'app', 'password' = '${{db.password}}');
         INSERT INTO seen SELECT -n - 1, name FROM names;
         INSERT INTO seen SELECT a.n, b.name FROM (SELECT *, MOD(n, 2) AS k FROM numbers) a
           JOIN names FOR SYSTEM_TIME AS OF a.at b ON a.k = b.n"
    );
    let fields =
        "properties: {db: {password: '${secret:db-password}'}}\ncheckpoints: {interval: 1s}";
    let mut answers = vec![service.deploy("orders", &script, fields)];
    answers[0].fine();
    let count = |condition: &str| -> u32 {
        let query = format!("SELECT count(*) FROM seen WHERE {condition}");
        psql(&postgres, &query).parse().unwrap()
    };
    let has_rows = || (count("n < 0") == 2 && count("n = 3 AND name = 'odd'") == 1).then_some(());
    eventually(
        "the source and the lookup have delivered",
        TIMEOUT,
        has_rows,
    )
    .unwrap();
    answers.push(service.app(&["snapshot", "orders"]));

    mount(volume.path(), "db-password", SECOND);
    psql(&postgres, &format!("ALTER USER app PASSWORD '{SECOND}'"));
    psql(
        &postgres,
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'",
    );
    let restarted = |status: &serde_json::Value| status["job"]["restarts"].as_u64() > Some(0);
    service
        .wait_until("orders", "the job restarts", restarted)
        .unwrap();
    let before = count("true");
    eventually("rows arrive again", TIMEOUT, || {
        (count("true") > before).then_some(())
    })
    .unwrap();

    for command in ["status", "history", "logs", "stop"] {
        answers.push(service.app(&[command, "orders", "--format", "json"]));
    }
    for answer in &answers {
        answer.fine();
    }
    assert_no_leak(&service, &answers);
}

#[test]
fn errors_that_quote_an_option_show_the_reference() {
    let postgres = services::Service::postgres("secret-errors").unwrap();
    let volume = tempfile::tempdir().unwrap();
    mount(volume.path(), "wrong", FIRST);
    let service = start(
        volume.path(),
        "json",
        &[("TEST_SECRET_WORD", "Pl4nted_word")],
    );
    let jdbc = |address: &str, user: &str| {
        format!(
            "'connector' = 'jdbc', 'url' = 'jdbc:postgresql://{address}/postgres',
             'table-name' = 't', 'username' = '{user}', 'password' = '${{secret:wrong}}'"
        )
    };
    let (server, closed) = (postgres.address(), format!("127.0.0.1:{}", free_port()));
    let files = "'connector' = 'filesystem', 'format' = 'csv', 'path' = 'in/${secret:word}'";
    let unknown_table = jdbc(&server, "weir")
        .replace("${secret:wrong}", "weirtest")
        .replace("'t'", "'${secret:word}'");
    let mut answers = Vec::new();
    let cases = [
        // The server repeats the user name.
        (
            jdbc(&server, "${secret:wrong}"),
            "failed for user \"${secret:wrong}\"",
        ),
        (unknown_table, "${secret:word}"),
        (files.to_owned(), "in/${secret:word}"),
        (
            jdbc(&closed, "${secret:absent}"),
            "option 'username': secret 'absent' does not exist",
        ),
        (
            jdbc(&closed, "${secret:../wrong}"),
            "invalid secret name '../wrong'",
        ),
    ];
    for (options, expected) in cases
        .into_iter()
        .take(if tier::is_full() { usize::MAX } else { 2 })
    {
        let script = format!(
            "DROP TABLE IF EXISTS t; CREATE TABLE t (a INT) WITH ({options});
             SHOW CREATE TABLE t; EXPLAIN SELECT * FROM t; SELECT * FROM t"
        );
        let answer = service.weir(&["sql", "-e", &script]);
        answer.refuses(&[expected]);
        answers.push(answer);
    }
    answers.push(service.weir(&["job", "list", "--format", "json"]));
    assert!(service.log_text().contains("${secret:wrong}"));
    assert_no_leak(&service, &answers);
}

#[test]
#[ignore = "long: make test-full"]
fn kafka_logs_in_with_a_secret_in_its_jaas_configuration() {
    let (tls, volume) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    write_certificates(tls.path()).unwrap();
    let kafka = services::SecuredKafka::start("secret-references", tls.path()).unwrap();
    create_topic(&kafka.service.address(), "t", 1).unwrap();
    let login = |password: &str| {
        format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"alice\" password=\"{password}\";"
        )
    };
    mount(volume.path(), "wrong", FIRST);
    let whole = login("alice-secret");
    let environment = [
        ("TEST_SECRET_ALICE", "alice-secret"),
        ("TEST_SECRET_JAAS", &whole),
    ];
    let service = start(volume.path(), "text", &environment);
    let run = |jaas: &str, statement: &str| {
        let script = format!(
            "SET 'execution.checkpointing.interval' = '200 ms';
             CREATE TABLE t (id INT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json',
               'properties.bootstrap.servers' = '{}', 'properties.security.protocol' = 'SASL_SSL',
               'properties.ssl.truststore.location' = '{}', 'properties.sasl.mechanism' = 'SCRAM-SHA-512',
               'properties.sasl.jaas.config' = '{jaas}', 'sink.delivery-guarantee' = 'exactly-once',
               'sink.transactional-id-prefix' = 't', 'scan.startup.mode' = 'earliest-offset',
               'scan.bounded.mode' = 'latest-offset'); {statement}",
            kafka.sasl,
            tls.path().join("ca.pem").display()
        );
        service.weir(&["sql", "--format", "csv", "-e", &script])
    };
    run(&login("${secret:alice}"), "INSERT INTO t VALUES (42)").fine();
    assert_eq!(run("${secret:jaas}", "SELECT id FROM t").fine(), "id\n42\n");
    let refused = run(&login("${secret:wrong}"), "SELECT id FROM t");
    refused.refuses(&["SASL authentication failed"]);
    assert_no_leak(&service, &[refused]);
    assert_eq!(
        files_with(service.dir.path(), "alice-secret"),
        [] as [&Path; 0]
    );
}

#[test]
fn a_plan_file_holds_the_reference() {
    let directory = tempfile::tempdir().unwrap();
    let input = directory.path().join("Pl4nted.csv");
    std::fs::write(&input, "41\n").unwrap();
    let script = "CREATE TABLE t (a INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '${secret:input}');
        CREATE TABLE s (a INT) WITH ('connector' = 'print');
        COMPILE AND EXECUTE PLAN 'plan.json' FOR INSERT INTO s SELECT a + 1 FROM t";
    let mut command = weir_tests::process::weir();
    command
        .current_dir(directory.path())
        .env("TEST_SECRET_INPUT", input);
    command.args([
        "sql",
        "--conf",
        "secrets.env_prefix=TEST_SECRET_",
        "-e",
        script,
    ]);
    assert!(said(&mut command).fine().contains("+I[42]"));
    let plan = std::fs::read_to_string(directory.path().join("plan.json")).unwrap();
    assert!(
        plan.contains("${secret:input}") && !plan.contains(PLANTED),
        "{plan}"
    );
}
