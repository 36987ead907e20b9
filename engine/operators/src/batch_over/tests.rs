use proptest::prelude::*;
use weir_proto::v1::operator::Kind;

use super::*;
use crate::testing::{Fixture, cell, integers, over_calls, parse, sorted};

/// Partition, sort key and value.
type Row = (i64, Option<i64>, i64);

/// `SUM`, `COUNT(DISTINCT)`, `MAX` and `LAST_VALUE` of each row's frame, straight from the definition.
fn model(window: &v1::BatchWindow, rows: &[Row]) -> Vec<String> {
    let key = window.order[0];
    let sign = if key.descending { -1 } else { 1 };
    let null = if key.nulls_first { -1000 } else { 1000 };
    let point = |row: &Row| row.1.map_or(null, |value| value * sign);

    let mut sorted = rows.to_vec();
    sorted.sort_by_key(|row| (row.0, point(row)));
    let result = |(place, row): (usize, &Row)| {
        let in_frame = |(other_place, other): &(usize, &Row)| {
            let distance = match window.rows {
                true => *other_place as i64 - place as i64,
                false => point(other) - point(row),
            };
            let limit = |bound: i64| {
                if window.rows || row.1.is_some() {
                    bound
                } else {
                    0
                }
            };
            other.0 == row.0
                && window.start.is_none_or(|start| distance >= limit(start))
                && window.end.is_none_or(|end| distance <= limit(end))
        };
        let frame = sorted.iter().enumerate().filter(in_frame);
        let frame: Vec<i64> = frame.map(|(_, row)| row.2).collect();
        let distinct: std::collections::BTreeSet<_> = frame.iter().collect();
        format!(
            "+I {} {} {} {} {} {} {}",
            row.0,
            cell(row.1),
            row.2,
            cell(frame.iter().copied().reduce(|a, b| a + b)),
            distinct.len(),
            cell(frame.iter().copied().max()),
            cell(frame.last().copied()),
        )
    };
    let mut results: Vec<String> = sorted.iter().enumerate().map(result).collect();
    results.sort();
    results
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn frames_match_the_definition_across_spills_and_a_rescale(
        rows in prop::collection::vec((0i64..3, prop::option::of(0i64..8), 0i64..6), 1..24),
        (is_rows, descending, nulls_first) in any::<(bool, bool, bool)>(),
        start in prop::option::of(-3i64..3),
        end in prop::option::of(-3i64..3),
        memory_bytes in prop::sample::select(vec![usize::MAX, 1]),
    ) {
        let window = v1::BatchWindow {
            order: vec![v1::SortColumn { column: 1, descending, nulls_first }],
            rows: is_rows,
            start,
            end,
            scale: 0,
        };
        let calls = ["SUM 2", "COUNT DISTINCT 2", "MAX 2", "LAST_VALUE 2"];
        let spec = v1::OverAggregate {
            partition_columns: vec![0],
            calls: over_calls(&calls),
            batch: Some(window.clone()),
            ..Default::default()
        };
        let fixture = Fixture::new(Kind::OverAggregate(spec), &[integers(3)], integers(7));
        let mut cluster = fixture.with_memory(memory_bytes).cluster(&[0], 2);
        cluster.push(&parse(&integers(3), "1 4 99"));
        for (place, (partition, key, value)) in rows.iter().enumerate() {
            cluster.push(&parse(&integers(3), &format!("{partition} {} {value}", cell(*key))));
            if place == rows.len() / 2 {
                cluster.restart(3);
            }
        }
        cluster.push(&parse(&integers(3), "-D 1 4 99"));
        cluster.watermark(i64::MAX);
        prop_assert_eq!(sorted(cluster.rows()), model(&window, &rows));
    }
}
