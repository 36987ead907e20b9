//! Writes the SQL fixtures from the release's `tests/sql` and from `../cases`.

use std::cell::LazyCell;
use std::path::Path;

use serde_json::Value;
use weir_tests::sql::case::Expected;
use weir_tests::sql::feed::{self, Portion};

use super::{released_source, store_each};
use crate::compatibility::release::{checkout, copy, entries, read, write, write_lines};
use crate::compatibility::site::{OUTPUT, Site, parallel};
use crate::compatibility::sql::fixture::{Change, Fixture, Program};

/// Cases that get a plan, by group.
const STATELESS: &[(&str, &str)] = &[
    ("batch", "groups"),
    ("changelog_functions", "from_mapping to_mapping"),
    (
        "expressions",
        "arithmetic casts collections conditions digests interval_of_number json json_paths
         literals long_text many_conditions math patterns session_time_zone strings
         texts_and_numbers texts_of_times times unix_times",
    ),
    ("lookup_joins", "computed condition where"),
    ("unnest", "map ordinality_rows"),
];

/// Cases that get a plan and a savepoint, by group. `+NAME` applies a variant.
const STATEFUL: &[(&str, &str)] = &[
    (
        "aggregates",
        "array_agg array_agg_retract avg_types avg_types+two_phase collect collect_retract
         first_last_nested first_last_retract json_arrayagg json_objectagg_retract last_row_retract
         listagg listagg+ttl listagg_retract listagg_window percentile percentile_retract sessions
         stddev_decimal stddev_distinct stddev_double stddev_over stddev_retract stddev_window",
    ),
    (
        "changelog_modes",
        "mini_batch mini_batch_changes ttl+ttl ttl_over+ttl ttl_ranks+ttl",
    ),
    ("changelog_normalize", "grouped repeated repeated+ttl"),
    (
        "deduplication",
        "first_by_time first_by_time+ttl in_a_window+staggered last_by_time
         last_by_time+ttl last_to_come",
    ),
    ("interval_joins", "full left not_exists+staggered residual"),
    (
        "joins",
        "changelog_full changelog_theta exists_changelog inner+staggered inner+staggered+files
         left_condition+staggered not_exists+staggered null_safe+staggered right+staggered",
    ),
    (
        "match_recognize",
        "aggregates falling_prices skip_to_last skip_to_next_row within",
    ),
    (
        "multi_joins",
        "changes conditions+staggered three+staggered+ttl",
    ),
    (
        "over",
        "first_last lag_default range_bounded range_unbounded rank rows_bounded rows_unbounded
         sorted_changes sorted_rank sorted_rows+ttl",
    ),
    (
        "queries",
        "distinct_aggregates distinct_aggregates+ttl min_max_of_changes order_by_limit",
    ),
    ("ranks", "of_changes_numbered of_groups top_one with_number"),
    ("set_operations", "except_all+staggered"),
    (
        "temporal_joins",
        "inner residual time_to_live+ttl updated_left view_left",
    ),
    (
        "windows",
        "cascade cumulate_sum distinct_in_window+staggered hop_sum join_left join_full
         join_semi local_day of_changes session session_rows top_in_window tumble_count
         tumble_count+one_phase",
    ),
];

/// Cases with a TTL for each way of storing it. Their fixtures form the group `ttl`.
const WITH_TTL: &[(&str, &str)] = &[
    ("changelog_modes", "ttl+ttl ttl_over+ttl ttl_ranks+ttl"),
    ("changelog_normalize", "repeated+ttl"),
    (
        "hints",
        "state_ttl_group+long_hints state_ttl_join+long_hints",
    ),
    ("joins", "inner+staggered+ttl"),
    ("multi_joins", "three+staggered+ttl"),
];

/// Cases whose plans have job graph version 3.
const OF_VERSION_3: &[(&str, &str)] = &[
    ("over", "sorted_by_key"),
    ("ranks", "by_key"),
    ("windows", "join_null_safe"),
];

/// Cases whose plans have job graph version 4.
const OF_VERSION_4: &[(&str, &str)] = &[("joins", "by_primary_key")];

/// Cases with state or operators that need job graph version 5. Their fixtures form the group `exact`.
const OF_VERSION_5: &[(&str, &str)] = &[
    ("floating_point", "retracted_sums"),
    ("lookup_joins", "updates_without_keys_left"),
    ("match_recognize", "arguments_of_other_variables"),
    (
        "overflow",
        "variances_retracted variances_running wide_session wide_window",
    ),
    (
        "subquery_over_no_rows",
        "correlated_divisor uncorrelated_refilled",
    ),
];

/// Cases whose operators or state have changed between the fixtures of format 5 and release 0.4.0. They also belong to the group `exact`.
const OF_0_4_0: &[(&str, &str)] = &[
    ("changelog_normalize", "by_default+ttl in_a_join versions"),
    ("floating_point", "large_average sliding_sums"),
    ("grouping", "total_refilled"),
    ("interval_joins", "not_exists"),
    ("joins", "exists_changelog"),
    ("over", "rank sorted_rank"),
    (
        "overflow",
        "averages variances_exact wide_distinct_slices wide_pattern",
    ),
    ("ranks", "of_hopping_windows"),
    ("windows", "session_split top_in_window"),
];

