use std::collections::BTreeMap;

use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use proptest::prelude::*;
use weir_dataflow::testing::{Harness, batch, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::state::Keyed;
use crate::testing::window_spec as spec;
use crate::testing::{
    Fixture, TIME, after_restore, assert_frozen, at, lines, parse, rows_in, rows_until, sorted,
    stored, time, window,
};

fn input() -> SchemaRef {
    schema(&[
        ("k", DataType::Int64),
        ("t", TIME),
        ("v", DataType::Int64),
        ("s", DataType::Utf8),
    ])
}

fn output(spec: &v1::WindowAggregate) -> SchemaRef {
    let mut columns = vec![("k", DataType::Int64)];
    for call in &spec.aggregates {
        let text = call.arguments.first() == Some(&3) && call.function != "COUNT";
        columns.push((
            "a",
            if text {
                DataType::Utf8
            } else {
                DataType::Int64
            },
        ));
    }
    columns.extend(spec.window_properties.iter().map(|_| ("w", TIME)));
    schema(&columns)
}

fn fixture(spec: &v1::WindowAggregate) -> Fixture {
    Fixture::new(
        Kind::WindowAggregate(spec.clone()),
        &[input()],
        output(spec),
    )
}

fn open(spec: &v1::WindowAggregate) -> Harness {
    fixture(spec).open()
}

/// The LOCAL and the GLOBAL phase.
fn phases(mut spec: v1::WindowAggregate) -> [Fixture; 2] {
    spec.phase = Phase::Local.into();
    let mut local = fixture(&spec);
    local.output = weir_dataflow::agg::local_output_schema(&spec, &input())
        .unwrap()
        .into();
    spec.phase = Phase::Global.into();
    let mut global = fixture(&spec);
    global.inputs = vec![local.output.clone()];
    [local, global]
}

/// Arrow leaves a fraction of zero out.
fn shown(millis: i64) -> String {
    at(millis).trim_end_matches(".000").to_owned()
}

/// An output row of key 1.
fn result(values: &str, start: i64, end: i64) -> String {
    format!("+I 1 {values} {} {}", shown(start), shown(end))
}

fn rows(rows: &[(i64, i64, i64)]) -> Batch {
    let text = lines(rows, |(k, t, v)| format!("{k} {} {v} x{v}", at(*t)));
    parse(&input(), &text)
}

#[test]
fn a_window_fires_when_the_watermark_passes_its_last_millisecond() {
    let mut harness = open(&spec(
        window(v1::WindowKind::Tumble, 1000, 0),
        &["COUNT", "SUM 2"],
    ));
    harness
        .push(
            0,
            rows(&[(1, 0, 5), (2, 999, 6), (1, 1000, 7), (1, 500, 8)]),
        )
        .unwrap();
    assert_eq!(harness.watermark(998).unwrap(), 998);
    assert!(harness.rows().unwrap().is_empty());
    harness.watermark(999).unwrap();
    let (start, end) = (shown(0), shown(1000));
    assert_eq!(
        harness.rows().unwrap(),
        [
            format!("+I 1 2 13 {start} {end}"),
            format!("+I 2 1 6 {start} {end}")
        ]
    );
    // Late rows are dropped; those of an open window are not.
    harness
        .push(0, rows(&[(1, 999, 100), (1, 1999, 1)]))
        .unwrap();
    harness.end().unwrap();
    assert_eq!(harness.rows().unwrap(), [result("2 8", 1000, 2000)]);
    harness.snapshot().unwrap();
}

#[test]
fn a_reset_of_event_time_is_stored_and_keeps_open_windows() {
    let tumble = fixture(&spec(window(v1::WindowKind::Tumble, 1000, 0), &["COUNT"]));
    let mut harness = tumble.open();
    harness.push(0, rows(&[(1, 9000, 1)])).unwrap();
    harness.watermark(9000).unwrap();
    let reset = v1::EventTimeReset {
        after_ms: 5000,
        to_ms: None,
    };
    // No watermark arrives between the reset and the next snapshot.
    for event_time_reset in [Some(reset), None] {
        let snapshot = harness.snapshot().unwrap();
        let mut context = tumble.context(0, 1);
        context.event_time_reset = event_time_reset;
        harness = Harness::restore(tumble.operator(), context, &snapshot).unwrap();
    }
    harness.push(0, rows(&[(1, 1500, 1)])).unwrap();
    harness.end().unwrap();
    assert_eq!(
        harness.rows().unwrap(),
        [result("1", 1000, 2000), result("1", 9000, 10_000)]
    );
}

#[test]
fn two_phases_count_late_rows_and_not_partial_aggregates() {
    // In the second case, the GLOBAL phase is ahead, as after a restore.
    for (call, local_ms) in [("SUM 2", 5000), ("COUNT", 0)] {
        let [local, global] = phases(spec(window(v1::WindowKind::Tumble, 1000, 0), &[call]));
        let context = global.context(0, 1);
        let problems = context.info.row_problems.clone();
        let mut global = Harness::open_with(global.operator(), context).unwrap();
        let mut local = local.open();
        local.watermark(local_ms).unwrap();
        global.watermark(5000).unwrap();
        local
            .push(0, rows(&[(1, 10, 1), (1, 20, 1), (1, 6000, 1), (1, 30, 1)]))
            .unwrap();
        local.end().unwrap();
        for partials in local.take() {
            global.push(0, partials).unwrap();
        }
        global.end().unwrap();
        assert_eq!(global.rows().unwrap(), [result("1", 6000, 7000)]);
        let late = &problems.list()[0];
        assert_eq!((late.count, late.event_time_ms), (3, Some(5000)), "{call}");
    }
}

#[test]
fn rows_that_are_taken_back_leave_their_windows() {
    let mut spec = spec(
        window(v1::WindowKind::Hop, 2000, 1000),
        &[
            "COUNT",
            "SUM 2",
            "MAX 2",
            "LAST_VALUE 2",
            "COUNT DISTINCT 2",
        ],
    );
    spec.input_retracts = true;
    let mut harness = open(&spec);
    let line = |(kind, k, t, v): &(&str, i64, i64, i64)| format!("{kind} {k} {} {v} x", at(*t));
    let mut push = |changes: &[(&str, i64, i64, i64)]| {
        let text = lines(changes, line);
        harness.push(0, parse(&input(), &text)).unwrap();
        harness.snapshot().unwrap();
    };
    push(&[("+I", 1, 1500, 8), ("+I", 2, 1500, 7), ("+I", 1, 2500, 7)]);
    push(&[("-U", 1, 1500, 8), ("+U", 1, 1500, 6), ("-D", 2, 1500, 7)]);
    harness.end().unwrap();
    assert_eq!(
        harness.rows().unwrap(),
        [
            result("1 6 6 6 1", 0, 2000),
            result("2 13 7 7 2", 1000, 3000),
            result("1 7 7 7 1", 2000, 4000),
        ]
    );
}

#[test]
fn properties_stand_in_the_order_asked_for() {
    let mut spec = spec(window(v1::WindowKind::Tumble, 1000, 0), &[]);
    spec.window_properties = vec!["window_time".into(), "window_start".into()];
    let mut harness = open(&spec);
    harness.push(0, rows(&[(1, 10, 5)])).unwrap();
    harness.end().unwrap();
    assert_eq!(
        harness.rows().unwrap(),
        [format!("+I 1 {} {}", at(999), shown(0))]
    );
}

#[test]
fn a_window_that_comes_with_its_rows_needs_no_time_column() {
    let input = schema(&[("k", DataType::Int64), ("ws", TIME), ("we", TIME)]);
    let mut spec = spec(v1::WindowSpec::default(), &["COUNT"]);
    spec.window = None;
    spec.window_start_column = Some(1);
    spec.window_end_column = Some(2);
    let mut fixture = fixture(&spec);
    fixture.inputs = vec![input.clone()];
    let mut harness = fixture.open();
    let line = |start, end| format!("1 {} {}", at(start), at(end));
    let text = [
        line(0, 2000),
        line(1000, 2000),
        line(0, 2000),
        line(2000, 3000),
    ]
    .join("\n");
    harness.push(0, batch(&input, &text).unwrap()).unwrap();
    harness.watermark(1999).unwrap();
    assert_eq!(
        harness.sorted_rows().unwrap(),
        [result("1", 1000, 2000), result("2", 0, 2000),]
    );
    harness.push(0, parse(&input, &line(0, 2000))).unwrap();
    harness.end().unwrap();
    assert_eq!(harness.rows().unwrap(), [result("1", 2000, 3000)]);
}

#[test]
fn windows_of_processing_time_follow_the_clock() {
    let mut window = window(v1::WindowKind::Tumble, 1000, 0);
    window.processing_time = true;
    let mut harness = open(&spec(window, &["COUNT"]));
    harness.push(0, rows(&[(1, 50_000, 5)])).unwrap();
    harness.watermark(i64::MAX - 1).unwrap();
    harness.tick(999).unwrap();
    assert!(harness.rows().unwrap().is_empty());
    harness.tick(1000).unwrap();
    assert_eq!(harness.rows().unwrap(), [result("1", 0, 1000)]);
}

#[test]
fn the_end_of_the_input_closes_windows_of_processing_time() {
    let mut window = window(v1::WindowKind::Hop, 2000, 1000);
    window.processing_time = true;
    let mut harness = open(&spec(window, &["COUNT"]));
    harness.tick(1500).unwrap();
    harness.push(0, rows(&[(1, 50_000, 5)])).unwrap();
    harness.end().unwrap();
    let expected = [result("1", 0, 2000), result("1", 1000, 3000)];
    assert_eq!(harness.rows().unwrap(), expected);
}

#[test]
fn a_clock_that_goes_back_makes_no_row_late() {
    let mut window = window(v1::WindowKind::Tumble, 1000, 0);
    window.processing_time = true;
    let mut harness = open(&spec(window, &["COUNT"]));
    harness.tick(2500).unwrap();
    harness.tick(900).unwrap();
    harness.push(0, rows(&[(1, 0, 5)])).unwrap();
    harness.tick(3000).unwrap();
    assert_eq!(harness.rows().unwrap(), [result("1", 2000, 3000)]);
}

#[test]
fn rows_are_late_after_a_restore_if_they_were_before_but_not_behind_the_end_of_the_data() {
    let spec = spec(window(v1::WindowKind::Tumble, 1000, 0), &["COUNT"]);
    for (watermark, starts) in [(999, vec![1000]), (i64::MAX, vec![0, 1000])] {
        let seen = after_restore(
            &fixture(&spec),
            &[rows_in(0, rows(&[(1, 500, 5)])), time(watermark)],
            &[rows_in(0, rows(&[(1, 600, 5), (1, 1600, 5)])), time(1999)],
        );
        let window = |start: &i64| result("1", *start, start + 1000);
        assert_eq!(seen, starts.iter().map(window).collect::<Vec<_>>());
    }
}

#[test]
fn what_is_done_with_leaves_the_state() {
    let mut harness = open(&spec(
        window(v1::WindowKind::Hop, 4000, 1000),
        &["COUNT", "COUNT DISTINCT 3"],
    ));
    harness.push(0, rows(&[(1, 500, 5), (2, 600, 6)])).unwrap();
    harness.snapshot().unwrap();
    // Two groups, two distinct values, and how far time had come is not known yet.
    assert_eq!(harness.state_entries(), 4);
    assert_eq!(rows_until(&mut harness, 5000).len(), 8);
    assert_eq!(stored(&mut harness), 128);
}

#[test]
fn what_can_not_be_done_is_refused_by_name() {
    let refused = |spec: &v1::WindowAggregate| {
        Keyed::<WindowAggregate>::new(spec)
            .err()
            .map_or_else(String::new, |error| error.to_string())
    };
    let session = spec(window(v1::WindowKind::Session, 1000, 0), &["COUNT"]);
    assert!(refused(&session).contains("SESSION"));
    let mut other = spec(window(v1::WindowKind::Tumble, 1000, 0), &["COUNT"]);
    other.window_properties = vec!["window_size".into()];
    assert!(refused(&other).contains("window_size"));
    let mut harness = open(&spec(window(v1::WindowKind::Tumble, 1000, 0), &["COUNT"]));
    let error = harness
        .push(0, batch(&input(), "1 null 5 x").unwrap())
        .unwrap_err();
    assert!(error.to_string().contains("NULL"), "{error}");
    let retraction = batch(&input(), &format!("-D 1 {} 5 x", at(0))).unwrap();
    assert!(harness.push(0, retraction).is_err());
}

#[test]
fn key_groups_that_were_further_do_not_fire_twice() {
    let spec = spec(window(v1::WindowKind::Hop, 4000, 1000), &["COUNT"]);
    let mut cluster = fixture(&spec).cluster(&[0], 2);
    let all: Vec<(i64, i64, i64)> = (0..20).map(|k| (k, 500, 1)).collect();
    cluster.push(&rows(&all));
    // One subtask is further when the snapshot is taken.
    cluster.subtasks[0].watermark(1999).unwrap();
    cluster.subtasks[1].watermark(999).unwrap();
    let mut emitted = cluster.rows();
    cluster.restart(1);
    cluster.watermark(i64::MAX);
    emitted.extend(cluster.rows());
    let total = emitted.len();
    emitted.sort();
    emitted.dedup();
    assert_eq!((total, emitted.len()), (80, 80));
}

const AGGREGATES: [&str; 6] = [
    "COUNT",
    "SUM 2",
    "MIN 2",
    "MAX 3",
    "AVG 2",
    "COUNT DISTINCT 2",
];

/// By the definition: all windows of all rows.
fn naive(spec: v1::WindowSpec, rows: &[(i64, i64, i64)], distinct: bool) -> Vec<String> {
    let mut windows: BTreeMap<(i64, i64, i64), Vec<i64>> = BTreeMap::new();
    for (k, t, v) in rows {
        for end in 1..100_000 / 250 {
            let end = end * 250;
            let start = match spec.kind() {
                v1::WindowKind::Tumble if end % spec.size_ms == 0 => end - spec.size_ms,
                v1::WindowKind::Hop if (end - spec.size_ms) % spec.slide_ms == 0 => {
                    end - spec.size_ms
                }
                v1::WindowKind::Cumulate if end % spec.slide_ms == 0 => {
                    (end - 1) / spec.size_ms * spec.size_ms
                }
                _ => continue,
            };
            if (start..end).contains(t) {
                windows.entry((*k, start, end)).or_default().push(*v);
            }
        }
    }
    let line = |((k, start, end), values): (&(i64, i64, i64), &Vec<i64>)| {
        let sum: i64 = values.iter().sum();
        let text = values.iter().map(|v| format!("x{v}")).max().unwrap();
        let count = values.len() as i64;
        let different = values
            .iter()
            .collect::<std::collections::BTreeSet<_>>()
            .len();
        let different = if distinct {
            format!(" {different}")
        } else {
            String::new()
        };
        let (min, average) = (values.iter().min().unwrap(), sum / count);
        format!("+I {k} {count} {sum} {min} {text} {average}{different} {start} {end}")
    };
    windows.iter().map(line).collect()
}

/// Replaces the last two columns by milliseconds.
fn in_millis(row: &str) -> String {
    let millis = |text: &str| string_to_timestamp_nanos(text).unwrap() / 1_000_000;
    let (rest, end) = row.rsplit_once(' ').unwrap();
    let (rest, start) = rest.rsplit_once(' ').unwrap();
    format!("{rest} {} {}", millis(start), millis(end))
}

type Batches = Vec<Vec<(i64, i64, i64)>>;

/// Batches of rows that are out of order by less than 1500 ms, with a watermark that far behind.
fn batches() -> impl Strategy<Value = Batches> {
    let row = (0i64..5, 0i64..1500, -5i64..6);
    prop::collection::vec(prop::collection::vec(row, 1..12), 1..8).prop_map(|batches| {
        let shift = |(number, rows): (usize, Vec<(i64, i64, i64)>)| {
            let late = number as i64 * 700;
            rows.into_iter().map(|(k, t, v)| (k, t + late, v)).collect()
        };
        batches.into_iter().enumerate().map(shift).collect()
    })
}

fn windows() -> impl Strategy<Value = v1::WindowSpec> {
    prop::sample::select(vec![
        window(v1::WindowKind::Tumble, 1000, 0),
        window(v1::WindowKind::Hop, 2000, 500),
        window(v1::WindowKind::Hop, 1250, 500),
        window(v1::WindowKind::Hop, 500, 1000),
        window(v1::WindowKind::Cumulate, 3000, 750),
    ])
}

fn check(window: v1::WindowSpec, batches: Batches, spills: bool, restarts: bool) {
    let fixture =
        fixture(&spec(window, &AGGREGATES)).with_memory(if spills { 1 } else { 64 << 20 });
    let mut cluster = fixture.cluster(&[0], 1);
    let mut emitted = Vec::new();
    for (number, part) in batches.iter().enumerate() {
        cluster.push(&rows(part));
        cluster.watermark(number as i64 * 700 + 699);
        emitted.extend(cluster.rows());
        if restarts {
            cluster.restart([3, 2, 1][number % 3]);
        }
    }
    cluster.watermark(i64::MAX);
    emitted.extend(cluster.rows());
    let emitted = emitted.iter().map(|row| in_millis(row)).collect();
    let expected = naive(window, &batches.concat(), true);
    assert_eq!(sorted(emitted), sorted(expected));
}

fn check_phases(window: v1::WindowSpec, batches: Batches, restarts: bool) {
    let [local, global] = phases(spec(window, &AGGREGATES[..5]));
    let (mut first, mut second) = (local.open(), global.open());
    let mut emitted = Vec::new();
    let hand_on = |first: &mut Harness, second: &mut Harness| {
        let text = first.rows().unwrap().join("\n");
        if !text.is_empty() {
            second.push(0, parse(&local.output, &text)).unwrap();
        }
    };
    for (number, part) in batches.iter().enumerate() {
        first.push(0, rows(part)).unwrap();
        let watermark = first.watermark(number as i64 * 700 + 699).unwrap();
        hand_on(&mut first, &mut second);
        second.watermark(watermark).unwrap();
        emitted.extend(second.rows().unwrap());
        if restarts {
            first.snapshot().unwrap();
            hand_on(&mut first, &mut second);
            let snapshot = second.snapshot().unwrap();
            emitted.extend(second.rows().unwrap());
            (first, second) = (local.open(), global.restore(&snapshot));
        }
    }
    first.end().unwrap();
    hand_on(&mut first, &mut second);
    second.end().unwrap();
    emitted.extend(second.rows().unwrap());
    let emitted = emitted.iter().map(|row| in_millis(row)).collect();
    let expected = naive(window, &batches.concat(), false);
    assert_eq!(sorted(emitted), sorted(expected));
}

#[test]
fn a_local_phase_keeps_nothing_back_when_its_inputs_are_idle() {
    let [local, _] = phases(spec(window(v1::WindowKind::Hop, 2000, 1000), &["COUNT"]));
    let mut harness = local.open();
    harness.push(0, rows(&[(1, 100, 5), (1, 1100, 5)])).unwrap();
    assert_eq!(rows_until(&mut harness, 999).len(), 1);
    harness.idle().unwrap();
    assert_eq!(harness.rows().unwrap().len(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn windows_hold_what_they_hold_by_definition(
        window in windows(), batches in batches(), spills: bool, restarts: bool,
    ) {
        check(window, batches, spills, restarts);
    }

    #[test]
    fn two_phases_give_what_one_gives(window in windows(), batches in batches(), restarts: bool) {
        check_phases(window, batches, restarts);
    }
}

#[test]
fn rows_and_firings_behind_a_barrier_are_not_in_its_snapshot() {
    let aggregates = ["COUNT", "MAX 2", "COUNT DISTINCT 3"];
    let many = |t: i64, v: i64| {
        let keys: Vec<_> = (0..15).map(|k| (k, t, v)).collect();
        rows_in(0, rows(&keys))
    };
    let windows = [
        window(v1::WindowKind::Tumble, 1000, 0),
        window(v1::WindowKind::Hop, 2000, 1000),
    ];
    for (window, memory_bytes) in windows.into_iter().flat_map(|w| [(w, 1), (w, 64 << 20)]) {
        let fixture = fixture(&spec(window, &aggregates)).with_memory(memory_bytes);
        let before = [many(100, 1), many(1100, 2), time(1000), many(2100, 3)];
        let behind = [
            many(1200, 4),
            time(2000),
            many(2200, 5),
            time(3500),
            many(3600, 6),
        ];
        assert_frozen(&fixture, &before, &behind);
    }
}
