//! Edited jobs go on from savepoints if their state fits; else these are refused before anything runs.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use weir_connectors::CONNECTORS;
use weir_proto::v1::Manifest;
use weir_sql::SessionDefaults;
use weir_tests::resume::{
    BOTH, Place, case, manifest_folder, moved, newest, parsed, uninterrupted, versions,
};
use weir_tests::rows::read_lines;
use weir_tests::savepoints::{AFTER, BEFORE, Case, IN_FLIGHT, Run, many_orders};

/// Texts of a script and what stands there instead.
type Edits<'a> = &'a [(&'a str, &'a str)];

/// Without a key, a changelog at a new location would be refused for the deletions of rows that it lacks.
pub(super) const KEYED: (&str, &str) = (
    "answer (shop STRING",
    "answer (shop STRING PRIMARY KEY NOT ENFORCED",
);

/// Goes on from the newest savepoint of a case with an edited script and what is in [`AFTER`]; gives all rows that were written.
fn edited(case: &Case, edits: Edits<'_>) -> Vec<Value> {
    let place = Place::new(BOTH);
    let script = edit(
        &case.script(&place.input(), &place.output(), Run::default()),
        edits,
    );
    let earlier = Place::new(&[]);
    let savepoint = planned_savepoint(case, &place, &earlier);
    place.run_script(&script, Some(savepoint.path()), 3).fine();
    parsed(&read_lines(&place.output()).unwrap())
}

/// A copy of the newest savepoint of a case, with the plan of a job that has read the input of `place` and written to `earlier`.
pub(super) fn planned_savepoint(case: &Case, place: &Place, earlier: &Place) -> tempfile::TempDir {
    let savepoint = moved(case, versions(case).last().unwrap(), earlier);
    let path = manifest_folder(savepoint.path()).join("_metadata");
    let manifest = with_graph(&path, case, place, earlier);
    std::fs::write(path, weir_snapshot::manifest::encode(&manifest)).unwrap();
    savepoint
}

/// A stored manifest with the plan of its script, as an application supplies that.
fn with_graph(path: &Path, case: &Case, input: &Place, output: &Place) -> Manifest {
    let script = case.script(&input.input(), &output.output(), Run::default());
    let graphs = weir_sql::plan_script(&script, SessionDefaults::new(CONNECTORS)).unwrap();
    Manifest {
        graph: weir_edits::stored_graph(&graphs[0], CONNECTORS),
        ..weir_snapshot::manifest::decode(&std::fs::read(path).unwrap()).unwrap()
    }
}

fn edit(script: &str, edits: Edits<'_>) -> String {
    edits.iter().fold(script.to_owned(), |script, (from, to)| {
        assert!(script.contains(from), "{from}");
        script.replace(from, to)
    })
}

#[test]
fn columns_may_be_widened() {
    let rows = edited(
        case("tumbling-window"),
        &[("price INT", "price BIGINT"), ("total INT", "total BIGINT")],
    );
    let row = |shop: &str, end: u32, orders: u32, total: u32| json!({"shop": shop, "window_end": format!("2026-01-01 00:00:{end}"), "orders": orders, "total": total});
    assert_eq!(
        rows,
        [
            row("b", 10, 1, 1),
            row("b", 20, 1, 4),
            row("c", 10, 1, 2),
            row("a", 10, 3, 22)
        ]
    );
}

#[test]
fn columns_may_be_dropped() {
    let case = case("group-aggregate");
    let rows = edited(
        case,
        &[
            KEYED,
            ("total INT, largest STRING, items BIGINT", "total BIGINT"),
            (
                "COUNT(*), SUM(price), MAX(item), COUNT(DISTINCT item)",
                "COUNT(*), SUM(price)",
            ),
            ("price INT", "price BIGINT"),
        ],
    );
    let last: BTreeMap<String, (u64, u64)> = rows
        .iter()
        .filter(|change| !change["after"].is_null())
        .map(|change| &change["after"])
        .map(|row| {
            (
                row["shop"].as_str().unwrap().to_owned(),
                (
                    row["orders"].as_u64().unwrap(),
                    row["total"].as_u64().unwrap(),
                ),
            )
        })
        .collect();
    let expected = [("a", (3, 22)), ("b", (2, 5)), ("c", (1, 2))];
    assert_eq!(
        last,
        expected
            .map(|(shop, counts)| (shop.to_owned(), counts))
            .into()
    );
}

#[test]
#[ignore = "long: make test-full"]
fn columns_may_be_added() {
    // Rows that waited have no price yet.
    let rows = edited(
        case("window-join"),
        &[
            ("unpaid STRING", "price INT, unpaid_price INT"),
            ("l.item, r.item", "l.item, l.price, r.price"),
        ],
    );
    let row =
        |price: Value| json!({"shop": "a", "paid": "pen", "price": null, "unpaid_price": price});
    assert_eq!(rows, [row(json!(10)), row(Value::Null)]);
    // A column that no stateful operator sees.
    let rows = edited(
        case("hopping-window"),
        &[("paid BOOLEAN", "paid BOOLEAN, note STRING")],
    );
    assert_eq!(
        rows,
        uninterrupted(case("hopping-window"), &(BEFORE.to_owned() + AFTER))
    );
}