/// Cases with VARIANT values in their state.
const WITH_VARIANT: &[(&str, &str)] = &[("variant", "aggregates group_key join top_n_of_updates")];

/// Settings that change the stored bytes but not the rows.
const VARIANTS: &[(&str, &str)] = &[
    // The state must outlive the fixture.
    ("ttl", "table.exec.state.ttl = 36500 d"),
    ("files", "execution.checkpointing.data-inline-threshold = 0"),
    (
        "one_phase",
        "table.optimizer.agg-phase-strategy = ONE_PHASE",
    ),
    (
        "two_phase",
        "table.exec.mini-batch.enabled = true\ntable.exec.mini-batch.allow-latency = 1 s\n\
         table.exec.mini-batch.size = 100",
    ),
];

/// `staggered` takes the savepoint after all rows of the first table and before any other row. It
/// is for cases whose two halves are independent. `long_hints` is `ttl` for STATE_TTL hints.
fn apply_variant(text: String, variant: &str) -> String {
    if variant == "long_hints" {
        let text = text.replace("= '1 d'", "= '36500 d'");
        return text.replace("= '2 h'", "= '40000 d'");
    }
    if variant != "staggered" {
        let (_, settings) = VARIANTS.iter().find(|(name, _)| *name == variant).unwrap();
        return format!("{text}== set\n{settings}\n");
    }
    let mut sections = text.lines().filter(|line| line.starts_with("== rows "));
    let first = sections.next().unwrap();
    let staggered = sections.fold(text.clone(), |text, section| {
        text.replace(&format!("{section}\n"), &format!("{section}\n-- restore\n"))
    });
    format!("{staggered}{first}\n-- restore\n")
}

/// The name of each fixture and the text of its case.
fn cases(listed: &[(&str, &str)], own_group: &str) -> Vec<(String, String)> {
    let mut cases = Vec::new();
    let own = checkout().join("tests/tests/compatibility/cases");
    for path in entries(&own.join(own_group)) {
        let name = path.file_stem().unwrap().display();
        cases.push((format!("sql/{own_group}/{name}"), read(&path)));
    }
    cases.extend(released_cases(listed));
    cases
}

fn released_cases(listed: &[(&str, &str)]) -> Vec<(String, String)> {
    let mut cases = Vec::new();
    for (group, names) in listed {
        for name in names.split_whitespace() {
            let mut parts = name.split('+');
            let case = parts.next().unwrap();
            let text = read(&released_source().join(format!("tests/sql/{group}/{case}.test")));
            let text = parts.fold(text, apply_variant);
            cases.push((format!("sql/{group}/{}", name.replace('+', "-")), text));
        }
    }
    cases
}

fn store_all(cases: Vec<(String, String)>, record: impl Fn(&Path, &str), verify: fn(&Path)) {
    let record = &record;
    store_each(cases.into_iter().map(|(name, text)| {
        let record_case = move |directory: &Path| record(directory, &text);
        (name, record_case, verify)
    }));
}

#[test]
#[ignore = "writes fixtures"]
fn plans() {
    store_plans(cases(STATELESS, "functions"));
}

#[test]
#[ignore = "writes fixtures"]
fn functions_of_0_3_0() {
    let listed = [("batch", "approx_count_distinct"), ("variant", "try_parse")];
    store_plans(released_cases(&listed));
}

