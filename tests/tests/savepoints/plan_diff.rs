//! `weir job plan --diff`: what an edited script would do with the state of a savepoint.

use std::path::Path;

use serde_json::Value;
use weir_tests::resume::{BOTH, Place, case, manifest_folder, parsed_text};
use weir_tests::said::{Said, weir_says};
use weir_tests::savepoints::{Case, Run};

use super::state_evolution::{KEYED, planned_savepoint};

/// Compares the savepoint of a case with its script after edits.
fn compare(case: &Case, edits: &[(&str, &str)]) -> Said {
    let place = Place::new(BOTH);
    let mut script = case.script(&place.input(), &place.output(), Run::default());
    for (from, to) in edits.iter().chain(case.updates.then_some(&KEYED)) {
        assert!(script.contains(from), "{from}");
        script = script.replace(from, to);
    }
    let file = place.input().join("new.sql");
    std::fs::write(&file, script).unwrap();
    let shown = |path: &Path| path.display().to_string();
    let copy = planned_savepoint(case, &place, &Place::new(&[]));
    let savepoint = shown(&manifest_folder(copy.path()));
    weir_says(&[
        "job",
        "plan",
        &shown(&file),
        "--diff",
        &savepoint,
        "--format",
        "json",
    ])
}

/// Operator and verdict.
fn verdicts(said: &Said) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    parsed_text(&said.out)
        .iter()
        .map(|fate| (text(&fate["operator"]), text(&fate["state"])))
        .collect()
}

/// Only the sink `other`, which an edit adds, starts without state.
fn all_are(said: &Said, verdict: &str) {
    let verdicts = verdicts(said);
    let has_sink = verdicts.iter().any(|(name, _)| name == "Sink: answer");
    assert!(has_sink, "{said:?}");
    for (operator, found) in verdicts {
        let expected = match operator.as_str() {
            "Sink: other" => "rebuild",
            _ => verdict,
        };
        assert_eq!(found, expected, "{operator}: {}", said.out);
    }
}

#[test]
fn edits_around_an_operator_keep_its_state() {
    let groups = case("group-aggregate");
    let insert = "INSERT INTO answer ";
    let other = "CREATE TABLE other (shop STRING, paid BOOLEAN) WITH ('connector' = 'blackhole'); ";
    let first = format!(
        "{other} EXECUTE STATEMENT SET BEGIN INSERT INTO other SELECT item, paid FROM orders WHERE price > 3; {insert}"
    );
    let edits: &[(&str, &[(&str, &str)])] = &[
        ("nothing", &[]),
        (
            "a column of the output",
            &[
                ("items BIGINT)", "items BIGINT, label STRING)"),
                ("COUNT(DISTINCT item)", "COUNT(DISTINCT item), UPPER(shop)"),
            ],
        ),
        (
            "a column of the input",
            &[("paid BOOLEAN", "paid BOOLEAN, note STRING")],
        ),
        (
            "another INSERT in front",
            &[(insert, &first), ("GROUP BY shop;", "GROUP BY shop; END;")],
        ),
        (
            "a view around it",
            &[
                (
                    insert,
                    "CREATE VIEW v AS SELECT * FROM orders; INSERT INTO answer ",
                ),
                ("FROM orders GROUP", "FROM v GROUP"),
            ],
        ),
        (
            "a condition behind it",
            &[("GROUP BY shop", "GROUP BY shop HAVING COUNT(*) > 0")],
        ),
    ];
    for (what, edits) in edits {
        let said = compare(groups, edits);
        println!("{what}\n{}{}", said.out, said.err);
        said.fine();
        all_are(&said, "keep");
    }
}

#[test]
fn what_is_carried_over_and_what_is_lost_is_told_with_the_reason() {
    let groups = case("group-aggregate");
    let wider = compare(
        groups,
        &[("price INT", "price BIGINT"), ("total INT", "total BIGINT")],
    );
    wider.fine();
    let dropped = compare(
        groups,
        &[(", COUNT(DISTINCT item)", ""), (", items BIGINT", "")],
    );
    dropped.fine();
    let state = |said: &Said| {
        verdicts(said)
            .into_iter()
            .find(|(name, _)| name.contains("Aggregate"))
    };
    let migrated = Some(("GroupAggregate".to_owned(), "migrate".to_owned()));
    assert_eq!(state(&dropped), migrated, "{}", dropped.out);
    assert!(
        dropped.out.contains("DISTINCT(item)' is dropped"),
        "{}",
        dropped.out
    );
    // Another key is another aggregation: the one state is left over, the other begins.
    let by_item = compare(
        groups,
        &[
            ("SELECT shop, COUNT(*)", "SELECT item, COUNT(*)"),
            ("GROUP BY shop", "GROUP BY item"),
        ],
    );
    by_item.refuses(&[
        "cannot be restored from this savepoint",
        "'GroupAggregate'",
        "--allow-non-restored-state",
    ]);
    let mut found: Vec<String> = verdicts(&by_item)
        .into_iter()
        .map(|(_, state)| state)
        .collect();
    found.sort();
    assert_eq!(
        found,
        ["drop", "keep", "keep", "rebuild"],
        "{}",
        by_item.out
    );
    // The same window with another size does not fit.
    let longer = compare(case("tumbling-window"), &[("'10' SECOND", "'20' SECOND")]);
    longer.refuses(&["size 10000 ms", "size 20000 ms"]);
}
