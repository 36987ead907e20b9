//! Files on S3 are exact whatever S3 does: errors, connections that break inside of a part, a service that is away. And nothing that was begun
//! stays in the bucket.
//!
//! `WEIR_S3_AWAY_SECONDS`: how long it is away.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use weir_common::config::{S3Config, Secret};
use weir_snapshot::Store;
use weir_tests::aws::front::{Faults, Front, S3};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::services::Service;
use weir_tests::wire::Wire;

use super::kill::{Numbers, WAIT};

/// Each with a text of 1000 characters, so that files are large enough to break inside.
const ROWS: u64 = 30_000;
const ROWS_A_SECOND: u64 = 1_500;

/// S3 behind what makes it fail; and a way past that, for the test to look.
struct Faulty {
    wire: Wire,
    front: Front,
    bucket: Store,
    runtime: tokio::runtime::Runtime,
    _service: Service,
}

impl Faulty {
    fn start(name: &str) -> Self {
        let service = Service::s3(name).unwrap();
        let faults = Faults {
            throttled: 0.1,
            unavailable: 0.1,
            ..Faults::default()
        };
        let front = Front::start(S3, &service.endpoint(), faults, 11).unwrap();
        let wire = Wire::start(front.endpoint.trim_start_matches("http://"), 12).unwrap();
        // More than a part of an upload, or no retry could succeed.
        wire.break_within(16 << 20);
        let config = S3Config {
            endpoint: Some(service.endpoint()),
            region: Some("us-east-1".to_owned()),
            access_key_id: Some("weirtest".to_owned()),
            secret_access_key: Some(Secret("weirtest123".to_owned())),
            ..S3Config::default()
        };
        Self {
            wire,
            front,
            bucket: Store::open("s3://weir", &config).unwrap(),
            runtime: tokio::runtime::Runtime::new().unwrap(),
            _service: service,
        }
    }

    fn cluster(&self) -> Cluster {
        let options = ClusterOptions {
            job_managers: 1,
            task_managers: 2,
            slots: 1,
            s3_endpoint: Some(format!("http://{}", self.wire.address)),
            ..ClusterOptions::default()
        };
        Cluster::start(options).unwrap()
    }

    /// How often each number is in the visible files.
    fn numbers(&self) -> BTreeMap<u64, u64> {
        let mut numbers = BTreeMap::new();
        self.runtime.block_on(async {
            for file in self.bucket.list("out").await.unwrap() {
                let content = self.bucket.get(&file.path).await.unwrap();
                for line in content.split(|byte| *byte == b'\n') {
                    if !line.is_empty() {
                        let row: Value = serde_json::from_slice(line).unwrap();
                        *numbers.entry(row["id"].as_u64().unwrap()).or_default() += 1;
                    }
                }
            }
        });
        numbers
    }

    /// Uploads that were begun and not completed, and files of checkpoints.
    fn left_over(&self) -> Vec<String> {
        self.runtime.block_on(async {
            let uploads = self.bucket.unfinished().await.unwrap();
            let files = self.bucket.list("checkpoints").await.unwrap();
            let uploads = uploads.into_iter().map(|upload| upload.path);
            uploads
                .chain(files.into_iter().map(|file| file.path))
                .collect()
        })
    }
}

/// `input` has the options of the table of numbers.
fn script(input: &str) -> String {
    format!(
        "SET 'execution.checkpointing.interval' = '1 s';
         SET 'execution.checkpointing.dir' = 's3://weir/checkpoints';
         CREATE TABLE numbers (id BIGINT)
         WITH ({input});
         CREATE TABLE files (id BIGINT, text STRING)
         WITH ('connector' = 'filesystem', 'path' = 's3://weir/out', 'format' = 'json');
         INSERT INTO files SELECT id, REPEAT('x', 1000) FROM numbers;"
    )
}

#[test]
#[ignore = "long: make test-full"]
fn files_are_exact_over_errors_broken_connections_and_a_service_that_is_away() {
    let s3 = Faulty::start("faults");
    let mut cluster = s3.cluster();
    let input = Numbers::new(ROWS, ROWS_A_SECOND);
    let job = cluster
        .submit(&script(&input.options()), &["--parallelism", "2"])
        .unwrap();
    let away = std::env::var("WEIR_S3_AWAY_SECONDS").ok();
    let away = away.and_then(|seconds| seconds.parse().ok()).unwrap_or(10);
    input.send_around(&mut cluster, &job, |cluster| {
        cluster.kill_task_manager(0);
        cluster.start_task_manager(0).unwrap();
        cluster.wait_for_checkpoint_after_now(&job, WAIT).unwrap();
        s3.wire.set_away(true);
        std::thread::sleep(Duration::from_secs(away));
        s3.wire.set_away(false);
    });
    let status = cluster
        .wait_for_state(&job, "FINISHED", Duration::from_secs(240))
        .unwrap();
    let numbers = s3.numbers();
    let wrong = numbers.values().filter(|count| **count != 1).count();
    assert_eq!((numbers.len() as u64, wrong), (ROWS, 0), "{status}");
    assert!(numbers.keys().copied().eq(1..=ROWS));
    let injected = s3.front.injected();
    assert!(injected["throttled"] > 0 && injected["unavailable"] > 0);
    assert!(s3.wire.broken() > 0);
    eventually("the bucket is clean", Duration::from_secs(60), || {
        s3.left_over().is_empty().then_some(())
    })
    .unwrap_or_else(|error| panic!("{error}: {:?}", s3.left_over()));
    println!(
        "{ROWS} rows, each once; {injected:?}, {} connections broken, away for {away} s, {} restarts",
        s3.wire.broken(),
        status["restarts"]
    );
}

#[test]
fn a_cancelled_job_leaves_nothing_that_it_had_begun() {
    let s3 = Faulty::start("cancelled");
    let cluster = s3.cluster();
    let input = format!(
        "'connector' = 'datagen', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '1000000',
         'rows-per-second' = '{ROWS_A_SECOND}'"
    );
    let job = cluster
        .submit(&script(&input), &["--parallelism", "2"])
        .unwrap();
    for _ in 0..2 {
        cluster
            .wait_for_checkpoint_after_now(&job, Duration::from_secs(90))
            .unwrap();
    }
    cluster.call("cancel", &[&job]).unwrap();
    cluster
        .wait_for_state(&job, "CANCELED", Duration::from_secs(60))
        .unwrap();
    eventually("the bucket is clean", Duration::from_secs(60), || {
        s3.left_over().is_empty().then_some(())
    })
    .unwrap_or_else(|error| panic!("{error}: {:?}", s3.left_over()));
    let numbers = s3.numbers();
    assert!(numbers.len() > 1000, "{}", numbers.len());
    assert!(numbers.values().all(|count| *count == 1));
}
