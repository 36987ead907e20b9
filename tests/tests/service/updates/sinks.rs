//! What sinks have after failed commits, rejections, moves and backfills.

use serde_json::json;
use weir_tests::dead_letters::Letters;
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, end_offset, read_committed};
use weir_tests::service::TIMEOUT;
use weir_tests::services::{self, SharedKafka};

use super::{deploy, directory, input, publish, wait_for, wait_for_numbers};
use crate::service::quick_service;

/// PostgreSQL with the table `totals` in the schemas `public` and `other`.
struct Totals(services::Service);

impl Totals {
    fn start(instance: &str) -> Self {
        let database = services::Service::postgres(instance).unwrap();
        let tables = "CREATE TABLE totals (k BIGINT PRIMARY KEY, total BIGINT);
            CREATE SCHEMA other; CREATE TABLE other.totals (k BIGINT PRIMARY KEY, total BIGINT)";
        database.psql(tables).unwrap();
        Self(database)
    }

    fn table(&self, parameters: &str, name: &str) -> String {
        format!(
            "CREATE TABLE totals (k BIGINT, total BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'jdbc',
               'url' = 'jdbc:postgresql://{}/postgres{parameters}', 'table-name' = '{name}', 'username' = 'weir', 'password' = 'weirtest');",
            self.0.address()
        )
    }

    /// `expected` is such as "0=6 1=4".
    #[track_caller]
    fn wait_for(&self, table: &str, expected: &str) {
        let query = format!("SELECT string_agg(k || '=' || total, ' ' ORDER BY k) FROM {table}");
        wait_for(expected.to_owned(), || {
            self.0.psql(&query).unwrap().trim().to_owned()
        });
    }
}

fn sums(divisor: u64) -> String {
    format!(
        "INSERT INTO totals SELECT MOD(n, {divisor}), SUM(n) FROM input GROUP BY MOD(n, {divisor});"
    )
}

