//! `examples/kafka-to-dynamodb.sql`

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use weir_tests::aws::Caller;
use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::kafka::{create_topic, produce};
use weir_tests::services::{Service, SharedKafka};

use crate::examples::example::Example;

const PARTITIONS: i32 = 3;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Player and total by game and place.
type Leaderboard = BTreeMap<(String, u64), (String, u64)>;

/// Game, player and points of the score with this number. Later rounds favour other players, and
/// pairs of players tie.
fn score(number: u64) -> (&'static str, String, u64) {
    let game = ["chess", "go"][(number % 2) as usize];
    let player = number / 2 % 25;
    let round = number / 500;
    let points = (player / 2 * (2 * round + 1) + number % 2) % 13 * (round + 1);
    (game, format!("player-{player:02}"), points)
}

fn expected(scores: Range<u64>) -> Leaderboard {
    let mut games: BTreeMap<&str, BTreeMap<String, u64>> = BTreeMap::new();
    for (game, player, points) in scores.map(score) {
        *games.entry(game).or_default().entry(player).or_default() += points;
    }
    let mut leaderboard = Leaderboard::new();
    for (game, totals) in games {
        let mut ranking: Vec<_> = totals.into_iter().collect();
        ranking.sort_by_key(|(player, total)| (Reverse(*total), player.clone()));
        leaderboard.extend((1..=10).map(|place| (game.to_owned(), place)).zip(ranking));
    }
    leaderboard
}

fn send(brokers: &str, scores: Range<u64>) {
    let records = scores.map(score).map(|(game, player, points)| {
        json!({"game": game, "player": player, "points": points}).to_string()
    });
    produce(brokers, "scores", PARTITIONS, records).unwrap();
}

/// The table that the header of the example tells the user to create.
fn create_table(dynamodb: &Caller) {
    let request = json!({
        "TableName": "leaderboard",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [
            {"AttributeName": "game", "AttributeType": "S"},
            {"AttributeName": "place", "AttributeType": "N"},
        ],
        "KeySchema": [
            {"AttributeName": "game", "KeyType": "HASH"},
            {"AttributeName": "place", "KeyType": "RANGE"},
        ],
    });
    dynamodb.call("CreateTable", &request).unwrap();
}

fn scan(dynamodb: &Caller) -> Leaderboard {
    let text = |value: &Value| value["S"].as_str().unwrap().to_owned();
    let number = |value: &Value| value["N"].as_str().unwrap().parse().unwrap();
    let request = json!({"TableName": "leaderboard"});
    let response = dynamodb.call("Scan", &request).unwrap();
    let items = response["Items"].as_array().unwrap().iter();
    items
        .map(|item| {
            let key = (text(&item["game"]), number(&item["place"]));
            (key, (text(&item["player"]), number(&item["total"])))
        })
        .collect()
}

#[track_caller]
fn wait_for_leaderboard(dynamodb: &Caller, expected: &Leaderboard) {
    let matches = || (scan(dynamodb) == *expected).then_some(());
    if let Err(error) = eventually("the leaderboard is current", TIMEOUT, matches) {
        assert_eq!(&scan(dynamodb), expected, "{error}");
    }
}

#[test]
#[ignore = "long: make test-full"]
fn leaderboard_is_exact_before_and_after_a_task_manager_is_killed() {
    let kafka = SharedKafka::connect().unwrap();
    let service = Service::dynamodb("leaderboard").unwrap();
    let dynamodb = Caller::dynamodb(&service.endpoint()).unwrap();
    create_table(&dynamodb);
    create_topic(&kafka.address(), "scores", PARTITIONS).unwrap();
    send(&kafka.address(), 0..500);

    let mut cluster = Cluster::start(ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    })
    .unwrap();
    let example = Example::load("kafka-to-dynamodb.sql")
        .kafka_brokers(&kafka.address())
        .aws_endpoint(&service.endpoint())
        .checkpoints_in(&format!("file://{}", cluster.dir.path().display()))
        .checkpoint_interval("500 ms");
    let job = cluster
        .submit(example.script(), &["--parallelism", "2"])
        .unwrap();
    wait_for_leaderboard(&dynamodb, &expected(0..500));

    cluster
        .wait_for_checkpoint_after_now(&job, TIMEOUT)
        .unwrap();
    send(&kafka.address(), 500..1_000);
    cluster.kill_task_manager(0);
    send(&kafka.address(), 1_000..1_500);
    cluster.start_task_manager(0).unwrap();
    wait_for_leaderboard(&dynamodb, &expected(0..1_500));
    assert_eq!(cluster.status(&job).unwrap()["restarts"], 1);
}
