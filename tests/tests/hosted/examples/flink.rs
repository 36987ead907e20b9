//! The programs in `flink-examples-streaming` and `flink-examples-table` print the same as on Flink.
//!
//! Left out: `MatrixVectorMul` needs a GPU, `KafkaEventsGeneratorJob` needs a connector that the jar
//! lacks, and `KafkaStandaloneGenerator` is not a Flink program. The table examples run on 2.3.

use std::collections::{BTreeMap, BTreeSet};

use weir_tests::hosted::{LINES, finish};
use weir_tests::tier;

use super::engines::Example;

const BOTH: &[&str] = &LINES;
const NEWEST: &[&str] = &["2.3"];

/// Reduces an output to what must be equal.
type View = fn(Vec<String>) -> Vec<String>;

fn in_order(lines: Vec<String>) -> Vec<String> {
    lines
}

fn in_any_order(mut lines: Vec<String>) -> Vec<String> {
    lines.sort();
    lines
}

fn mask(line: &str, is_masked: fn(char) -> bool) -> String {
    let mut masked: Vec<_> = line
        .chars()
        .map(|it| if is_masked(it) { '#' } else { it })
        .collect();
    masked.dedup_by(|next, previous| next == previous && *next == '#');
    masked.into_iter().collect()
}

/// For output with the current time or with durations.
fn without_numbers(lines: Vec<String>) -> Vec<String> {
    in_any_order(
        lines
            .iter()
            .map(|line| mask(line, |it| it.is_ascii_digit()))
            .collect(),
    )
}

/// For random data: the distinct patterns of punctuation.
fn shapes(lines: Vec<String>) -> Vec<String> {
    let shapes = lines
        .iter()
        .map(|line| mask(line, |it| it.is_alphanumeric() || "-._".contains(it)));
    shapes.collect::<BTreeSet<_>>().into_iter().collect()
}

/// For `(word,count)` per window of the wall clock: the totals. Other lines stay as they are.
fn word_totals(lines: Vec<String>) -> Vec<String> {
    let mut totals = BTreeMap::<String, u64>::new();
    for line in &lines {
        let pair = line.strip_suffix(')').and_then(|it| it.rsplit_once(','));
        let counted = pair.and_then(|(word, count)| Some((word, count.parse().ok()?)));
        let (key, count) = counted.unwrap_or((line, 1));
        *totals.entry(key.to_owned()).or_default() += count;
    }
    totals
        .iter()
        .map(|(key, total)| format!("{key} {total}"))
        .collect()
}

/// Four subtasks each count through a quarter of the positive longs: the first five of each.
fn first_of_each_range(mut lines: Vec<String>) -> Vec<String> {
    lines.retain(|line| line["Number: ".len()..].parse::<u64>().unwrap() % (1 << 61) < 5);
    assert_eq!(lines.len(), 20);
    in_any_order(lines)
}

fn car_events() -> Option<String> {
    let event = |n: u64| {
        let (car, speed, time) = (n % 2, 40 + n * 7 % 50, 1_700_000_000_000 + n * 500);
        format!("({car},{speed},{}.0,{time})\n", n * 9)
    };
    Some((0..200).map(event).collect())
}

fn compare(example: &Example, lines: &[&str], view: View) {
    let lines = tier::sample_long(lines, 2);
    let expected: Vec<_> = lines
        .iter()
        .map(|line| view(example.on_flink(line)))
        .collect();
    for (line, expected) in lines.iter().zip(expected) {
        assert_eq!(
            view(example.on_weir(line)),
            expected,
            "Weir and Flink {line} differ"
        );
    }
}

macro_rules! examples {
    ($($name:ident: $class:literal, $lines:ident, $view:ident $(, $field:ident: $value:expr)*;)*) => {$(
        #[test]
        #[ignore = "long: make test-full"]
        fn $name() {
            compare(&Example { class: $class, $($field: $value,)* ..Example::default() }, $lines, $view);
        }
    )*};
}

