//! A join and an aggregation from Kafka into PostgreSQL get another grouping key and another join, under load.

use std::time::Duration;

use serde_json::Value;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::process::weir;
use weir_tests::said::{Said, said};
use weir_tests::services::{Service, SharedKafka};

use super::load::{Load, reading};

const TIMEOUT: Duration = Duration::from_secs(240);

/// Both Weir and PostgreSQL run these.
const BY_CITY: &str = "SELECT CAST(city AS BIGINT), COUNT(*), SUM(n) FROM orders JOIN customers ON MOD(n, 500) = customer GROUP BY city";
const BY_REGION: &str = "SELECT CAST(region AS BIGINT), COUNT(*), SUM(n) FROM orders JOIN customers ON MOD(n, 500) = customer
    JOIN cities ON city = id GROUP BY region";

struct Site {
    cluster: Cluster,
    postgres: Service,
    kafka: SharedKafka,
    topic: &'static str,
    _storage: tempfile::TempDir,
}

impl Site {
    fn start(topic: &'static str, job_managers: usize, task_manager_conf: &[(&str, &str)]) -> Self {
        let (kafka, storage) = (
            SharedKafka::connect().unwrap(),
            tempfile::tempdir().unwrap(),
        );
        let fill = |suffix: &str, records: Vec<String>| {
            let topic = format!("{topic}-{suffix}");
            create_topic(&kafka.address(), &topic, 1).unwrap();
            produce(&kafka.address(), &topic, 1, records.into_iter()).unwrap();
        };
        fill(
            "customers",
            (0..500)
                .map(|id| format!(r#"{{"customer": {id}, "city": {}}}"#, id % 40))
                .collect(),
        );
        fill(
            "cities",
            (0..40)
                .map(|id| format!(r#"{{"id": {id}, "region": {}}}"#, 37 + id % 7))
                .collect(),
        );
        let postgres = Service::postgres(topic).unwrap();
        let tables = "CREATE TABLE totals (k bigint PRIMARY KEY, orders bigint, amount bigint);
            INSERT INTO totals VALUES (-1, 0, 0);
            CREATE VIEW customers AS SELECT customer, customer % 40 AS city FROM generate_series(0, 499) customer;
            CREATE VIEW cities AS SELECT id, 37 + id % 7 AS region FROM generate_series(0, 39) id;
            CREATE TABLE writes (at timestamptz);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO writes VALUES (clock_timestamp()); RETURN NULL; END';
            CREATE TRIGGER note AFTER INSERT ON totals EXECUTE FUNCTION note();";
        postgres.psql(tables).unwrap();
        let cluster = Cluster::start(ClusterOptions {
            job_managers,
            task_managers: 4,
            slots: 1,
            heartbeat_timeout_ms: Some(30_000),
            job_manager_conf: vec![(
                "applications.storage".to_owned(),
                storage.path().display().to_string(),
            )],
            task_manager_conf: task_manager_conf
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
            ..ClusterOptions::default()
        });
        Self {
            cluster: cluster.unwrap(),
            postgres,
            kafka,
            topic,
            _storage: storage,
        }
    }

    fn app(&self, arguments: &[&str]) -> Said {
        let mut command = weir();
        command
            .arg("app")
            .args(arguments)
            .args(["--jobmanager", &self.cluster.addresses.join(",")]);
        said(command.current_dir(self.cluster.dir.path()))
    }

    fn script(&self, query: &str) -> String {
        let [orders, customers, cities] = ["", "-customers", "-cities"]
            .map(|suffix| reading(&self.kafka.address(), &format!("{}{suffix}", self.topic)));
        format!(
            "SET 'execution.checkpointing.interval' = '1 s';
             CREATE TABLE orders (n BIGINT) {orders};
             CREATE TABLE customers (customer INT, city INT) {customers};
             CREATE TABLE cities (id INT, region INT) {cities};
             CREATE TABLE totals (k BIGINT, orders BIGINT, amount BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'jdbc',
               'url' = 'jdbc:postgresql://{}/postgres', 'table-name' = 'totals', 'username' = 'weir', 'password' = 'weirtest',
               'sink.buffer-flush.interval' = '50 ms');
             INSERT INTO totals {query};",
            self.postgres.address()
        )
    }

    fn deploy(&self, script: &str, flags: &[&str]) -> Said {
        std::fs::write(self.cluster.dir.path().join("app.sql"), script).unwrap();
        self.app(&[&["deploy", "app.sql", "--parallelism", "2"], flags].concat())
    }

    fn wait_for(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let status = || {
            serde_json::from_str::<Value>(&self.app(&["status", "app", "--format", "json"]).out)
                .ok()
        };
        eventually(what, TIMEOUT, || status().filter(&condition))
            .unwrap_or_else(|error| panic!("{error}: {:?}", status()))
    }

    fn wait_for_query(&self, query: &str, expected: &str) {
        let found = || self.postgres.psql(query).unwrap();
        let matched = eventually(query, TIMEOUT, || {
            (found().trim() == expected.trim()).then_some(())
        });
        assert!(
            matched.is_ok(),
            "expected:\n{expected}\nfound:\n{}",
            found()
        );
    }

    /// The row with the key -1 is another writer's.
    fn assert_result(&self, query: &str, orders: u64) {
        let batch = format!(
            "WITH orders AS (SELECT n FROM generate_series(0, {orders} - 1) n) {query} UNION ALL SELECT -1, 0, 0 ORDER BY 1"
        );
        self.wait_for_query(
            "SELECT * FROM totals ORDER BY 1",
            &self.postgres.psql(&batch).unwrap(),
        );
    }

    fn kill_host_of_replay(&mut self) {
        let host = eventually("the replay runs", TIMEOUT, || {
            let jobs = self.cluster.call("list", &["--format", "json"]).ok()?;
            let replay = jobs
                .lines()
                .find(|job| job.contains("(backfill)") && job.contains("RUNNING"))?;
            let replay: Value = serde_json::from_str(replay).ok()?;
            self.cluster
                .busy_task_manager(replay["job_id"].as_str()?)
                .ok()
        });
        self.replace_task_manager(host.unwrap());
    }

    fn replace_task_manager(&mut self, index: usize) {
        self.cluster.kill_task_manager(index);
        self.cluster.start_task_manager(index).unwrap();
    }

    fn kill_leader(&mut self) {
        let leader =
            eventually("there is a leader", TIMEOUT, || self.cluster.leader().ok()).unwrap();
        self.cluster.kill_job_manager(leader);
        self.cluster.start_job_manager(leader).unwrap();
    }
}

/// The memory budget makes every batch evict its state.
#[test]
#[ignore = "long: make test-full"]
fn the_table_equals_the_batch_query_after_kills_during_the_replay_and_the_switch() {
    let mut site = Site::start("backfill-kills", 3, &[("taskmanager.memory_bytes", "1")]);
    let load = Load::start(&site.kafka.address(), site.topic, 20_000);
    site.deploy(&site.script(BY_CITY), &[]).fine();
    site.wait_for_query("SELECT SUM(orders) > 20000 FROM totals", "t");
    site.deploy(&site.script(BY_REGION), &[])
        .refuses(&["nothing was changed", "--backfill"]);

    // The switch cannot complete while deletions wait.
    let hold = "CREATE TABLE held AS SELECT 1;
        CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN WHILE EXISTS (SELECT FROM held) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NULL; END';
        CREATE TRIGGER hold AFTER DELETE ON totals FOR EACH ROW EXECUTE FUNCTION hold();";
    site.postgres.psql(hold).unwrap();
    let begun = site.deploy(&site.script(BY_REGION), &["--backfill", "--no-wait"]);
    begun.fine();
    assert!(begun.err.contains("receives the difference"), "{begun:?}");
    site.kill_host_of_replay();
    site.kill_leader();
    site.wait_for_query(
        "SELECT COUNT(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
        "t",
    );
    site.app(&["cancel-backfill", "app"])
        .refuses(&["can no longer be cancelled"]);
    site.kill_host_of_replay();
    site.kill_leader();
    site.postgres.psql("DELETE FROM held").unwrap();
    let status = site.wait_for("the backfill ends", |status| {
        status["operation"]["status"] != "IN_PROGRESS"
    });
    assert!(
        status["operation"]["status"] == "SUCCESSFUL" && status["version"] == 2,
        "{status}"
    );

    site.app(&["rollback", "app", "--allow-repeated-output"])
        .refuses(&["--backfill"]);

    // An ordinary edit follows. The wider key moves entries between the task managers.
    let widened = site
        .script(BY_REGION)
        .replace("region INT", "region BIGINT");
    let edited = site.deploy(&widened, &[]);
    edited.fine();
    assert!(edited.err.contains("Verdict: exact"), "{edited:?}");
    site.assert_result(BY_REGION, load.end());
}

/// Prints the figure for docs/benchmarks.md.
#[test]
#[ignore = "long: make test-full"]
fn a_backfill_is_undone_by_another_and_output_pauses_briefly() {
    let site = Site::start("backfill-pause", 1, &[]);
    let load = Load::start(&site.kafka.address(), site.topic, 200_000);
    site.deploy(&site.script(BY_CITY), &[]).fine();
    site.wait_for_query("SELECT SUM(orders) > 200000 FROM totals", "t");
    for query in [BY_REGION, BY_CITY, BY_REGION, BY_CITY] {
        site.postgres.psql("DELETE FROM writes").unwrap();
        site.deploy(&site.script(query), &["--backfill"]).fine();
        let writes = site.postgres.psql("SELECT COUNT(*) FROM writes").unwrap();
        site.wait_for_query(&format!("SELECT COUNT(*) > {writes} + 10 FROM writes"), "t");
        let pauses =
            "SELECT at - LAG(at) OVER (ORDER BY at) FROM writes ORDER BY 1 DESC NULLS LAST LIMIT 2";
        println!(
            "longest pauses: {}",
            site.postgres.psql(pauses).unwrap().replace('\n', " ")
        );
    }
    site.assert_result(BY_CITY, load.end());
}
