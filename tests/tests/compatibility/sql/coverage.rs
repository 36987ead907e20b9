//! Checks that the SQL fixtures cover all operators and functions.

use std::collections::BTreeSet;
use std::path::Path;

use prost::Message as _;
use prost_types::FileDescriptorSet;
use serde_json::Value;
use weir_proto::v1::OperatorSnapshot;

use super::{GROUPS, sql_fixtures};
use crate::compatibility::release::{checkout, entries, fixtures, lines, name, read};

const STATELESS: [&str; 4] = [
    "changelog_conversion",
    "lookup_join",
    "unnest",
    "window_assign",
];

/// The stored plans in `application_kinds` have these, or the replay in `application_features/backfill`.
const IN_APPLICATIONS: [&str; 5] = [
    "conform",
    "hosted",
    "python_calc",
    "python_correlate",
    "sink_gate",
];

/// The fields of `Operator.kind`.
fn operator_kinds() -> BTreeSet<String> {
    let files = FileDescriptorSet::decode(weir_proto::DESCRIPTORS)
        .unwrap()
        .file;
    let files = files.iter().filter(|file| file.package() == "weir.v1");
    let mut messages = files.flat_map(|file| &file.message_type);
    let operator = messages
        .find(|message| message.name() == "Operator")
        .unwrap();
    let is_kind = |index: i32| operator.oneof_decl[index as usize].name() == "kind";
    let kinds = operator
        .field
        .iter()
        .filter(|field| field.oneof_index.is_some_and(is_kind));
    kinds.map(|field| field.name().to_owned()).collect()
}

fn operators(fixture: &Path) -> Vec<Value> {
    let plan: Value = serde_json::from_str(&read(&fixture.join("plan.json"))).unwrap();
    let vertices = plan["graph"]["vertices"].as_array().unwrap().iter();
    vertices
        .flat_map(|vertex| vertex["chain"].as_array().unwrap().clone())
        .collect()
}

fn has_state(snapshot: &OperatorSnapshot) -> bool {
    let mut files = snapshot.keyed.iter().flat_map(|keyed| &keyed.files);
    // Event-time operators store their progress even if they hold no row.
    let mut lists = snapshot.states.iter();
    files.any(|file| file.local_name.ends_with(".sst"))
        || lists.any(|list| list.name != "progress" && !list.items.is_empty())
}

fn operators_with_state(fixture: &Path) -> Vec<Value> {
    let Ok(bytes) = std::fs::read(fixture.join("savepoint/_metadata")) else {
        return Vec::new();
    };
    let snapshots = weir_snapshot::manifest::decode(&bytes).unwrap().operators;
    let mut operators = operators(fixture);
    operators.retain(|operator| {
        let mut snapshots = snapshots.iter();
        snapshots.any(|it| operator["uid"] == it.operator_uid && has_state(it))
    });
    operators
}

fn missing_kinds(of: fn(&Path) -> Vec<Value>) -> Vec<String> {
    let operators: Vec<Value> = sql_fixtures().iter().flat_map(|it| of(it)).collect();
    let is_missing = |kind: &String| operators.iter().all(|it| it.get(kind).is_none());
    let kinds = operator_kinds().into_iter();
    let kinds = kinds.filter(|kind| !IN_APPLICATIONS.contains(&kind.as_str()));
    kinds.filter(is_missing).collect()
}

#[test]
fn every_operator_kind_is_in_a_plan() {
    assert_eq!(missing_kinds(operators), [""; 0]);
}

#[test]
fn every_stateful_operator_kind_has_state_in_a_savepoint() {
    assert_eq!(missing_kinds(operators_with_state), STATELESS);
}

#[test]
fn every_function_is_in_a_compiled_query() {
    let scripts = sql_fixtures().into_iter();
    let text: String = scripts.map(|it| read(&it.join("job.sql"))).collect();
    let text = text.to_lowercase();
    let words: BTreeSet<&str> = text
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .collect();
    let names = checkout().join("tests/tests/compatibility/interface/names");
    let mut missing = lines(&names.join("functions.txt"));
    // LEAD is listed but always rejected.
    missing.retain(|name| name != "lead" && !words.contains(name.as_str()));
    assert_eq!(missing, [""; 0]);
}

#[test]
fn every_group_has_a_test() {
    for sql in fixtures("sql") {
        for group in entries(&sql) {
            assert!(GROUPS.contains(&name(&group)), "{}", group.display());
        }
    }
}
