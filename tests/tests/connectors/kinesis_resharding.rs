//! A stream of Kinesis is split and merged at random while it is written and read, calls are throttled and answers lost, the job is rescaled, and task managers are
//! killed with -9: every record counts once, in the order of its key. By calls and by subscriptions over HTTP/2.
//!
//! WEIR_SEEDS: "1 2 3"; WEIR_RESHARDING_RECORDS: a shard of the four at the beginning.

use std::time::{Duration, Instant};

use base64::Engine;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use weir_tests::aws::front::{self, Faults, Front};
use weir_tests::aws::kinesis::{Kinesis, Limits, Settings};
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::rows::{fold_debezium, read_lines};
use weir_tests::tls::write_certificates;

const STREAM: &str = "events";
/// One record of each in a call.
const KEYS: u64 = 400;
const SHARDS: u64 = 4;
const RESHARDINGS: u64 = 24;
const KILLS: u64 = 2;
/// Between two calls of the writer.
const PACE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Reader {
    Polling,
    FanOut,
}

fn script(endpoint: &str, reader: Reader, folder: &str) -> String {
    let reader = match reader {
        Reader::Polling => "",
        Reader::FanOut => {
            ", 'source.reader.type' = 'EFO', 'source.efo.consumer.name' = 'weir', 'source.efo.describe.retry-strategy.delay.min' = '100 ms'"
        }
    };
    format!(
        "SET 'execution.checkpointing.interval' = '500 ms';
         SET 'execution.checkpointing.dir' = 'file://{folder}/checkpoints';
         CREATE TABLE events (k BIGINT, n BIGINT, at AS PROCTIME())
         WITH ('connector' = 'kinesis', 'stream.arn' = 'arn:aws:kinesis:us-east-1:000000000000:stream/{STREAM}', 'format' = 'json',
               'aws.endpoint' = '{endpoint}', 'aws.credentials.basic.accesskeyid' = 'test', 'aws.credentials.basic.secretkey' = 'test',
               'source.init.position' = 'TRIM_HORIZON', 'source.reader.empty-records-fetch-interval' = '200 ms'{reader});
         CREATE TABLE counts (k BIGINT, records BIGINT, wrong BIGINT, newest BIGINT)
         WITH ('connector' = 'filesystem', 'path' = '{folder}/counts', 'format' = 'debezium-json');
         CREATE VIEW steps AS
         SELECT k, n, n - COALESCE(LAG(n) OVER (PARTITION BY k ORDER BY at), 0) AS step FROM events;
         INSERT INTO counts
         SELECT k, COUNT(*), SUM(CASE WHEN step = 1 THEN 0 ELSE 1 END), MAX(n) FROM steps GROUP BY k;"
    )
}

/// Splits or merges some shard.
fn reshard(kinesis: &Kinesis, random: &mut StdRng) -> anyhow::Result<()> {
    let open: Vec<(String, u128, u128)> = kinesis.with_stream(STREAM, |stream| {
        let open = stream.open_shards().into_iter();
        let open = open.map(|index| &stream.shards[index]);
        open.map(|shard| (shard.id.clone(), shard.first_key, shard.last_key))
            .collect()
    });
    let place = random.random_range(0..open.len());
    let (id, first, last) = &open[place];
    let splits = open.len() <= 2 || open.len() < 8 && random.random_bool(0.5);
    if splits {
        let at = random.random_range(first + (last - first) / 4..last - (last - first) / 4) + 1;
        let request =
            json!({"StreamName": STREAM, "ShardToSplit": id, "NewStartingHashKey": at.to_string()});
        kinesis.call("SplitShard", &request)?;
    } else {
        let (left, right) = match open.get(place + 1) {
            Some((right, ..)) => (id, right),
            None => (&open[place - 1].0, id),
        };
        let request =
            json!({"StreamName": STREAM, "ShardToMerge": left, "AdjacentShardToMerge": right});
        kinesis.call("MergeShards", &request)?;
    }
    Ok(())
}

/// Generations of shards.
fn depth(kinesis: &Kinesis) -> usize {
    kinesis.with_stream(STREAM, |stream| {
        let mut depths: Vec<usize> = Vec::new();
        for shard in &stream.shards {
            let parents = shard.parents.iter().map(|parent| depths[*parent]);
            depths.push(parents.max().map_or(0, |depth| depth + 1));
        }
        depths.into_iter().max().unwrap_or_default()
    })
}

/// One record of each key, all with the same number.
fn write(kinesis: &Kinesis, number: u64) -> anyhow::Result<()> {
    let records = (0..KEYS).map(|key| {
        let data = json!({"k": key, "n": number}).to_string();
        let data = base64::engine::general_purpose::STANDARD.encode(data);
        json!({"Data": data, "PartitionKey": format!("key {key}")})
    });
    let request = json!({"StreamName": STREAM, "Records": records.collect::<Vec<_>>()});
    let answer = kinesis.call("PutRecords", &request)?;
    anyhow::ensure!(answer["FailedRecordCount"] == 0, "the writer has no limits");
    Ok(())
}

fn total(rows: &[Value], column: &str) -> u64 {
    rows.iter().filter_map(|row| row[column].as_u64()).sum()
}

