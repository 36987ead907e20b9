use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::DataType;
use proptest::prelude::*;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::testing::{Harness, batch, schema};
use weir_proto::v1::operator::Kind;

use super::*;
use crate::state::FROZEN_ENTRIES;
use crate::testing::group_spec as spec;
use crate::testing::{
    Fixture, assert_frozen, cell, create, integers, lines, parse, rows_in, stored,
};

fn input() -> SchemaRef {
    schema(&[
        ("k", DataType::Int64),
        ("v", DataType::Int64),
        ("s", DataType::Utf8),
        ("f", DataType::Boolean),
        ("d", DataType::Decimal128(10, 2)),
    ])
}

/// Output schema: the key, then what Flink gives for each call.
fn output(spec: &v1::GroupAggregate) -> SchemaRef {
    let input = input();
    let mut columns = vec![("k", DataType::Int64)];
    for call in &spec.aggregates {
        let argument = call.arguments.first().map(|c| input.field(*c as usize));
        let argument = argument.and_then(weir_dataflow::types::LogicalType::from_field);
        let result = weir_dataflow::agg::result_type(&call.function, argument.as_ref()).unwrap();
        columns.push(("a", result.logical_type.to_arrow()));
    }
    if spec.key_columns.is_empty() {
        columns.remove(0);
    }
    schema(&columns)
}

fn fixture(spec: &v1::GroupAggregate) -> Fixture {
    Fixture::new(Kind::GroupAggregate(spec.clone()), &[input()], output(spec))
}

fn open(spec: &v1::GroupAggregate) -> Harness {
    fixture(spec).open()
}

fn push(harness: &mut Harness, rows: &str) -> Vec<String> {
    harness.push(0, batch(&input(), rows).unwrap()).unwrap();
    harness.rows().unwrap()
}

fn total(mode: EmptyResult) -> Fixture {
    fixture(&v1::GroupAggregate {
        key_columns: Vec::new(),
        empty_result: mode.into(),
        ..spec(&["COUNT", "SUM 1", "MAX 1"], true)
    })
}

fn ticked(harness: &mut Harness) -> Vec<String> {
    crate::testing::tick(1)(harness);
    harness.rows().unwrap()
}

#[test]
fn the_result_for_no_rows_is_emitted_once_when_it_is_due() {
    use EmptyResult::{AtEnd, FromStart, WhenEmptied};
    let empty = "+I 0 null null";
    for mode in [AtEnd, WhenEmptied, FromStart] {
        let mut harness = total(mode).open();
        assert_eq!(ticked(&mut harness) == [empty], mode == FromStart);
        let first = push(&mut harness, "+I 1 5 x true 0");
        match mode {
            FromStart => assert_eq!(first, ["-U 0 null null", "+U 1 5 5"]),
            _ => assert_eq!(first, ["+I 1 5 5"]),
        }
        assert!(ticked(&mut harness).is_empty());
        assert_eq!(push(&mut harness, "-D 1 5 x true 0"), ["-D 1 5 5"]);
        assert_eq!(ticked(&mut harness) == [empty], mode != AtEnd);
        harness.end().unwrap();
        assert_eq!(harness.rows().unwrap() == [empty], mode == AtEnd);
    }
}

#[test]
fn a_restored_result_for_no_rows_is_updated_and_not_repeated() {
    let fixture = total(EmptyResult::FromStart);
    let row = || rows_in(0, batch(&input(), "+I 1 5 x true 0").unwrap());
    let tick = crate::testing::tick;
    assert_eq!(
        crate::testing::after_restore(&fixture, &[tick(1)], &[tick(2), row()]),
        ["+U 1 5 5", "-U 0 null null"]
    );
    assert!(crate::testing::after_restore(&fixture, &[row()], &[tick(2)]).is_empty());
}

/// Keys: a value and the number of the set. Sets 1 and 2 are empty.
fn grouping_sets(holds_output: bool) -> Fixture {
    let mut columns = vec![("k", DataType::Int64), ("set", DataType::Int32)];
    let input = schema(&columns);
    columns.push(("n", DataType::Int64));
    let spec = v1::GroupAggregate {
        key_columns: vec![0, 1],
        empty_sets: vec![1, 2],
        empty_result: EmptyResult::FromStart.into(),
        holds_output,
        ..spec(&["COUNT"], !holds_output)
    };
    Fixture::new(Kind::GroupAggregate(spec), &[input], schema(&columns))
}

