use arrow::datatypes::DataType;

use super::*;
use crate::testing::{batch, schema};

#[test]
fn the_rate_ends_and_the_count_stays() {
    let (mut tally, start) = (Tally::default(), Instant::now());
    tally.add(20, start, Occurrence::default);
    tally.add(10, start, || panic!("the example is still recent"));
    let key = Reporter::default().key("");
    assert_eq!(tally.summary(&key, start).per_second, 3.0);
    let later = tally.summary(&key, start + RATE_WINDOW);
    assert_eq!(
        (later.count, later.per_second, later.age_ms),
        (30, 0.0, 10_000)
    );
}

#[test]
fn the_list_is_bounded_and_empty_without_occurrences() {
    let reporter = Reporter::default();
    reporter.report(None, 0, |_| Occurrence::default());
    assert!(reporter.problems.list().is_empty());
    for column in 0..100 {
        reporter.report(Some(&column.to_string()), 1, |_| Occurrence::default());
    }
    assert_eq!(reporter.problems.list().len(), MAX_LISTED);
}

#[test]
fn an_example_is_one_short_printable_line() {
    assert_eq!(Record::Bytes(b"a\n\x1b\xff").excerpt(), r"a\n\u{1b}\xff");
    assert_eq!(Record::Bytes(&[b'a'; 9000]).excerpt().len(), 403);
    let columns = schema(&[("id", DataType::Int64), ("name", DataType::Utf8)]);
    let rows = batch(&columns, "7 null").unwrap();
    assert_eq!(Record::Row(rows.data(), 0).excerpt(), "id=7, name=NULL");
}

#[test]
fn a_record_shows_no_generated_name() {
    let names = [
        "$price",
        "$key5",
        "$key7",
        "#row",
        "SUM(A.$argument0)",
        "$SQUARED_DISTANCES(n)",
    ];
    let rows = batch(
        &schema(&names.map(|name| (name, DataType::Int64))),
        "1 2 3 4 5 6",
    )
    .unwrap();
    let record = Record::Row(rows.data(), 0);
    assert_eq!(
        record.whole().unwrap(),
        r#"{"$price":1,"(key)":2,"(key)0":3,"SUM(A.(expression))":5,"SUM_OF_SQUARED_DEVIATIONS(n)":6}"#
    );
    assert!(
        record
            .excerpt()
            .starts_with("$price=1, (key)=2, (key)=3, SUM(A.")
    );
}
