//! The verdicts of the manual's edits, and of edits that the generator does not make.

use weir_connectors::CONNECTORS;
use weir_edits::judge;
use weir_proto::v1::JobGraph;
use weir_proto::v1::edit_verdict::Kind;
use weir_sql::StatementResult;

use super::job::Snapshot;
use super::restore::{hand_over, manifest};
use super::{execute, session};

pub const TABLES: &str = "
CREATE TABLE sales (shop INT, amount INT, code STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'kafka', 'topic' = 'a;b', 'properties.bootstrap.servers' = 'eu:1', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
CREATE TABLE returns (shop INT, amount INT) WITH ('connector' = 'filesystem', 'path' = '/returns', 'format' = 'json');
CREATE TABLE orders (id INT, buyer INT, seller INT, price FLOAT, detail ROW<weight FLOAT>, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = '/orders', 'format' = 'debezium-json');
CREATE TABLE users (id INT, age INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = '/users', 'format' = 'debezium-json');
CREATE TABLE visits (page INT, seconds INT, note STRING) WITH ('connector' = 'filesystem', 'path' = '/visits', 'format' = 'csv');
CREATE TABLE keyed (k BIGINT, v DOUBLE, PRIMARY KEY (k) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'keyed', 'properties.bootstrap.servers' = 'out:1', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE wide (k BIGINT, a BIGINT, b BIGINT, c BIGINT, PRIMARY KEY (k) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'wide', 'properties.bootstrap.servers' = 'out:1', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE log (k BIGINT) WITH ('connector' = 'filesystem', 'path' = '/log', 'format' = 'json');
";

pub const TOTALS: &str = "INSERT INTO keyed SELECT shop, SUM(amount) FROM sales GROUP BY shop";

const COUNTS: &str = "INSERT INTO wide SELECT shop, COUNT(amount), CAST(NULL AS INT), CAST(NULL AS BIGINT) FROM sales GROUP BY shop";

pub fn plan(script: &str) -> JobGraph {
    match execute(&mut session(""), script) {
        Ok(StatementResult::Job(job)) => job.graph,
        other => panic!("{script}\n{other:?}"),
    }
}

/// Makes the edits one after the other, and returns the last verdict.
pub fn verdict(insert: &str, edits: &[(&str, &str)]) -> String {
    let mut script = format!("{TABLES}{insert};");
    let (mut old, mut text) = (plan(&script), String::new());
    for (from, to) in edits {
        assert!(script.contains(from), "{from}");
        script = script.replace(from, to);
        let mut new = plan(&script);
        let edit = match hand_over(&old, &Snapshot::new(), &new) {
            Ok(handover) => handover.edit,
            Err(refusal) => return format!("refused: {}", refusal.message),
        };
        edit.record_in(&mut new);
        let verdict = edit.verdict.unwrap();
        text = if verdict.kind() == Kind::Exact {
            "exact".to_owned()
        } else {
            format!("from now on: {}", verdict.summary)
        };
        old = new;
    }
    text
}

/// Each case is an INSERT, a replacement in the script, and a part of the verdict.
pub fn check(kind: &str, cases: &[(&str, (&str, &str), &str)]) {
    let failure = |(insert, edit, part): &(&str, (&str, &str), &str)| {
        let found = verdict(insert, &[*edit]);
        let has_internal_name = ["EXPR$", "INPUT_", "$key"]
            .iter()
            .any(|name| found.contains(name));
        (!found.starts_with(kind) || !found.contains(part) || has_internal_name)
            .then(|| format!("{insert}\n{edit:?}\n{found}\n"))
    };
    let failures: String = cases.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn an_unnest_that_may_have_skipped_null_rows_stays_known_as_such() {
    use weir_proto::v1::operator::Kind::Unnest;
    let planned = plan(&format!(
        "{TABLES}INSERT INTO keyed SELECT id, COUNT(*) FROM orders, UNNEST(ARRAY[detail]) AS d (weight) GROUP BY id;"
    ));
    let mut released = planned.clone();
    for operator in released
        .vertices
        .iter_mut()
        .flat_map(|vertex| &mut vertex.chain)
    {
        if let Some(Unnest(spec)) = &mut operator.kind {
            assert!(std::mem::take(&mut spec.retracts_null_rows));
        }
    }
    assert_ne!(released, planned);
    for old in [&released, &planned] {
        let mut new = planned.clone();
        let edit = hand_over(old, &Snapshot::new(), &new).unwrap().edit;
        edit.record_in(&mut new);
        assert_eq!(edit.verdict.unwrap().kind(), Kind::Exact);
        assert_eq!(&new, old);
    }
}

#[test]
fn try_cast_keeps_all_kinds_of_state() {
    let inserts = [
        "INSERT INTO log SELECT SUM(CAST(code AS INT)) OVER (PARTITION BY shop ORDER BY ts) FROM sales",
        "INSERT INTO keyed SELECT CAST(code AS BIGINT), SUM(amount) FROM sales GROUP BY CAST(code AS BIGINT)",
        "INSERT INTO log SELECT n FROM sales MATCH_RECOGNIZE (PARTITION BY shop ORDER BY ts
         MEASURES CAST(A.code AS INT) AS n PATTERN (A B) DEFINE A AS CAST(A.code AS INT) > 0)",
    ];
    check(
        "exact",
        &inserts.map(|insert| (insert, ("CAST(", "TRY_CAST("), "")),
    );
}

#[test]
fn try_cast_does_not_reach_the_failing_rows_that_a_join_has_stored() {
    let join = "INSERT INTO log SELECT s.shop FROM sales s JOIN returns r ON s.shop = r.shop WHERE CAST(s.code AS INT) > 0";
    let edit = ("CAST(", "TRY_CAST(");
    check("from now on", &[(join, edit, "may have failed on rows")]);
    let view =
        "INSERT INTO keyed SELECT shop, COUNT(*) FROM (SELECT *, UPPER(code) AS name FROM sales)
                WHERE name <> 'A' AND CAST(code AS INT) > 0 GROUP BY shop";
    let filter = "INSERT INTO keyed SELECT shop, SUM(CAST(code AS INT)) FILTER (WHERE amount > 0) FROM sales GROUP BY shop";
    check("exact", &[(view, edit, ""), (filter, edit, "")]);
}

#[test]
fn everyday_edits_are_exact() {
    let cast = "INSERT INTO keyed SELECT shop, SUM(CAST(code AS INT)) FROM sales GROUP BY shop";
    let union =
        "FROM (SELECT shop, amount FROM sales UNION ALL SELECT shop, amount FROM returns) GROUP";
    check(
        "exact",
        &[
            (TOTALS, (" sales", " purchases"), ""),
            (
                COUNTS,
                (
                    "shop INT, amount INT, code",
                    "amount BIGINT, shop BIGINT, code",
                ),
                "",
            ),
            (TOTALS, ("FROM sales GROUP", union), ""),
            (
                TOTALS,
                ("'eu:1'", "'eu:1', 'properties.linger.ms' = '9'"),
                "",
            ),
            (TOTALS, ("earliest-offset", "latest-offset"), ""),
            (TOTALS, ("AS ts)", "AS ts - INTERVAL '1' HOUR)"), ""),
            (cast, ("CAST(", "TRY_CAST("), ""),
        ],
    );
}

#[test]
fn the_verdict_names_what_covers_only_new_rows() {
    let having = &format!("{TOTALS} HAVING COUNT(*) > 100");
    let ratio = "INSERT INTO keyed SELECT shop, SUM(amount) / COUNT(*) FROM sales GROUP BY shop";
    let ages = "INSERT INTO keyed SELECT o.id, b.age - s.age FROM orders o JOIN users b ON buyer = b.id JOIN users s ON seller = s.id";
    check(
        "from now on",
        &[
            (
                COUNTS,
                ("CAST(NULL AS INT)", "MAX(amount)"),
                "MAX(sales.amount) covers only new rows",
            ),
            (TOTALS, ("'a;b'", "'a'"), "topic 'b'"),
            (having, ("> 100", "> 50"), "table 'keyed'"),
            (ratio, ("SUM(amount)", "CAST(SUM(amount) AS DOUBLE)"), "'v'"),
        ],
    );
    assert_ne!(
        verdict(ages, &[("b.age - s.age", "s.age - b.age")]),
        "exact"
    );
}

#[test]
fn an_extreme_or_last_value_does_not_survive_an_input_that_becomes_updating() {
    let union = (
        "FROM sales",
        "FROM (SELECT shop, amount FROM sales UNION ALL SELECT id, age FROM users)",
    );
    for function in ["MIN", "MAX", "FIRST_VALUE", "LAST_VALUE"] {
        let insert = format!(
            "INSERT INTO keyed SELECT shop, COUNT(*) + {function}(amount) FROM sales GROUP BY shop"
        );
        check("refused", &[(&insert, union, "the input became updating")]);
    }
}

#[test]
fn edits_that_would_leave_wrong_rows_are_refused() {
    let having = &format!("{TOTALS} HAVING COUNT(*) > 100");
    let heaviest = "INSERT INTO keyed SELECT buyer, MAX(detail.weight) FROM orders GROUP BY buyer";
    let dear =
        "INSERT INTO keyed SELECT buyer, COUNT(*) FROM orders WHERE price >= 0.7 GROUP BY buyer";
    let by_age = "INSERT INTO keyed SELECT b.age, COUNT(*) FROM orders o JOIN users b ON buyer = b.id JOIN users s ON seller = s.id \
                  WHERE b.age <> s.age GROUP BY b.age";
    let both = &format!(
        "EXECUTE STATEMENT SET BEGIN {TOTALS}; INSERT INTO log SELECT shop FROM sales; END"
    );
    let hinted = "FROM sales /*+ OPTIONS('json.ignore-parse-errors' = 'true') */;";
    check(
        "refused",
        &[
            (having, ("> 100", "> 200"), "would stay"),
            (TOTALS, ("SUM(", "MAX("), "would replace"),
            (TOTALS, ("(shop INT,", "(shop INT NOT NULL,"), "NULL before"),
            (heaviest, ("weight FLOAT", "weight DOUBLE"), "retractions"),
            (
                &format!("{NOT_NORMALIZED}{dear}"),
                ("price FLOAT", "price DOUBLE"),
                "retractions",
            ),
            (
                dear,
                ("COUNT(*)", "COUNT(*) + SUM(seller)"),
                "never counted",
            ),
            (both, ("FROM sales;", hinted), "all rows again"),
        ],
    );
    let sellers = format!(
        "{TABLES}{};",
        by_age
            .replace("SELECT b.age", "SELECT s.age")
            .replace("BY b.age", "BY s.age")
    );
    assert!(
        hand_over(
            &plan(&format!("{TABLES}{by_age};")),
            &Snapshot::new(),
            &plan(&sellers)
        )
        .is_err()
    );
}

#[test]
fn a_table_of_another_cluster_does_not_get_the_read_positions() {
    let old = format!("{TABLES}{TOTALS};");
    let new = old
        .replace(" sales", " sales_us")
        .replace("'eu:1'", "'us:1'");
    assert!(hand_over(&plan(&old), &Snapshot::new(), &plan(&new)).is_err());
}

#[test]
fn accumulators_of_different_edits_are_not_combined() {
    let edits = [
        ("CAST(NULL AS INT)", "SUM(amount)"),
        (" sales", " purchases"),
        ("CAST(NULL AS BIGINT)", "AVG(amount)"),
    ];
    assert_eq!(verdict(COUNTS, &edits[..2]), "exact");
    let found = verdict(COUNTS, &edits);
    assert!(found.contains("counted different rows"), "{found}");
}

const NOT_NORMALIZED: &str = "SET 'table.exec.source.cdc-events-duplicate' = 'false';";

const ALLOW_EXPRESSIONS: &str =
    "SET 'execution.state-recovery.allow-changed-expressions' = 'true';";

pub const BY_BUYER: &str = "INSERT INTO wide SELECT buyer, seller, 1, 2 FROM orders";

#[test]
fn arithmetic_in_a_wider_type_may_give_other_values() {
    let (wider, overflow) = (("seller INT", "seller BIGINT"), "may have overflowed");
    let of_orders =
        |call: &str| format!("INSERT INTO keyed SELECT buyer, {call} FROM orders GROUP BY buyer");
    let product = &of_orders("MAX(seller * 1000)");
    let sum = &of_orders("SUM(seller)");
    check(
        "from now on",
        &[
            (product, wider, "stay wrong until a backfill"),
            (
                product,
                ("(seller *", "(CAST(seller AS BIGINT) *"),
                overflow,
            ),
            (&of_orders("SUM(-seller)"), wider, overflow),
            (&of_orders("SUM(ABS(seller))"), wider, overflow),
            (&format!("{sum} HAVING SUM(seller) < 9"), wider, overflow),
            (
                "INSERT INTO keyed SELECT id, price FROM orders WHERE seller + buyer < 9",
                wider,
                overflow,
            ),
            (
                "INSERT INTO keyed SELECT seller * 2, price FROM orders",
                wider,
                overflow,
            ),
            (
                "INSERT INTO keyed SELECT o.id, age FROM orders o JOIN users u ON buyer = u.id AND seller * age < 9",
                wider,
                overflow,
            ),
        ],
    );
    let amounts = ("amount INT", "amount BIGINT");
    check(
        "from now on",
        &[
            (sum, wider, overflow),
            (
                "INSERT INTO keyed SELECT id, seller * 2 FROM orders",
                wider,
                overflow,
            ),
            (
                &TOTALS.replace("SUM(amount)", "MAX(amount * 2)"),
                amounts,
                overflow,
            ),
        ],
    );
    check(
        "exact",
        &[
            (product, ("buyer INT", "buyer BIGINT"), ""),
            (product, (" orders", " purchases"), ""),
            (&of_orders("MAX(seller / 2)"), wider, ""),
            (&of_orders("SUM(CAST(seller AS BIGINT) * 1000)"), wider, ""),
            ("INSERT INTO log SELECT amount * 2 FROM sales", amounts, ""),
        ],
    );
}

#[test]
fn a_column_is_also_defined_by_its_format() {
    let longest = "INSERT INTO keyed SELECT page, MAX(seconds) FROM visits GROUP BY page";
    let swap = ("page INT, seconds INT", "seconds INT, page INT");
    check(
        "refused",
        &[
            (longest, swap, "visits.page was field 1 and is now field 2"),
            (
                BY_BUYER,
                ("'debezium-json'", "'canal-json'"),
                "option 'format' of table 'orders'",
            ),
        ],
    );
    check(
        "from now on",
        &[
            (&format!("{ALLOW_EXPRESSIONS}{longest}"), swap, "was field"),
            (longest, ("page INT,", "page INT, more INT,"), "was field 2"),
            (
                longest,
                ("'csv'", "'csv', 'csv.null-literal' = '0'"),
                "null-literal",
            ),
            (
                longest,
                ("'csv'", "'csv', 'csv.ignore-first-line' = 'true'"),
                "ignore-first-line",
            ),
            (longest, ("'csv'", "'json'"), "option 'format'"),
        ],
    );
    check(
        "exact",
        &[
            ("INSERT INTO log SELECT page FROM visits", swap, ""),
            (longest, ("note STRING", "more INT, note STRING"), ""),
            (
                longest,
                (
                    "'csv'",
                    "'csv', 'csv.field-delimiter' = ',', 'csv.ignore-parse-errors' = 'true'",
                ),
                "",
            ),
        ],
    );
}

#[test]
fn filters_are_compared_with_those_of_a_released_materializer() {
    let script = |filter: &str| {
        // That release normalized no change events.
        format!(
            "SET 'table.exec.source.cdc-events-duplicate' = 'false';
             {TABLES}INSERT INTO keyed SELECT id AS k, price FROM orders {filter};"
        )
    };
    let judged = |was: &str, is: &str| {
        let forced = format!(
            "SET 'table.exec.sink.upsert-materialize' = 'FORCE';{}",
            script(was)
        );
        let mut released = manifest(&plan(&forced));
        let mut earlier = plan(&forced);
        earlier.options.remove("table.exec.sink.upsert-materialize");
        released.graph = weir_edits::stored_graph(&earlier, CONNECTORS);
        let edit = judge(&plan(&script(is)), released, false, CONNECTORS).ok()?;
        Some(edit.verdict.unwrap().kind())
    };
    for filter in [
        "WHERE buyer > 1",
        "WHERE buyer > 1 AND (seller = 2 OR seller > 7) AND price IS NOT NULL",
        "WHERE buyer > 1 AND CASE WHEN seller > 2 AND id > 3 THEN price > 4 ELSE price < 5 END",
    ] {
        assert_eq!(judged(filter, filter), Some(Kind::Exact), "{filter}");
        assert_eq!(
            judged(filter, &filter.replace("> 1", "> 2")),
            None,
            "{filter}"
        );
        assert_eq!(judged("", filter), None, "{filter}");
        assert_eq!(judged(filter, ""), Some(Kind::FromNowOn), "{filter}");
    }
    assert_eq!(judged("", ""), Some(Kind::Exact));
}

#[test]
fn the_unchanged_script_leaves_a_materializer_of_a_snapshot_without_a_graph() {
    let keys =
        "CREATE TABLE ids (k INT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'print');
                INSERT INTO ids SELECT shop AS k FROM sales GROUP BY shop HAVING COUNT(*) > 1";
    for insert in [
        "INSERT INTO keyed SELECT id, price FROM orders WHERE buyer > 1",
        TOTALS,
        keys,
    ] {
        let script = format!("{NOT_NORMALIZED}{TABLES}{insert};");
        let forced = format!("SET 'table.exec.sink.upsert-materialize' = 'FORCE';{script}");
        let mut released = manifest(&plan(&forced));
        released.graph.clear();
        let edit = judge(&plan(&script), released, false, CONNECTORS).unwrap();
        let summary = edit.verdict.unwrap().summary;
        assert!(
            summary.ends_with("only if the script is unchanged"),
            "{summary}"
        );
    }
}

#[test]
fn dropping_the_state_of_a_materializer_loses_deletions() {
    let old = manifest(&plan(&format!("{TABLES}{BY_BUYER};")));
    let new = plan(&format!("{TABLES}{BY_BUYER} WHERE seller > 1;"));
    let summary = judge(&new, old, true, CONNECTORS)
        .unwrap()
        .verdict
        .unwrap()
        .summary;
    assert!(
        summary.contains("later deletions of old rows are lost and those rows stay in 'wide'"),
        "{summary}"
    );
}

#[test]
fn messages_speak_of_the_edit() {
    let top = "INSERT INTO keyed SELECT id, price FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY buyer ORDER BY price) AS n FROM orders) WHERE n <= 3";
    let oldest = "INSERT INTO keyed SELECT buyer, MAX(x) FROM (SELECT buyer, age + 1 AS x FROM orders JOIN users u ON buyer = u.id) GROUP BY buyer";
    let joined =
        "INSERT INTO wide SELECT seller, age, 1, 2 FROM orders JOIN users u ON buyer = u.id";
    let longer = verdict(top, &[("<= 3", "<= 5")]);
    assert!(
        longer.starts_with("refused: operator 'Rank': its range") && !longer.contains("uid"),
        "{longer}"
    );
    assert_eq!(longer.lines().count(), 1, "{longer}");
    let rekeyed = ("c BIGINT, PRIMARY KEY (k)", "c BIGINT, PRIMARY KEY (a)");
    let other_key = "'GroupAggregate': the PRIMARY KEY of table 'wide' was (k) and is now (a)";
    check(
        "refused",
        &[
            (
                top,
                ("<= 3", "<= 5"),
                "its range of ranks was [1 to 3] and is now [1 to 5]",
            ),
            (BY_BUYER, rekeyed, other_key),
            (COUNTS, rekeyed, other_key),
            (oldest, ("age + 1", "age + 2"), "age + 2"),
            (oldest, ("MAX(x)", "MAX(x) + MIN(x * 2)"), "never counted"),
            (joined, ("age, 1", "age, age + 1"), "users.age + 1"),
            (BY_BUYER, ("a BIGINT", "a INT"), "orders.seller"),
        ],
    );
}

#[test]
fn a_key_can_be_widened_on_one_side_of_a_join() {
    let joined =
        "INSERT INTO wide SELECT o.id, buyer, u.id, age FROM orders o JOIN users u ON buyer = u.id";
    let (left, right) = (
        ("buyer INT", "buyer BIGINT"),
        ("users (id INT", "users (id BIGINT"),
    );
    for edits in [&[left][..], &[right], &[left, right], &[right, left]] {
        assert_eq!(verdict(joined, edits), "exact", "{edits:?}");
    }
}

#[test]
fn stored_accumulators_serve_a_new_aggregate_over_updating_input() {
    let sums = "INSERT INTO wide SELECT buyer, SUM(seller), 1, CAST(NULL AS INT) FROM orders GROUP BY buyer";
    for call in ["COUNT(*)", "COUNT(seller)", "AVG(seller)"] {
        check(
            "from now on",
            &[(
                sums,
                ("CAST(NULL AS INT)", call),
                "only in rows that change",
            )],
        );
    }
}

#[test]
fn a_snapshot_without_a_graph_fits_only_the_same_operators_and_is_never_exact() {
    let script = format!("{TABLES}{TOTALS} HAVING SUM(amount) > 1;");
    let mut released = manifest(&plan(&script));
    released.graph.clear();
    let judged = |from: &str, to: &str| {
        let edited = plan(&script.replace(from, to));
        judge(&edited, released.clone(), false, CONNECTORS)
    };
    for (from, to) in [("INSERT", "INSERT"), ("'eu:1'", "'us:1'")] {
        let verdict = judged(from, to).unwrap().verdict.unwrap();
        assert_eq!(verdict.kind(), Kind::FromNowOn);
        assert!(verdict.summary.contains("only if the script is unchanged"));
    }
    for (from, to) in [("> 1", "> 2"), ("SUM(", "MAX("), ("'a;b'", "'c'")] {
        let refusal = judged(from, to).unwrap_err().message;
        assert!(refusal.contains("unchanged script first"), "{refusal}");
    }
}

#[test]
fn only_a_guard_that_gives_null_keeps_the_values() {
    let ratios = TOTALS.replace("SUM(amount)", "COUNT(amount / shop)");
    let guarded = |text| (ratios.as_str(), ("amount / shop", text), "");
    let nulls = [
        "CASE WHEN shop = 0 THEN NULL ELSE amount / shop END",
        "CASE WHEN shop <> 0 THEN amount / shop END",
    ];
    check("exact", &nulls.map(guarded));
    let zeros = [
        "CASE WHEN shop = 0 THEN 0 ELSE amount / shop END",
        "CASE WHEN shop <> 0 THEN amount / shop ELSE 0 END",
    ];
    check("refused", &zeros.map(guarded));
}

#[test]
fn a_changelog_that_becomes_insert_only_lacks_the_rows_of_a_removed_filter() {
    let shops = "CREATE TABLE shops (shop INT) WITH ('connector' = 'filesystem', 'path' = '/shops', 'format' = 'debezium-json');
                 INSERT INTO shops SELECT shop FROM sales GROUP BY shop HAVING SUM(amount) > 40";
    let edit = (" HAVING SUM(amount) > 40", "");
    check("from now on", &[(shops, edit, "only to new changes")]);
}

#[test]
fn a_removed_filter_is_named_as_such() {
    let filtered = format!(
        "SET 'execution.state-recovery.allow-changed-filters' = 'true'; {}",
        TOTALS.replace("GROUP", "WHERE amount > 1 GROUP")
    );
    check(
        "from now on",
        &[
            (&filtered, ("WHERE amount > 1", ""), "the removed filter"),
            (&filtered, ("> 1", "> 2"), "applies only to new rows"),
        ],
    );
}

#[test]
fn the_open_sessions_of_an_earlier_release_do_not_split() {
    use weir_proto::v1::operator::Kind::WindowAggregate;
    let planned = plan(&format!(
        "{TABLES}CREATE TABLE stays (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = '/stays', 'format' = 'debezium-json', 'debezium-json.whole-old-rows' = 'true');
         INSERT INTO log SELECT COUNT(*) FROM SESSION(TABLE stays PARTITION BY id, DESCRIPTOR(ts), INTERVAL '1' HOUR)
         GROUP BY id, window_start, window_end;"
    ));
    let mut released = planned.clone();
    let vertices = released.vertices.iter_mut();
    for operator in vertices.flat_map(|vertex| &mut vertex.chain) {
        if let Some(WindowAggregate(spec)) = &mut operator.kind {
            assert!(std::mem::take(&mut spec.splits_sessions));
        }
    }
    let edit = judge(&planned, manifest(&released), false, CONNECTORS).unwrap();
    let summary = edit.verdict.unwrap().summary;
    assert!(summary.contains("sessions that are open now"), "{summary}");
}

#[test]
fn an_integer_that_did_not_fit_may_have_been_read_as_null() {
    let lenient = (
        "'debezium-json'",
        "'debezium-json', 'debezium-json.ignore-parse-errors' = 'true'",
    );
    let found = verdict(BY_BUYER, &[lenient, ("buyer INT", "buyer BIGINT")]);
    assert!(
        found.starts_with("refused") && found.contains("read as NULL"),
        "{found}"
    );
    let lossy = ("'true')", "'true', 'debezium-json.lossless' = 'false')");
    let found = verdict(BY_BUYER, &[lenient, lossy]);
    assert!(
        found.starts_with("refused") && found.contains("lossless"),
        "{found}"
    );
}

#[test]
fn a_type_that_no_migration_converts_cannot_change() {
    let collected = "INSERT INTO log SELECT CARDINALITY(ARRAY_AGG(amount))
        FROM SESSION(TABLE sales PARTITION BY shop, DESCRIPTOR(ts), INTERVAL '1' HOUR) GROUP BY shop, window_start, window_end";
    let distinct = TOTALS.replace("SUM(amount)", "COUNT(DISTINCT ARRAY[amount])");
    let wider = ("amount INT", "amount BIGINT");
    check(
        "refused",
        &[collected, &distinct].map(|insert| (insert, wider, "cannot be migrated")),
    );
}

#[test]
fn retracted_values_that_are_rounded_differently_need_a_permission() {
    let insert = "CREATE TABLE shares (a DECIMAL(8, 2), b DECIMAL(10, 2)) WITH ('connector' = 'filesystem', 'path' = '/shares', 'format' = 'debezium-json', 'debezium-json.whole-old-rows' = 'true');
        INSERT INTO keyed SELECT 1, MAX(CAST(a / b AS DOUBLE)) FROM shares";
    check(
        "refused",
        &[(insert, ("(10, 2)", "(12, 2)"), "allow-changed-expressions")],
    );
}

#[test]
fn only_an_explicit_cast_cuts_a_key() {
    let codes = "CREATE TABLE codes (k VARCHAR(4), n BIGINT, PRIMARY KEY (k) NOT ENFORCED) WITH ('connector' = 'upsert-kafka',
                 'topic' = 'codes', 'properties.bootstrap.servers' = 'out:1', 'key.format' = 'json', 'value.format' = 'json');
                 INSERT INTO codes SELECT code, COUNT(*) FROM sales GROUP BY code";
    let cut = ("SELECT code", "SELECT CAST(code AS VARCHAR(4))");
    check("refused", &[(codes, cut, "cuts strings")]);
}

#[test]
fn dropping_fractions_only_lets_a_job_continue() {
    let lossy = (
        "'debezium-json'",
        "'debezium-json', 'debezium-json.lossless' = 'false'",
    );
    check("exact", &[(BY_BUYER, lossy, "")]);
    let lenient = (
        "'debezium-json')",
        "'debezium-json', 'debezium-json.ignore-parse-errors' = 'true')",
    );
    let lossy = ("'true')", "'true', 'debezium-json.lossless' = 'false')");
    assert_ne!(verdict(BY_BUYER, &[lenient, lossy]), "exact");
}

#[test]
fn a_test_for_distinct_values_has_the_type_of_stored_plans() {
    let tests = "amount IS DISTINCT FROM shop, NOT (amount IS NOT DISTINCT FROM 1)";
    for test in tests.split(", ") {
        let insert =
            format!("INSERT INTO keyed SELECT shop, COUNT({test}) FROM sales GROUP BY shop");
        let graph = format!("{:?}", plan(&format!("{TABLES}{insert};")).vertices);
        let all_rows = insert.replace(test, "*");
        // A count of a value that cannot be NULL is planned as COUNT(*).
        assert_ne!(
            graph,
            format!("{:?}", plan(&format!("{TABLES}{all_rows};")).vertices)
        );
    }
}

#[test]
fn an_edit_leaves_no_gaps_in_the_table_of_a_processing_time_join() {
    let view = "CREATE VIEW latest AS SELECT shop AS k, amount AS v, code AS c FROM sales
                QUALIFY ROW_NUMBER() OVER (PARTITION BY shop ORDER BY ts DESC) = 1;";
    let join = " JOIN latest FOR SYSTEM_TIME AS OF PROCTIME() ON k = page";
    let joined = &format!("{view} INSERT INTO log SELECT v FROM visits{join}");
    let plain = &format!("{view} INSERT INTO log SELECT page FROM visits");
    let added = ("FROM visits;", &*format!("FROM visits{join};"));
    check("exact", &[(joined, ("SELECT v", "SELECT v + page"), "")]);
    // Left rows are stored while they wait.
    let wider = (&**joined, ("SELECT v", "SELECT v + seconds"), "is NULL");
    check("from now on", &[(plain, added, "starts empty"), wider]);
    let both =
        &format!("{view} INSERT INTO log SELECT shop FROM sales UNION ALL SELECT page FROM visits");
    check(
        "refused",
        &[
            (
                joined,
                ("SELECT v", "SELECT v + CHAR_LENGTH(c)"),
                "joined with NULL",
            ),
            (both, added, "its table would lack"),
        ],
    );
}