#[test]
fn an_empty_grouping_set_has_one_row_among_all_subtasks() {
    for (holds_output, memory_bytes) in [(false, usize::MAX), (true, usize::MAX), (true, 1)] {
        let fixture = grouping_sets(holds_output).with_memory(memory_bytes);
        let mut cluster = fixture.cluster(&[0, 1], 3);
        cluster.push(&parse(&fixture.inputs[0], "7 0; null 2"));
        let mut rows = cluster.rows();
        for parallelism in [4, 2] {
            cluster.watermark(i64::MAX);
            rows.extend(cluster.rows());
            cluster.restart(parallelism);
        }
        rows.sort();
        assert_eq!(rows, ["+I 7 0 1", "+I null 1 0", "+I null 2 1"]);
    }
}

#[test]
fn an_emptied_grouping_set_gets_its_row_back_before_the_end() {
    let fixture = grouping_sets(false);
    let mut harness = fixture.open();
    assert_eq!(ticked(&mut harness), ["+I null 1 0", "+I null 2 0"]);
    for rows in ["+I null 1", "-D null 1", "+I 7 0"] {
        harness.push(0, parse(&fixture.inputs[0], rows)).unwrap();
    }
    let changes = [
        "-U null 1 0",
        "+U null 1 1",
        "-D null 1 1",
        "+I 7 0 1",
        "+I null 1 0",
    ];
    assert_eq!(ticked(&mut harness), changes);
}

#[test]
fn a_key_changes_once_a_batch_and_only_if_its_result_does() {
    let mut harness = open(&spec(&["COUNT", "SUM 1", "MAX 1"], false));
    assert_eq!(
        push(&mut harness, "1 5 x true 0\n2 7 x true 0\n1 null x true 0"),
        ["+I 1 2 5 5", "+I 2 1 7 7"]
    );
    assert_eq!(
        push(&mut harness, "1 6 x true 0\n1 1 x true 0"),
        ["-U 1 2 5 5", "+U 1 4 12 6"]
    );
    let mut harness = open(&spec(&["MAX 1"], false));
    assert_eq!(push(&mut harness, "1 5 x true 0"), ["+I 1 5"]);
    assert!(push(&mut harness, "1 4 x true 0").is_empty());
}

#[test]
fn without_update_before_only_the_new_results_come() {
    let mut spec = spec(&["COUNT"], true);
    spec.emit_update_before = false;
    let mut harness = open(&spec);
    assert_eq!(push(&mut harness, "1 5 x true 0"), ["+I 1 1"]);
    assert_eq!(push(&mut harness, "1 5 x true 0"), ["+U 1 2"]);
    assert_eq!(
        push(&mut harness, "-D 1 5 x true 0\n-D 1 5 x true 0"),
        ["-D 1 2"]
    );
}

#[test]
fn a_group_ends_with_its_last_row_and_starts_anew() {
    let mut harness = open(&spec(
        &["COUNT", "SUM 1", "MIN 1", "COUNT DISTINCT 1"],
        true,
    ));
    assert_eq!(
        push(&mut harness, "1 5 x true 0\n1 3 x true 0"),
        ["+I 1 2 8 3 2"]
    );
    assert_eq!(
        push(&mut harness, "-D 1 3 x true 0"),
        ["-U 1 2 8 3 2", "+U 1 1 5 5 1"]
    );
    assert!(stored(&mut harness) > 0);
    assert_eq!(push(&mut harness, "-D 1 5 x true 0"), ["-D 1 1 5 5 1"]);
    assert_eq!(stored(&mut harness), 0);
    // A retraction from a group that is not there is passed over.
    assert!(push(&mut harness, "-D 1 5 x true 0").is_empty());
    assert_eq!(push(&mut harness, "1 9 x true 0"), ["+I 1 1 9 9 1"]);
}

#[test]
fn of_whole_rows_only_those_are_taken_back_that_are_there() {
    let mut harness = open(&spec(&["$LAST_ROW 2"], true));
    assert_eq!(push(&mut harness, "1 0 a true 0"), ["+I 1 a"]);
    assert!(push(&mut harness, "-D 1 0 x true 0").is_empty());
    assert_eq!(push(&mut harness, "1 0 b true 0"), ["-U 1 a", "+U 1 b"]);
    // One that came is taken back once, also in the same batch.
    let rows = "1 0 c true 0\n-D 1 0 c true 0\n-D 1 0 c true 0\n-U 1 0 b true 0";
    assert_eq!(push(&mut harness, rows), ["-U 1 b", "+U 1 a"]);
    assert_eq!(push(&mut harness, "-D 1 0 a true 0"), ["-D 1 a"]);
    assert!(push(&mut harness, "-D 1 0 a true 0").is_empty());
}

