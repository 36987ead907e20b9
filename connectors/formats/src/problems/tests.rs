use arrow::datatypes::{DataType, Field};
use weir_connectors_api::OptionReader;
use weir_dataflow::testing::{open_context, schema};
use weir_proto::v1;

use super::*;
use crate::Format;

/// Decodes each record as a batch of its own.
fn problems(format: &str, records: &[&str]) -> Vec<v1::RowProblem> {
    let price = DataType::Struct(vec![Field::new("net", DataType::Int64, true)].into());
    problems_with(price, format, records)
}

fn problems_with(price: DataType, format: &str, records: &[&str]) -> Vec<v1::RowProblem> {
    let table = schema(&[("order_id", DataType::Int64), ("price", price)]);
    let options = BTreeMap::from([
        ("format".to_owned(), format.to_owned()),
        (format!("{format}.ignore-parse-errors"), "true".to_owned()),
    ]);
    let format = Format::required(&OptionReader::new("test", &options), "").unwrap();
    let mut decoder = format.decoder(&table, &table).unwrap();
    let info = open_context(Vec::new(), table, 0, 1).info;
    let problems = DecodeProblems::new(&info, Counter::noop());
    for (offset, record) in records.iter().enumerate() {
        let decoded = decoder.decode(&[record.as_bytes()]).unwrap();
        problems.report(
            &decoded,
            |_| Some(record.as_bytes()),
            |_| format!("offset {offset}"),
        );
    }
    info.row_problems.list()
}

fn counts(problems: &[v1::RowProblem]) -> Vec<(ProblemKind, &str, u64)> {
    problems
        .iter()
        .map(|problem| (problem.kind(), problem.column.as_str(), problem.count))
        .collect()
}

#[test]
fn a_skipped_record_does_not_also_count_its_fields() {
    let json = [
        r#"{"order_id":1,"price":{"net":"secret"}}"#,
        r#"{"order_id":"secret","#,
    ];
    for (format, records) in [("json", json), ("csv", ["1,secret", "secret,2,3"])] {
        let found = problems(format, &records);
        assert_eq!(
            counts(&found),
            [
                (ProblemKind::Skipped, "", 1),
                (ProblemKind::Nulled, "price.net", 1)
            ]
        );
        let example = found[0].example.as_ref().unwrap();
        assert_eq!(example.record, records[1]);
        assert_eq!(example.position, "offset 1");
        assert!(
            !found
                .iter()
                .any(|problem| problem.reason.contains("secret"))
        );
    }
}

#[test]
fn a_column_is_reported_until_it_has_a_value() {
    let misspelled = r#"{"orderId":1,"price":{}}"#;
    let found = problems("json", &[misspelled, misspelled]);
    assert_eq!(
        counts(&found),
        ["order_id", "price.net"].map(|column| (ProblemKind::AlwaysNull, column, 2))
    );
    assert_eq!(found[0].reason, "the records have a field 'orderId'");
    assert_eq!(found[1].reason, "");
    let complete = r#"{"order_id":1,"price":{"net":2}}"#;
    assert!(problems("json", &[misspelled, complete, misspelled]).is_empty());
}

#[test]
fn an_explicit_null_is_no_problem() {
    let record = r#"{"order_id": null,"price":{"net":null}}"#;
    assert!(problems("json", &[record, "{}"]).is_empty());
}

#[test]
fn an_empty_csv_field_is_not_invalid_but_a_missing_one_is() {
    let found = problems("csv", &["1,2", ",2", "1"]);
    assert_eq!(counts(&found), [(ProblemKind::Nulled, "price", 1)]);
}

#[test]
fn a_field_in_an_array_is_reported_once_there_are_elements() {
    let row = DataType::Struct(vec![Field::new("net", DataType::Int64, true)].into());
    let prices = DataType::new_list(row, true);
    let records = [
        r#"{"order_id":1,"price":[]}"#,
        r#"{"price":[{"Net":1}]}"#,
        r#"{"price":[{"net":1}]}"#,
    ];
    let after = |count: usize| problems_with(prices.clone(), "json", &records[..count]);
    assert!(after(1).is_empty());
    assert_eq!(after(2)[0].reason, "the records have a field 'Net'");
    assert!(after(3).is_empty());
}
