//! The verdicts of edits to VARIANT expressions, and to the clauses of aggregate and window functions.

use super::verdicts::{TOTALS, check};

const FIELD: &str = "INSERT INTO keyed SELECT shop, COUNT(DISTINCT PARSE_JSON(code)['a'][1]) FROM sales GROUP BY shop";
const CONSTANT: &str = "INSERT INTO keyed SELECT shop, COUNT(*) FILTER (WHERE TRY_PARSE_JSON(code) = PARSE_JSON('[1]')) FROM sales GROUP BY shop";
const COLUMN: &str = "CREATE TABLE events (shop INT, v VARIANT) WITH ('connector' = 'filesystem', 'path' = '/events', 'format' = 'json');
                      INSERT INTO keyed SELECT shop, COUNT(DISTINCT v) FROM events GROUP BY shop";
const LATEST: &str =
    "INSERT INTO keyed SELECT shop, ARRAY_AGG(amount ORDER BY ts DESC)[1] FROM sales GROUP BY shop";
const PREVIOUS: &str = "INSERT INTO log SELECT LAG(amount, 1) IGNORE NULLS OVER (PARTITION BY shop ORDER BY ts) FROM sales";
const DEVIATION: &str = "INSERT INTO log SELECT n FROM sales MATCH_RECOGNIZE (PARTITION BY shop ORDER BY ts
                         MEASURES STDDEV_POP(A.amount) AS n PATTERN (A{3}) DEFINE A AS VAR_POP(A.amount) < 9)";

#[test]
fn another_column_type_is_not_exact() {
    check(
        "from now on",
        &[
            (COLUMN, ("v VARIANT", "v STRING"), ""),
            (COLUMN, ("v VARIANT", "v ROW<json STRING>"), ""),
        ],
    );
}

#[test]
fn edits_that_need_other_state_are_refused() {
    let respecting = &PREVIOUS.replace("IGNORE", "RESPECT");
    check(
        "refused",
        &[
            (FIELD, ("['a']", "['b']"), ""),
            (FIELD, ("[1]", "[2]"), ""),
            (FIELD, ("(code)", "(code, TRUE)"), ""),
            (CONSTANT, ("'[1]'", "'[2]'"), ""),
            (CONSTANT, ("'[1]'", "'\"[1]\"'"), ""),
            (LATEST, ("BY ts DESC", "BY code DESC"), ""),
            (LATEST, (" ORDER BY ts DESC", ""), ""),
            (PREVIOUS, (" IGNORE NULLS", ""), ""),
            (PREVIOUS, ("amount, 1", "amount, 2"), ""),
            (respecting, ("RESPECT", "IGNORE"), ""),
            (DEVIATION, ("VAR_POP", "VAR_SAMP"), ""),
        ],
    );
}

#[test]
fn other_edits_keep_the_state() {
    let renamed = (" sales", " purchases");
    let inserts = [FIELD, CONSTANT, LATEST, PREVIOUS, DEVIATION];
    check("exact", &inserts.map(|insert| (insert, renamed, "")));
    check(
        "exact",
        &[(COLUMN, ("v VARIANT", "w VARIANT, v VARIANT"), "")],
    );
}

#[test]
fn reading_non_numeric_numbers_changes_the_input() {
    let allowed = "'earliest-offset', 'json.allow-non-numeric-numbers' = 'true'";
    let edit = ("'earliest-offset'", allowed);
    check(
        "from now on",
        &[(TOTALS, edit, "allow-non-numeric-numbers")],
    );
}