#[test]
fn without_keys_there_is_one_group() {
    let mut spec = spec(&["COUNT", "SUM 1"], false);
    spec.key_columns.clear();
    let mut harness = open(&spec);
    assert_eq!(
        push(&mut harness, "1 5 x true 0\n2 6 x true 0"),
        ["+I 2 11"]
    );
    assert_eq!(push(&mut harness, "1 5 x true 0"), ["-U 2 11", "+U 3 16"]);
}

#[test]
fn numbers_are_those_of_flink() {
    let mut harness = open(&spec(&["SUM 1", "AVG 1", "AVG 4", "SUM 4"], false));
    let rows = format!(
        "1 {} x true 1.00\n1 -2 x true 0.01\n1 null x true 0.01",
        i64::MAX
    );
    assert_eq!(
        push(&mut harness, &rows),
        [format!(
            "+I 1 {} {} 0.340000 1.02",
            i64::MAX - 2,
            (i64::MAX - 2) / 2
        )]
    );
    assert_eq!(
        push(&mut harness, "2 -3 x true null\n2 -4 x true null"),
        ["+I 2 -7 -3 null null"]
    );
    assert_eq!(
        push(&mut harness, "3 null x true 1"),
        ["+I 3 null null 1.000000 1.00"]
    );
}

#[test]
fn two_phases_give_what_one_gives() {
    let aggregates = [
        "COUNT", "AVG 1", "MIN 2", "MAX 4", "SUM 1 ?3", "COUNT 1", "SUM 4",
    ];
    let mut local = spec(&aggregates, false);
    local.phase = Phase::Local.into();
    let mut global = local.clone();
    global.phase = Phase::Global.into();
    let between: SchemaRef = weir_dataflow::agg::group_local_output_schema(&local, &input())
        .unwrap()
        .into();
    let (mut first, mut second) = (fixture(&local), fixture(&global));
    (first.output, second.inputs) = (between.clone(), vec![between.clone()]);
    let (mut first, mut second) = (first.open(), second.open());
    let mut single = open(&spec(&aggregates, false));
    let rows = "1 5 b true 1.5\n2 null a false null\n1 7 a null 2\n1 null c true 1";
    first.push(0, batch(&input(), rows).unwrap()).unwrap();
    assert!(first.rows().unwrap().is_empty());
    first.snapshot().unwrap();
    let partials: Vec<String> = first.rows().unwrap();
    let text = partials.join("\n");
    second.push(0, batch(&between, &text).unwrap()).unwrap();
    assert_eq!(second.rows().unwrap(), push(&mut single, rows));
    assert_eq!(first.state_entries(), 0);
}