#[test]
#[ignore = "long: make test-full"]
fn uncommitted_output_is_reported_and_survives_edits_and_deletions() {
    let (kafka, service) = (SharedKafka::connect().unwrap(), quick_service());
    let (brokers, topic) = (
        kafka.address(),
        format!("uncommitted-{}", rand::random::<u32>()),
    );
    create_topic(&brokers, &topic, 1).unwrap();
    let script = format!(
        "SET 'execution.checkpointing.interval' = '10 min'; {}
         CREATE TABLE copied (n BIGINT) WITH ({});
         CREATE TABLE sent (n BIGINT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{brokers}',
           'format' = 'csv', 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}');
         INSERT INTO copied SELECT n FROM input;
         INSERT INTO sent SELECT n FROM input;",
        input(&service, "n BIGINT"),
        directory(&service, "out")
    );
    let wait_until_sent = |offset| {
        let is_sent = || (end_offset(&brokers, &topic, 0).ok()? >= offset).then_some(());
        eventually("the rows are sent", TIMEOUT, is_sent).unwrap();
    };
    publish(&service, "1", [0]);
    deploy(&service, &script, &[]).fine();
    wait_until_sent(1);
    service.app(&["snapshot", "app"]).fine();
    wait_for_numbers(&service, [0]);
    publish(&service, "2", 1..10);
    // The first transaction's marker has an offset too.
    wait_until_sent(11);
    // The open file cannot be renamed if a directory has its name.
    let final_name = || {
        let mut files = std::fs::read_dir(service.path("out")).unwrap();
        files.find_map(|file| {
            let name = file.unwrap().file_name().into_string().unwrap();
            let name = name.strip_prefix('.')?.strip_suffix(".inprogress")?;
            Some(name.to_owned())
        })
    };
    let name = eventually("a file is open", TIMEOUT, final_name).unwrap();
    let obstacle = service.path("out").join(name);
    std::fs::create_dir(&obstacle).unwrap();
    let stop = service.app(&["stop", "app"]);
    assert!(
        stop.err
            .contains("may be uncommitted; `weir app start app` commits it"),
        "{stop:?}"
    );
    assert_eq!(
        service.status("app")["uncommitted_tables"],
        json!(["copied", "sent"])
    );

    deploy(
        &service,
        &script.replace("exactly-once", "at-least-once"),
        &[],
    )
    .refuses(&["table 'sent' has output that may be uncommitted"]);
    service
        .app(&["delete", "app"])
        .refuses(&["weir app start app", "--discard-uncommitted-output"]);

    std::fs::remove_dir(&obstacle).unwrap();
    service.app(&["start", "app"]).fine();
    wait_for_numbers(&service, 0..10);
    service.app(&["delete", "app"]).fine();
    assert_eq!(
        read_committed(&brokers, &topic, 1, TIMEOUT).unwrap().len(),
        10
    );
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_completes_a_table_after_a_move_and_an_undone_skip() {
    let (totals, service) = (Totals::start("moved"), quick_service());
    let script =
        |parameters| input(&service, "n BIGINT") + &totals.table(parameters, "totals") + &sums(2);
    publish(&service, "1", 1..5);
    deploy(&service, &script(""), &[]).fine();
    totals.wait_for("totals", "0=6 1=4");

    let moved = script("?currentSchema=other");
    assert!(deploy(&service, &moved, &[]).err.contains("from now on"));
    deploy(&service, &moved, &["--backfill"]).fine();
    totals.wait_for("other.totals", "0=6 1=4");

    let skip = ["skip-record", "app", "--split", "2", "--offset", "0"];
    service.app(&skip).fine();
    publish(&service, "2", [10, 11]);
    totals.wait_for("other.totals", "0=6 1=15");
    service.app(&[&skip[..], &["--undo"]].concat()).fine();
    deploy(&service, &moved, &["--backfill"]).fine();
    totals.wait_for("other.totals", "0=16 1=15");
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_writes_rejected_rows_and_the_dead_letters_of_the_new_version() {
    let (totals, service, letters) = (
        Totals::start("rejected"),
        quick_service(),
        Letters::create(),
    );
    let script = |value: &str| {
        let tables = letters.statements()
            + &input(&service, "n BIGINT, v STRING")
            + &totals.table("", "totals");
        format!("{tables} INSERT INTO totals SELECT n, {value} FROM input;")
    };
    totals
        .0
        .psql("ALTER TABLE totals ADD CONSTRAINT small CHECK (k < 3)")
        .unwrap();
    publish(&service, "1", ["1,10", "2,x", "3,30"]);
    deploy(&service, &script("n"), &[]).fine();
    wait_for(1, || letters.read().len());
    totals
        .0
        .psql("ALTER TABLE totals DROP CONSTRAINT small")
        .unwrap();
    deploy(&service, &script("n"), &["--backfill"]).fine();
    totals.wait_for("totals", "1=1 2=2 3=3");

    for _ in 0..2 {
        deploy(&service, &script("CAST(v AS BIGINT)"), &["--backfill"]).fine();
        totals.wait_for("totals", "1=10 3=30");
        let failed = Vec::from_iter(
            letters
                .read()
                .into_iter()
                .filter(|letter| letter.reason.starts_with("FAILED")),
        );
        assert!(
            failed.len() == 1 && failed[0].record.contains("\"x\""),
            "{failed:?}"
        );
    }
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_recognizes_other_spellings_and_can_be_undone() {
    let (totals, service) = (Totals::start("spelled"), quick_service());
    let script = |path: &str, table: &str, divisor| {
        format!(
            "{} {} CREATE TABLE copied (n BIGINT) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv');
             {} INSERT INTO copied SELECT n FROM input;",
            input(&service, "n BIGINT"),
            totals.table("", table),
            sums(divisor)
        )
    };
    publish(&service, "1", 1..5);
    deploy(&service, &script("out", "totals", 3), &[]).fine();
    totals.wait_for("totals", "0=3 1=5 2=2");
    let absolute = service.path("out").display().to_string();
    deploy(
        &service,
        &script(&absolute, "public.totals", 2),
        &["--backfill"],
    )
    .fine();
    totals.wait_for("totals", "0=6 1=4");

    let command = "weir app rollback app --to 1 --backfill";
    service
        .app(&["rollback", "app", "--allow-repeated-output"])
        .refuses(&[command, "a backfill has changed the sinks"]);
    let plan = service.app_json(&["rollback", "app", "--backfill", "--dry-run"]);
    assert_eq!(
        (&plan["verdict"], &plan["version"]),
        (&json!("exact"), &json!(1))
    );
    assert_eq!(service.status("app")["version"], 2);
    service
        .app(&Vec::from_iter(command.split(' ').skip(2)))
        .fine();
    publish(&service, "2", [5]);
    totals.wait_for("totals", "0=3 1=5 2=7");
    wait_for_numbers(&service, 1..6);
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_deletes_the_keys_of_earlier_rows_or_says_that_they_stay() {
    let (totals, service) = (Totals::start("stray"), quick_service());
    let script = |query: &str| {
        let tables = input(&service, "n BIGINT") + &totals.table("", "totals");
        format!("{tables} INSERT INTO totals SELECT {query};")
    };
    let backfill = |query| {
        let said = deploy(&service, &script(query), &["--backfill"]);
        said.fine();
        said.err
    };
    publish(&service, "1", 0..4);
    deploy(&service, &script("n, n FROM input"), &[]).fine();
    totals.wait_for("totals", "0=0 1=1 2=2 3=3");

    let skip = ["skip-record", "app", "--split", "1", "--offset", "2"];
    service.app(&skip).fine();
    assert!(!backfill("n, n FROM input").contains("from now on"));
    totals.wait_for("totals", "0=0 2=2 3=3");

    // Only the previous version fails on the first record.
    deploy(&service, &script("n, 100 / n FROM input"), &[]).fine();
    assert!(!backfill("n, 60 / n FROM input WHERE n > 0").contains("from now on"));
    totals.wait_for("totals", "2=30 3=20");

    // Its filter fails on the first record too.
    deploy(
        &service,
        &script("n, 60 / n FROM input WHERE 6 / n < 3"),
        &[],
    )
    .fine();
    assert!(backfill("n, n FROM input WHERE n > 2").contains("keeps any keys"));
    totals.wait_for("totals", "2=30 3=3");
}

#[test]
#[ignore = "long: make test-full"]
fn a_backfill_that_fails_in_the_previous_query_changes_nothing_and_its_advice_works() {
    let (totals, service) = (Totals::start("previous"), quick_service());
    let deployed = |total: &str, flags: &[&str]| {
        let tables = input(&service, "n BIGINT") + &totals.table("", "totals");
        let insert = format!("INSERT INTO totals SELECT n, {total} FROM input GROUP BY n;");
        deploy(&service, &(tables + &insert), flags)
    };
    publish(&service, "1", 0..3);
    deployed("CAST(NULL AS BIGINT)", &[]).fine();
    totals.wait_for("(SELECT k, 0 AS total FROM totals) keys", "0=0 1=0 2=0");
    // The added aggregate would fail on the first record.
    deployed("SUM(6 / n)", &[]).fine();

    let corrected = "SUM(12 / (n + 1))";
    deployed(corrected, &["--backfill"]).refuses(&[
        "in the previous version's query",
        "--backfill-from oldest",
        "the running version is unchanged",
    ]);
    publish(&service, "2", [3]);
    totals.wait_for("totals", "3=2");

    deployed(corrected, &["--backfill-from", "oldest"]).fine();
    totals.wait_for("totals", "0=12 1=6 2=4 3=3");
}