#[test]
fn what_does_not_fit_is_refused_by_name() {
    let shown: &[(&str, Edits<'_>, &[&str])] = &[
        (
            "tumbling-window",
            &[("'10' SECOND", "'20' SECOND")],
            &["'GlobalWindowAggregate'", "size 10000 ms", "size 20000 ms"],
        ),
        (
            "updating-aggregate",
            &[("price INT", "price DOUBLE"), ("best INT", "best DOUBLE")],
            &[
                "'GroupAggregate'",
                "'MAX(total)'",
                "changed from BIGINT to DOUBLE",
            ],
        ),
        (
            "tumbling-window",
            &[
                ("shop STRING, item", "shop BIGINT, item"),
                ("answer (shop STRING", "answer (shop BIGINT"),
            ],
            &[
                "GlobalWindowAggregate",
                "'shop' changed from STRING to BIGINT",
            ],
        ),
        (
            "group-aggregate",
            &[
                ("items BIGINT", "smallest INT"),
                ("COUNT(DISTINCT item)", "MIN(price)"),
            ],
            &["GroupAggregate", "'MIN(price)' is new"],
        ),
        (
            "group-aggregate",
            &[
                (
                    "orders BIGINT, total INT, largest STRING, items BIGINT",
                    "price INT",
                ),
                (
                    case("group-aggregate").query,
                    "SELECT shop, price FROM orders",
                ),
            ],
            &["'GroupAggregate'", "--allow-non-restored-state"],
        ),
        (
            "window-join",
            &[("JOIN (", "LEFT JOIN (")],
            &["'WindowJoin'", "INNER", "LEFT"],
        ),
        (
            "window-join",
            &[(
                "'pipeline.max-parallelism' = '4'",
                "'pipeline.max-parallelism' = '8'",
            )],
            &["max_parallelism 4", "has 8"],
        ),
        (
            "window-join",
            &[("TABLE orders", "TABLE sales"), (" answer", " matches")],
            &["different job", "'Source: orders'"],
        ),
    ];
    for (name, edits, parts) in shown {
        let place = Place::new(BOTH);
        let script = case(name).script(&place.input(), &place.output(), Run::default());
        let graphs = weir_sql::plan_script(&edit(&script, edits), SessionDefaults::new(CONNECTORS));
        let path = newest(name).join("_metadata");
        let manifest = with_graph(&path, case(name), &place, &Place::new(&[]));
        let judged = weir_edits::judge(&graphs.unwrap()[0], manifest, false, CONNECTORS);
        let refusal = judged.unwrap_err().message;
        assert!(
            parts.iter().all(|part| refusal.contains(part)),
            "{parts:?}: {refusal}"
        );
    }
}

#[test]
fn state_of_a_removed_operator_is_dropped_if_that_is_allowed() {
    let case = case("group-aggregate");
    let rows = edited(
        case,
        &[
            (case.columns, "shop STRING, price INT"),
            (case.query, "SELECT shop, price FROM orders"),
            (
                "SET 'pipeline",
                "SET 'execution.state-recovery.ignore-unclaimed-state' = 'true'; SET 'pipeline",
            ),
            ("debezium-json", "json"),
        ],
    );
    let row = |shop: &str, price: u32| json!({"shop": shop, "price": price});
    assert_eq!(rows, [row("a", 10), row("c", 2), row("b", 4)]);
}

#[test]
fn rows_in_flight_have_the_columns_that_they_have() {
    let place = Place::new(&[("many.json", &many_orders())]);
    let version = versions(&IN_FLIGHT).pop().unwrap();
    let checkpoint = manifest_folder(&IN_FLIGHT.stored(&version).join("snapshot"));
    let script = IN_FLIGHT.script(&place.input(), &place.output(), Run::default());
    let dropped = edit(&script, &[(", total INT", ""), (", SUM(price)", "")]);
    let outcome = place.run_script(&dropped, Some(&checkpoint), 2);
    outcome.refuses(&["'GroupAggregate'", "unchanged script first"]);

    let path = checkpoint.join("_metadata");
    let manifest = with_graph(&path, &IN_FLIGHT, &place, &Place::new(&[]));
    let keyed = edit(&dropped, &[KEYED]);
    let graphs = weir_sql::plan_script(&keyed, SessionDefaults::new(CONNECTORS)).unwrap();
    let judged = weir_edits::judge(&graphs[0], manifest, false, CONNECTORS);
    let refusal = judged.unwrap_err().message;
    let parts = [
        "in-flight data for operator 'GroupAggregate'",
        "a savepoint",
    ];
    assert!(parts.iter().all(|part| refusal.contains(part)), "{refusal}");
}
