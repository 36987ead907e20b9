//! The verdicts of the manual's edits, and of edits that the generator does not make.

use weir_proto::v1::JobGraph;
use weir_proto::v1::edit_verdict::Kind;
use weir_sql::StatementResult;

use super::job::Snapshot;
use super::restore::hand_over;
use super::{execute, session};

pub const TABLES: &str = "
CREATE TABLE sales (shop INT, amount INT, code STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
WITH ('connector' = 'kafka', 'topic' = 'a;b', 'properties.bootstrap.servers' = 'eu:1', 'scan.startup.mode' = 'earliest-offset', 'format' = 'json');
CREATE TABLE returns (shop INT, amount INT) WITH ('connector' = 'filesystem', 'path' = '/returns', 'format' = 'json');
CREATE TABLE orders (id INT, buyer INT, seller INT, price FLOAT, detail ROW<weight FLOAT>, PRIMARY KEY (id) NOT ENFORCED)
WITH ('connector' = 'filesystem', 'path' = '/orders', 'format' = 'debezium-json');
CREATE TABLE users (id INT, age INT, PRIMARY KEY (id) NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = '/users', 'format' = 'debezium-json');
CREATE TABLE keyed (k BIGINT, v DOUBLE, PRIMARY KEY (k) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'keyed', 'properties.bootstrap.servers' = 'out:1', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE wide (k BIGINT, a BIGINT, b BIGINT, c BIGINT, PRIMARY KEY (k) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'wide', 'properties.bootstrap.servers' = 'out:1', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE log (k BIGINT) WITH ('connector' = 'filesystem', 'path' = '/log', 'format' = 'json');
";

const TOTALS: &str = "INSERT INTO keyed SELECT shop, SUM(amount) FROM sales GROUP BY shop";

const COUNTS: &str = "INSERT INTO wide SELECT shop, COUNT(amount), CAST(NULL AS INT), CAST(NULL AS BIGINT) FROM sales GROUP BY shop";

pub fn plan(script: &str) -> JobGraph {
    match execute(&mut session(""), script) {
        Ok(StatementResult::Job(job)) => job.graph,
        other => panic!("{script}\n{other:?}"),
    }
}

/// Makes the edits one after the other, and returns the last verdict.
fn verdict(insert: &str, edits: &[(&str, &str)]) -> String {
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
fn check(kind: &str, cases: &[(&str, (&str, &str), &str)]) {
    let failure = |(insert, edit, part): &(&str, (&str, &str), &str)| {
        let found = verdict(insert, &[*edit]);
        (!found.starts_with(kind) || !found.contains(part))
            .then(|| format!("{insert}\n{edit:?}\n{found}\n"))
    };
    let failures: String = cases.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{failures}");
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
                TOTALS,
                (
                    "shop INT, amount INT, code",
                    "amount BIGINT, shop BIGINT, code",
                ),
                "",
            ),
            (TOTALS, ("FROM sales GROUP", union), ""),
            (TOTALS, ("'eu:1'", "'moved:1'"), ""),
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
            (heaviest, ("weight FLOAT", "weight DOUBLE"), "retractions"),
            (dear, ("price FLOAT", "price DOUBLE"), "retractions"),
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