#[test]
fn a_group_has_no_row_while_its_result_overflows() {
    let fixture = fixture(&spec(&["SUM 1"], false));
    let problems = RowProblems::default().with_dead_letters(v1::DeadLetters::DroppedAndFailed);
    let context = || {
        let mut context = fixture.context(0, 1);
        context.info.row_problems = problems.clone();
        context
    };
    let mut harness = Harness::open_with(fixture.operator(), context()).unwrap();
    let row = |value: i64| format!("1 {value} x true 0");
    push(&mut harness, &row(5));
    assert_eq!(push(&mut harness, &row(i64::MAX)), ["-D 1 5"]);
    let letters = problems.take_dead_letters();
    assert!(letters[0].reason.contains("SUM(v) overflows BIGINT"));
    assert_eq!(letters[0].record.as_deref(), Some(r#"{"k":1}"#));
    let snapshot = harness.snapshot().unwrap();
    let mut harness = Harness::restore(fixture.operator(), context(), &snapshot).unwrap();
    assert!(push(&mut harness, &row(1)).is_empty());
    assert_eq!(push(&mut harness, &row(-i64::MAX)), ["+I 1 6"]);
}

#[test]
fn what_can_not_be_done_is_refused_by_name() {
    let refused = |spec| {
        let opened = create(Kind::GroupAggregate(spec))
            .and_then(|operator| Harness::open(operator, vec![input()], integers(2)));
        opened.err().unwrap().to_string()
    };
    assert!(refused(spec(&["MEDIAN 1"], false)).contains("MEDIAN"));
    assert!(refused(spec(&["COUNT ?1"], false)).contains("BOOLEAN"));
}

#[test]
fn state_of_another_layout_is_refused() {
    let mut harness = open(&spec(&["SUM 1"], false));
    push(&mut harness, "1 5 x true 0");
    let snapshot = harness.snapshot().unwrap();
    let other = fixture(&spec(&["MIN 1"], false));
    let restored = Harness::restore(other.operator(), other.context(0, 1), &snapshot);
    let error = restored.err().unwrap().to_string();
    assert!(error.contains("Sum") && error.contains("Min"), "{error}");
}

/// A row: key, number, text, flag, decimal in hundredths.
type Row = (
    Option<i64>,
    Option<i64>,
    &'static str,
    Option<bool>,
    Option<i64>,
);

fn row() -> impl Strategy<Value = Row> {
    (
        prop::option::weighted(0.9, 0i64..6),
        prop::option::weighted(0.8, -3i64..4),
        prop::sample::select(vec!["a", "bb", "c", "dddd"]),
        prop::option::of(any::<bool>()),
        prop::option::weighted(0.8, -300i64..300),
    )
}

fn hundredths(value: i64) -> String {
    let sign = if value < 0 { "-" } else { "" };
    format!("{sign}{}.{:02}", value.abs() / 100, value.abs() % 100)
}

fn text(row: &Row) -> String {
    let (key, number, flag) = (cell(row.0), cell(row.1), cell(row.3));
    let decimal = cell(row.4.map(hundredths));
    format!("{key} {number} {} {flag} {decimal}", row.2)
}

const AGGREGATES: [&str; 13] = [
    "COUNT",
    "COUNT 1",
    "SUM 1",
    "AVG 1",
    "MIN 1",
    "MAX 2",
    "COUNT DISTINCT 1",
    "COUNT DISTINCT 1 ?3",
    "COUNT DISTINCT 2",
    "SUM DISTINCT 1 ?3",
    "COUNT ?3",
    "MAX 4 ?3",
    "SUM 4",
];

/// The same by the definition.
fn naive(rows: &[Row]) -> String {
    let values = || rows.iter().filter_map(|row| row.1);
    let flagged = || rows.iter().filter(|row| row.3 == Some(true));
    let (count, sum) = (values().count() as i64, values().sum::<i64>());
    let decimals: Vec<i64> = rows.iter().filter_map(|row| row.4).collect();
    let distinct = |values: &mut dyn Iterator<Item = i64>| values.collect::<BTreeSet<_>>();
    let flagged_values = distinct(&mut flagged().filter_map(|row| row.1));
    let cells = [
        rows.len().to_string(),
        count.to_string(),
        cell((count > 0).then(|| sum.to_string())),
        cell((count > 0).then(|| (sum / count).to_string())),
        cell(values().min()),
        cell(rows.iter().map(|row| row.2).max()),
        distinct(&mut values()).len().to_string(),
        flagged_values.len().to_string(),
        rows.iter()
            .map(|row| row.2)
            .collect::<BTreeSet<_>>()
            .len()
            .to_string(),
        cell((!flagged_values.is_empty()).then(|| flagged_values.iter().sum::<i64>().to_string())),
        flagged().count().to_string(),
        cell(flagged().filter_map(|row| row.4).max().map(hundredths)),
        cell((!decimals.is_empty()).then(|| hundredths(decimals.iter().sum()))),
    ];
    cells.join(" ")
}

/// Plays a changelog into the rows it stands for; every change must fit them.
fn play(table: &mut BTreeMap<String, String>, changes: Vec<String>) {
    for change in changes {
        let (kind, rest) = change.split_at(2);
        let (key, result) = rest.trim().split_once(' ').unwrap();
        match kind {
            "+I" | "+U" => assert_eq!(table.insert(key.into(), result.into()), None, "{change}"),
            _ => assert_eq!(table.remove(key).as_deref(), Some(result), "{change}"),
        }
    }
}

fn check(batches: Vec<Vec<(Row, bool)>>, retracts: bool, memory_bytes: usize, restarts: bool) {
    let spec = spec(&AGGREGATES, retracts);
    let mut cluster = fixture(&spec).with_memory(memory_bytes).cluster(&[0], 1);
    let mut table = BTreeMap::new();
    for (number, (batch, live)) in changelog(batches, retracts).into_iter().enumerate() {
        cluster.push(&batch);
        play(&mut table, cluster.rows());
        let mut expected: BTreeMap<String, Vec<Row>> = BTreeMap::new();
        for row in &live {
            expected.entry(cell(row.0)).or_default().push(*row);
        }
        let expected: BTreeMap<String, String> = expected
            .iter()
            .map(|(key, rows)| (key.clone(), naive(rows)))
            .collect();
        assert_eq!(table, expected);
        if restarts {
            cluster.restart([3, 2, 1][number % 3]);
        }
    }
}

#[test]
fn a_hot_key_with_more_values_than_memory_has_the_same_results() {
    let row = |at: i64| {
        let value = Some(at * 7919 % 211);
        (
            (Some(at % 2), value, "a", Some(true), value),
            at > 300 && at % 5 > 0,
        )
    };
    let batches = (0..75).map(|first| (first * 10..first * 10 + 10).map(row).collect());
    for memory_bytes in [1, 30_000] {
        check(batches.clone().collect(), true, memory_bytes, false);
    }
}

#[test]
fn a_barrier_writes_no_more_for_more_keys() {
    let mut harness = open(&spec(&["COUNT", "COUNT DISTINCT 1", "MAX 1"], true));
    for first in [0, 1000, 2000] {
        let rows = lines(first..first + 1000, |k| format!("{k} {k} x true 0"));
        push(&mut harness, &rows);
    }
    harness.begin_snapshot().unwrap();
    assert_eq!(harness.state_entries(), 0);
    let (mut written, mut parts) = (0, 0);
    while harness.write_frozen().unwrap() {
        assert!(harness.state_entries() - written <= FROZEN_ENTRIES);
        written = harness.state_entries();
        parts += 1;
    }
    assert_eq!(harness.state_entries(), 9000);
    assert!(parts > 9000 / FROZEN_ENTRIES, "{parts}");
}

const COLLECTING: [&str; 6] = [
    "ARRAY_AGG 1",
    "ARRAY_AGG DISTINCT 1",
    "$ARRAY_AGG_IGNORE_NULLS 1",
    "FIRST_VALUE 1",
    "LAST_VALUE 1",
    "COUNT",
];

/// Values in the order in which they came; what is taken back is the first of its like, of distinct ones the last.
fn naive_collection(values: &[Option<i64>], first_ones: &[Option<i64>]) -> String {
    let shown = |values: &mut dyn Iterator<Item = Option<i64>>| {
        let cells: Vec<String> = values.map(cell).collect();
        match cells.is_empty() {
            true => "null".to_owned(),
            false => format!("[{}]", cells.join(", ")),
        }
    };
    let present: Vec<i64> = values.iter().copied().flatten().collect();

    [
        shown(&mut values.iter().copied()),
        shown(&mut first_ones.iter().copied()),
        shown(&mut present.iter().copied().map(Some)),
        cell(present.first()),
        cell(present.last()),
        values.len().to_string(),
    ]
    .join(" ")
}

/// What a group has: its values, and each of them once.
type Collected = (Vec<Option<i64>>, Vec<Option<i64>>);

fn check_collected(batches: Vec<Vec<(i64, Option<i64>, bool)>>, memory_bytes: usize) {
    let spec = spec(&COLLECTING, true);
    let mut cluster = fixture(&spec).with_memory(memory_bytes).cluster(&[0], 1);
    let mut groups: BTreeMap<i64, Collected> = BTreeMap::new();
    let mut table = BTreeMap::new();
    for (number, rows) in batches.into_iter().enumerate() {
        let mut lines = Vec::new();
        for (key, value, remove) in rows {
            let (values, once) = groups.entry(key).or_default();
            let known = values.iter().position(|known| *known == value);
            let kind = match known.filter(|_| remove) {
                Some(place) => {
                    values.remove(place);
                    "-D"
                }
                None => {
                    values.push(value);
                    "+I"
                }
            };
            match (values.contains(&value), once.contains(&value)) {
                (true, false) => once.push(value),
                (false, true) => once.retain(|known| *known != value),
                _ => {}
            }
            lines.push(format!("{kind} {key} {} x true 0", cell(value)));
        }
        cluster.push(&batch(&input(), &lines.join("\n")).unwrap());
        play(&mut table, cluster.rows());
        groups.retain(|_, (values, _)| !values.is_empty());
        let expected = groups
            .iter()
            .map(|(key, (values, once))| (key.to_string(), naive_collection(values, once)));
        assert_eq!(table, expected.collect::<BTreeMap<_, _>>());
        cluster.restart([3, 2, 1][number % 3]);
    }
}

/// Batches, each with the rows that are there after it. Retractions are of rows that are still there.
fn changelog(batches: Vec<Vec<(Row, bool)>>, retracts: bool) -> Vec<(Batch, Vec<Row>)> {
    let mut live: Vec<Row> = Vec::new();
    let changes = |rows: Vec<(Row, bool)>| {
        let changes = lines(rows, |(row, remove)| {
            if retracts && remove && !live.is_empty() {
                format!("-D {}", text(&live.swap_remove(live.len() / 2)))
            } else {
                live.push(row);
                format!("+I {}", text(&row))
            }
        });
        (parse(&input(), &changes), live.clone())
    };
    batches.into_iter().map(changes).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn what_comes_behind_a_barrier_is_not_in_its_snapshot(
        batches in prop::collection::vec(prop::collection::vec((row(), any::<bool>()), 1..20), 2..8),
        barrier in 1usize..7,
        retracts: bool,
        spills: bool,
    ) {
        let collecting = ["COLLECT 2", "ARRAY_AGG 1", "$SQUARED_DISTANCES 1", "LAST_VALUE 4"];
        let spec = spec(&[&AGGREGATES[..], &collecting].concat(), retracts);
        let fixture = fixture(&spec).with_memory(if spills { 1 } else { 64 << 20 });
        let batches = changelog(batches, retracts).into_iter();
        let mut before: Vec<_> = batches.map(|(batch, _)| rows_in(0, batch)).collect();
        let behind = before.split_off(barrier.min(before.len()));
        assert_frozen(&fixture, &before, &behind);
    }

    #[test]
    fn collected_values_are_those_that_are_there(
        batches in prop::collection::vec(
            prop::collection::vec((0i64..3, prop::option::weighted(0.8, 0i64..4), any::<bool>()), 1..12),
            1..8,
        ),
        spills: bool,
    ) {
        check_collected(batches, if spills { 1 } else { 64 << 20 });
    }

    #[test]
    fn any_changelog_gives_what_its_rows_give(
        batches in prop::collection::vec(prop::collection::vec((row(), any::<bool>()), 1..12), 1..8),
        retracts: bool,
        memory_bytes in prop_oneof![Just(1), 4000..20_000usize, Just(64 << 20)],
        restarts: bool,
    ) {
        check(batches, retracts, memory_bytes, restarts);
    }
}

#[test]
fn a_group_that_ends_by_a_row_that_it_never_had_leaves_no_distinct_values() {
    let spec = spec(&["COUNT DISTINCT 1"], true);
    for (added, taken_back) in [("7", "5"), ("7", "null"), ("null", "7")] {
        let mut harness = open(&spec);
        push(&mut harness, &format!("1 {added} x true 0"));
        harness.snapshot().unwrap();
        push(&mut harness, &format!("-D 1 {taken_back} x true 0"));
        assert_eq!(stored(&mut harness), 0);
        assert_eq!(push(&mut harness, "1 7 x true 0"), ["+I 1 1"]);
    }
    let step = |text| rows_in(0, batch(&input(), text).unwrap());
    assert_frozen(
        &fixture(&spec),
        &[step("1 7 x true 0")],
        &[step("-D 1 5 x true 0")],
    );
}

#[test]
fn a_distinct_value_that_outlived_its_group_does_not_prevent_a_restore() {
    let spec = spec(&["COUNT DISTINCT 1"], true);
    let mut cluster = fixture(&spec).with_memory(1).cluster(&[0], 1);
    for row in ["1 null", "1 null", "-D 1 5", "-D 1 null"] {
        push(&mut cluster.subtasks[0], &format!("{row} x true 0"));
    }
    cluster.fixture.memory_bytes = usize::MAX;
    cluster.restart(1);
    assert_eq!(push(&mut cluster.subtasks[0], "1 5 x true 0"), ["+I 1 1"]);
}

#[test]
fn a_collection_is_emitted_without_its_old_value_only_if_it_changes() {
    let mut harness = open(&v1::GroupAggregate {
        emit_update_before: false,
        ..spec(&["COLLECT 1"], false)
    });
    let kinds = |rows: Vec<String>| Vec::from_iter(rows.iter().map(|row| row[..4].to_owned()));
    assert_eq!(kinds(push(&mut harness, "1 5 a true 1")), ["+I 1"]);
    assert_eq!(
        kinds(push(&mut harness, "2 5 a true 1\n1 5 a true 1")),
        ["+I 2", "+U 1"]
    );
    assert_eq!(
        kinds(push(&mut harness, "1 null a true 1\n2 6 a true 1")),
        ["+U 2"]
    );
}