fn run(seed: u64, reader: Reader) -> anyhow::Result<()> {
    let a_shard: u64 = match std::env::var("WEIR_RESHARDING_RECORDS") {
        Ok(records) => records.parse()?,
        Err(_) => 5_000,
    };
    let numbers = a_shard * SHARDS / KEYS;
    let folder = tempfile::tempdir()?;
    let settings = Settings {
        limits: Limits {
            records_in: 0.0,
            bytes_in: 0.0,
            ..Limits::AWS
        },
        iterator_life: Duration::from_secs(2),
        subscription_life: Duration::from_secs(2),
        subscription_guard: Duration::from_secs(1),
        subscriptions_refused: 5,
        iterators_omitted: 7,
    };
    let tls = folder.path().join("tls");
    write_certificates(&tls)?;
    let kinesis = Kinesis::start(
        settings,
        (reader == Reader::FanOut).then_some(tls.as_path()),
    )?;
    kinesis.call(
        "CreateStream",
        &json!({"StreamName": STREAM, "ShardCount": SHARDS}),
    )?;
    let faults = Faults {
        throttled: 0.05,
        unavailable: 0.02,
        lost_answer: 0.02,
        cut_answer: 0.01,
        expired: 0.02,
        ..Faults::default()
    };
    let front = match reader {
        Reader::Polling => Some(Front::start(
            front::Kinesis,
            &kinesis.endpoint,
            faults,
            seed,
        )?),
        Reader::FanOut => None,
    };
    let endpoint = front
        .as_ref()
        .map_or(&kinesis.endpoint, |front| &front.endpoint);
    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 2,
        environment: vec![(
            "SSL_CERT_FILE".to_owned(),
            tls.join("ca.pem").display().to_string(),
        )],
        ..ClusterOptions::default()
    })?;
    let script = script(endpoint, reader, &folder.path().display().to_string());
    let job = cluster.submit(&script, &["--parallelism", "3"])?;
    cluster.wait_for_state(&job, "RUNNING", Duration::from_secs(60))?;

    let mut random = StdRng::seed_from_u64(seed);
    let (mut reshardings, mut kills) = (0, 0);
    for number in 1..=numbers {
        let began = Instant::now();
        write(&kinesis, number)?;
        while reshardings < number * RESHARDINGS / numbers {
            reshard(&kinesis, &mut random)?;
            reshardings += 1;
        }
        if number == numbers / 5 {
            cluster.rescale(&job, &["--parallelism", "4"])?;
            let is_removed = kinesis
                .counts()
                .calls
                .contains_key("DeregisterStreamConsumer");
            anyhow::ensure!(
                !is_removed,
                "a reader that handed over took the consumer along"
            );
        }
        if kills < number * (KILLS + 1) / (numbers + 1) {
            cluster.wait_for_checkpoint_after_now(&job, Duration::from_secs(60))?;
            let victim = cluster.busy_task_manager(&job)?;
            cluster.kill_task_manager(victim);
            cluster.start_task_manager(victim)?;
            kills += 1;
        }
        std::thread::sleep(PACE.saturating_sub(began.elapsed()));
    }

    let counts = folder.path().join("counts");
    let mut read = 0;
    let complete = eventually("all records are read", Duration::from_secs(90), || {
        let rows = fold_debezium(&read_lines(&counts).unwrap_or_default()).unwrap();
        read = total(&rows, "records");
        (read >= KEYS * numbers).then_some(())
    });
    if complete.is_err() {
        let (status, logs) = (cluster.status(&job)?, cluster.keep_logs());
        anyhow::bail!(
            "{read} of {} records were read; {status}; logs in {}",
            KEYS * numbers,
            logs.display()
        );
    }
    // What comes twice would come by now.
    cluster.wait_for_checkpoint_after_now(&job, Duration::from_secs(60))?;
    let mut rows = fold_debezium(&read_lines(&counts)?)?;
    rows.sort_by_key(|row| row["k"].as_u64());
    let expected =
        (0..KEYS).map(|key| json!({"k": key, "records": numbers, "wrong": 0, "newest": numbers}));
    let expected: Vec<Value> = expected.collect();
    let differ = rows
        .iter()
        .zip(&expected)
        .find(|(row, expected)| row != expected);
    anyhow::ensure!(rows.len() == expected.len(), "{} keys", rows.len());
    anyhow::ensure!(
        differ.is_none(),
        "{differ:?}; logs in {}",
        cluster.keep_logs().display()
    );

    let status = cluster.status(&job)?;
    let (depth, counts) = (depth(&kinesis), kinesis.counts());
    println!(
        "seed {seed}, {reader:?}: {} records, {reshardings} reshardings, depth {depth}, {kills} kills, {} restarts; calls {:?}, refused {:?}, injected {:?}",
        KEYS * numbers,
        status["restarts"],
        counts.calls,
        counts.refusals,
        front.map(|front| front.injected())
    );
    anyhow::ensure!(depth >= 3 && reshardings >= 20, "too few generations");
    anyhow::ensure!(
        status["restarts"].as_u64() >= Some(KILLS),
        "no kill was felt: {status}"
    );
    match reader {
        Reader::Polling => anyhow::ensure!(!counts.calls.contains_key("SubscribeToShard")),
        Reader::FanOut => anyhow::ensure!(
            counts
                .calls
                .get("SubscribeToShard")
                .is_some_and(|calls| *calls > 20)
        ),
    }
    Ok(())
}

fn run_all(reader: Reader) {
    for seed in weir_tests::tier::seeds() {
        if let Err(error) = run(seed, reader) {
            panic!("seed {seed}, {reader:?}: {error:#}");
        }
    }
}

#[test]
fn polled_records_count_once_and_in_order_over_reshardings_and_kills() {
    run_all(Reader::Polling);
}

#[test]
#[ignore = "long: make test-full"]
fn subscribed_records_count_once_and_in_order_over_reshardings_and_kills() {
    run_all(Reader::FanOut);
}