fn store_plans(cases: Vec<(String, String)>) {
    let record = |directory: &Path, text: &str| drop(record_plan(directory, text));
    store_all(cases, record, |directory| {
        Fixture::read(directory).run_plan().unwrap();
    });
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints() {
    store_savepoints(cases(STATEFUL, "state"));
    store_savepoints(cases(&[], "replanned"));
}

#[test]
#[ignore = "writes fixtures"]
fn ttl_savepoints() {
    store_group("ttl", WITH_TTL);
}

fn store_group(group: &str, listed: &[(&str, &str)]) {
    let mut cases = released_cases(listed);
    for (name, _) in &mut cases {
        *name = format!("sql/{group}/{}", name["sql/".len()..].replace('/', "-"));
    }
    store_savepoints(cases);
}

#[test]
#[ignore = "writes fixtures"]
fn version_3_savepoints() {
    store_savepoints(released_cases(OF_VERSION_3));
}

#[test]
#[ignore = "writes fixtures"]
fn version_4_savepoints() {
    store_savepoints(released_cases(OF_VERSION_4));
}

#[test]
#[ignore = "writes fixtures"]
fn version_5_savepoints() {
    store_group("exact", OF_VERSION_5);
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints_of_0_4_0() {
    store_group("exact", OF_0_4_0);
}

#[test]
#[ignore = "writes fixtures"]
fn processing_time_joins() {
    store_savepoints(cases(&[], "temporal_joins"));
}

#[test]
#[ignore = "writes fixtures"]
fn variant_savepoints() {
    store_savepoints(released_cases(WITH_VARIANT));
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints_of_sums_and_changes() {
    store_savepoints(cases(&[], "sums"));
    store_savepoints(cases(&[], "changes"));
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints_of_narrow_numbers() {
    store_savepoints(cases(&[], "wide_numbers"));
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints_of_counted_subqueries() {
    store_savepoints(cases(&[], "subqueries"));
}

#[test]
#[ignore = "writes fixtures"]
fn savepoints_of_unguarded_expressions() {
    store_savepoints(cases(&[], "guards"));
}

/// Their scripts get other types or values today.
#[test]
#[ignore = "writes fixtures"]
fn savepoints_with_other_digits() {
    let mut cases = cases(&[], "digits");
    for (name, _) in &mut cases {
        *name = name.replace("sql/digits/", "sql/replanned/");
    }
    store_savepoints(cases);
}

fn store_savepoints(cases: Vec<(String, String)>) {
    let site = LazyCell::new(Site::with_cluster);
    let record = |directory: &Path, text: &str| {
        let insert = record_plan(directory, text);
        record_savepoint(&site, &Fixture::read(directory), &insert);
    };
    store_all(cases, record, |directory| {
        let fixture = Fixture::read(directory);
        fixture.run_plan().unwrap();
        fixture.resume(Program::Script).unwrap();
        assert!(fixture.depends_on_state(), "the rows ignore the state");
    });
}

/// Everything that precedes the query.
fn header(fixture: &Fixture, portion: Portion) -> String {
    let tables = fixture.case.tables.iter();
    let tables = tables.map(|table| feed::create_table(Path::new("input"), table, portion));
    fixture.settings() + &tables.collect::<String>() + &fixture.case.statements
}

/// Creates a table for the changelog of the query.
fn sink(site: &Site, fixture: &Fixture) -> String {
    let described = site.sql(&format!(
        "{}CREATE VIEW described AS {};\nDESCRIBE described;",
        header(fixture, Portion::All),
        fixture.case.sql
    ));
    let column = |line: &str| {
        let column: Value = serde_json::from_str(line).unwrap();
        let [name, kind] = ["name", "type"].map(|key| column[key].as_str().unwrap());
        // Drops the marker of a time attribute.
        format!("`{name}` {}", kind.split(" *").next().unwrap())
    };
    let columns: Vec<String> = described.fine().lines().map(column).collect();
    format!(
        "CREATE TABLE changes ({})\nWITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', \
         'format' = 'debezium-json');\n",
        columns.join(", ")
    )
}

/// Writes the case, its script and its plan. Returns the part of the script after the header.
fn record_plan(directory: &Path, text: &str) -> String {
    write(&directory.join("case.test"), text);
    let fixture = Fixture::read(directory);
    let site = Site::new();
    let (header, sink) = (header(&fixture, Portion::All), sink(&site, &fixture));
    let insert = format!("INSERT INTO changes\n{};\n", fixture.case.sql);
    write(
        &directory.join("job.sql"),
        format!("{header}{sink}{insert}"),
    );
    let compile = format!("{header}{sink}COMPILE PLAN 'plan.json' FOR {insert}");
    site.sql(&compile).fine();
    write(&directory.join("plan.json"), read(&site.path("plan.json")));
    if matches!(&fixture.case.expected, Expected::Rows(rows) if rows.is_empty()) {
        let rows = final_rows(&fixture.plan_output().unwrap());
        write(&directory.join("case.test"), text.to_owned() + &rows);
    }
    sink + &insert
}

fn final_rows(changes: &[String]) -> String {
    let changes: Vec<Change<'_>> = changes.iter().map(|line| Change::parse(line)).collect();
    let added = changes.iter().filter_map(|change| change.after);
    let mut rows: Vec<String> = added.map(|row| format!("{row}\n")).collect();
    for removed in changes.iter().filter_map(|change| change.before) {
        let position = rows.iter().position(|row| row.trim_end() == removed.get());
        rows.swap_remove(position.unwrap());
    }
    rows.sort();
    rows.concat()
}

fn record_savepoint(site: &Site, fixture: &Fixture, insert: &str) {
    for name in ["input", "output"] {
        std::fs::remove_dir_all(site.path(name)).ok();
    }
    let tables = &fixture.case.tables;
    let write = |table| feed::write(&site.path("input"), table, Portion::First).unwrap();
    let rows: Vec<u64> = tables.iter().map(write).collect();
    let script = header(fixture, Portion::First) + insert;
    let job = site.submit(&parallel(fixture.parallelism(2), &script));
    let plan = read(&fixture.directory.join("plan.json"));
    for (table, rows) in tables.iter().zip(rows) {
        // A case may declare a table that its query does not read.
        if !table.is_side && plan.contains(&format!("\"table\": \"{}\"", table.name)) {
            site.wait_until_read(&job, &table.name, rows);
        }
    }
    copy(&site.stop(&job), &fixture.directory.join("savepoint"));
    let output = site.output();
    if !output.is_empty() {
        write_lines(&fixture.directory.join("output/before.json"), output);
    }
}