examples! {
    word_count: "streaming.examples.wordcount.WordCount", BOTH, in_any_order, parallelism: 2;
    word_count_in_batch_mode: "streaming.examples.wordcount.WordCount", BOTH, in_any_order,
        parallelism: 2, arguments: &["--execution-mode", "BATCH"];
    window_word_count: "streaming.examples.windowing.WindowWordCount", BOTH, in_any_order,
        parallelism: 2, arguments: &["--window", "10", "--slide", "5"];
    session_windowing: "streaming.examples.windowing.SessionWindowing", BOTH, in_any_order;
    top_speed_windowing: "streaming.examples.windowing.TopSpeedWindowing", BOTH, in_order,
        input: car_events();
    grouped_processing_time_windows: "streaming.examples.windowing.GroupedProcessingTimeWindowExample",
        BOTH, without_numbers, heavy: true;
    side_output: "streaming.examples.sideoutput.SideOutputExample", BOTH, word_totals, parallelism: 2;
    window_join: "streaming.examples.join.WindowJoin", BOTH, shapes,
        arguments: &["--rate", "20"], lines: Some(10);
    async_io: "streaming.examples.async.AsyncIOExample", BOTH, in_order, lines: Some(50);
    data_generator: "streaming.examples.datagen.DataGenerator", BOTH, first_of_each_range,
        lines: Some(200);
    data_generator_per_checkpoint: "streaming.examples.datagen.DataGeneratorPerCheckpoint", BOTH,
        in_order, lines: Some(20);
    state_machine: "streaming.examples.statemachine.StateMachineExample", BOTH, shapes,
        arguments: &["--error-rate", "0.2"], lines: Some(30);
    socket_word_count: "streaming.examples.socket.SocketWindowWordCount", BOTH, in_any_order,
        socket: Some("one two three\n"), lines: Some(3);

    v2_word_count: "streaming.examples.dsv2.wordcount.WordCount", NEWEST, in_any_order, parallelism: 2;
    v2_join: "streaming.examples.dsv2.join.Join", NEWEST, in_any_order, parallelism: 2, unpacked: true;
    v2_windowing: "streaming.examples.dsv2.windowing.CountProductSalesWindowing", NEWEST, in_any_order,
        unpacked: true;
    v2_event_time: "streaming.examples.dsv2.eventtime.CountNewsClicks", NEWEST, in_any_order, unpacked: true;
    v2_watermarks: "streaming.examples.dsv2.watermark.CountSales", NEWEST, shapes, lines: Some(20);

    table_getting_started: "table.examples.java.basics.GettingStartedExample", NEWEST, in_order;
    table_stream_sql: "table.examples.java.basics.StreamSQLExample", NEWEST, in_any_order;
    table_stream_window_sql: "table.examples.java.basics.StreamWindowSQLExample", NEWEST, in_order;
    table_temporal_join: "table.examples.java.basics.TemporalJoinSQLExample", NEWEST, in_order;
    table_updating_top_city: "table.examples.java.basics.UpdatingTopCityExample", NEWEST, in_any_order;
    table_word_count: "table.examples.java.basics.WordCountSQLExample", NEWEST, in_any_order;
    table_functions: "table.examples.java.functions.AdvancedFunctionsExample", NEWEST, in_any_order;
    table_changelog_socket: "table.examples.java.connectors.ChangelogSocketExample", NEWEST, in_order,
        socket: Some("INSERT|ann|12\nINSERT|bo|5\nINSERT|ann|3\nDELETE|bo|5\n"), lines: Some(5);
}

#[test]
#[ignore = "long: make test-full"]
fn the_iteration_is_refused() {
    let class = "streaming.examples.iteration.IterateExample";
    let example = Example {
        class,
        ..Example::default()
    };
    finish(&mut example.weir_command("1.20")).refuses(&["iterat", "support"]);
}
