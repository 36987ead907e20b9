//! What a backfill promises each sink, and what it refuses.

use weir_edits::backfill::Backfill;
use weir_edits::ledger;
use weir_proto::v1::SinkContents;
use weir_proto::v1::source_replay::Start;

use super::backfills::{checkpoint, request};
use super::verdicts::{TABLES, plan};

const TOTALS: &str = "INSERT INTO keyed SELECT shop, SUM(amount) FROM sales GROUP BY shop";
const LOG: &str = "INSERT INTO log SELECT shop FROM sales";
const WINDOWS: &str = "INSERT INTO log SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR)) GROUP BY window_start, window_end";

fn outcome(insert: &str, (from, to): (&str, &str), contents: SinkContents) -> String {
    let script = format!("{TABLES}{insert};");
    assert!(script.contains(from), "{from}");
    let (old, new) = (plan(&script), plan(&script.replace(from, to)));
    let mut request = request(&old, &new);
    let mut history = request.history.clone();
    let start = ledger::Start {
        graph: &old,
        state: None,
        is_latest: false,
    };
    history.ledger = history.after_start(start, 1, &|_| contents).unwrap().1;
    request.history = &history;
    match Backfill::plan(request) {
        Ok(backfill) => format!(
            "{}. {}",
            backfill.summary().sinks.join("; "),
            backfill.verdict().summary
        ),
        Err(error) => format!("refused: {error}"),
    }
}

#[test]
fn each_kind_of_sink_gets_its_part() {
    for (insert, edit, expected) in [
        (
            TOTALS,
            ("SUM", "MAX"),
            "table 'keyed' receives the difference. ",
        ),
        (
            TOTALS,
            ("'topic' = 'keyed'", "'topic' = 'other'"),
            "table 'keyed' receives the whole result, in addition to any rows that it has. ",
        ),
        (
            TOTALS,
            ("v DOUBLE", "v BIGINT"),
            "table 'keyed' receives the whole result, and deletions of the keys that disappear. ",
        ),
        (
            LOG,
            ("SELECT shop", "SELECT amount"),
            "table 'log' receives only the rows that follow the switch. ",
        ),
        (
            LOG,
            ("/log", "/other"),
            "table 'log' receives the whole result, in addition to any rows that it has. ",
        ),
        (
            WINDOWS,
            ("AS ts)", "AS ts - INTERVAL '5' SECOND)"),
            "table 'log' receives only the rows that follow the switch. ",
        ),
        (
            WINDOWS,
            ("COUNT(*)", "SUM(amount)"),
            "table 'log' receives only the rows that follow the switch. ",
        ),
    ] {
        assert_eq!(outcome(insert, edit, SinkContents::Complete), expected);
    }
}

#[test]
fn a_changelog_with_a_key_is_corrected_although_its_query_only_inserts() {
    let table = "CREATE TABLE sums (ends TIMESTAMP(3), total INT, PRIMARY KEY (ends) NOT ENFORCED)
        WITH ('connector' = 'filesystem', 'path' = '/sums', 'format' = 'debezium-json');";
    let insert = format!(
        "{table} INSERT INTO sums SELECT window_end, SUM(amount)
         FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR)) GROUP BY window_start, window_end"
    );
    let found = outcome(&insert, ("SUM(", "MAX("), SinkContents::Complete);
    assert!(found.starts_with("table 'sums' receives the "), "{found}");
}

#[test]
fn what_cannot_be_exact_is_refused_with_its_reason() {
    let ttl = "SET 'table.exec.state.ttl' = '1 d'; INSERT";
    for (insert, edit, expected) in [
        (
            TOTALS,
            ("v DOUBLE, PRIMARY KEY (k)", "v DOUBLE, PRIMARY KEY (k, v)"),
            "its primary key has changed",
        ),
        (TOTALS, ("INSERT", ttl), "has a TTL"),
        (
            TOTALS,
            ("GROUP BY", "WHERE ts < LOCALTIMESTAMP GROUP BY"),
            "LOCALTIMESTAMP() returns other values",
        ),
        (LOG, ("'a;b'", "'c'"), "read table 'sales' differently"),
        (
            WINDOWS,
            ("'a;b'", "'a;b;c'"),
            "reads topic 'c' only after the switch",
        ),
        (
            WINDOWS,
            (
                "ts TIMESTAMP(3),",
                "sent TIMESTAMP(3), ts AS sent + INTERVAL '1' DAY,",
            ),
            "the watermark of table 'sales' has changed",
        ),
        (
            LOG,
            ("SELECT shop", "SELECT COUNT(shop) OVER (ORDER BY ts)"),
            "holds rows back",
        ),
    ] {
        let found = outcome(insert, edit, SinkContents::Complete);
        assert!(
            found.starts_with("refused") && found.contains(expected),
            "{found}"
        );
    }
}

#[test]
fn rows_are_rewritten_unless_the_table_is_known_to_have_the_previous_result() {
    let rewrites =
        "table 'keyed' receives the whole result, and deletions of the keys that disappear. ";
    assert_eq!(
        outcome(TOTALS, ("SUM", "SUM"), SinkContents::Partial),
        rewrites
    );
    let unknown = outcome(TOTALS, ("SUM", "SUM"), SinkContents::Unknown);
    assert!(
        unknown.starts_with(rewrites) && unknown.contains("keeps any keys"),
        "{unknown}"
    );
}

#[test]
fn a_topic_under_another_name_is_not_read_from_the_group_offsets() {
    let script = format!("{TABLES}{TOTALS};");
    let (old, new) = (
        plan(&script),
        plan(&script.replace("'topic' = 'a;b'", "'topic-pattern' = 'a|b'")),
    );
    let graph = Backfill::plan(request(&old, &new)).unwrap().graph(
        1,
        false,
        &checkpoint(&old),
        Default::default(),
    );
    let sources = graph.unwrap().replay.unwrap().sources;
    assert_eq!(
        Vec::from_iter(sources.values().map(|source| source.start())),
        [Start::Unknown; 2]
    );
}

#[test]
fn appended_windows_need_the_previous_watermark() {
    let graph = plan(&format!("{TABLES}{WINDOWS};"));
    let round = Backfill::plan(request(&graph, &graph)).unwrap().graph(
        1,
        false,
        &checkpoint(&graph),
        Default::default(),
    );
    assert!(
        round
            .unwrap_err()
            .to_string()
            .contains("the watermark of table 'sales' is unknown")
    );
}

#[test]
fn other_windows_for_an_existing_append_only_table_need_consent() {
    let found = outcome(WINDOWS, ("HOUR", "MINUTE"), SinkContents::Complete);
    assert!(
        found.starts_with("refused") && found.contains("in no window or in two"),
        "{found}"
    );
}

#[test]
fn a_changelog_that_late_rows_affect_is_inexact() {
    let insert = "CREATE TABLE changes (n BIGINT) WITH ('connector' = 'print');
        INSERT INTO changes SELECT MAX(n) FROM (SELECT COUNT(shop) OVER (ORDER BY ts) AS n FROM sales)";
    let found = outcome(insert, ("MAX", "MIN"), SinkContents::Complete);
    assert!(
        found.starts_with("refused") && found.contains("were late"),
        "{found}"
    );
}

#[test]
fn a_table_that_only_an_earlier_version_has_written_needs_consent() {
    let script = format!("{TABLES}{LOG};");
    let [earlier, previous, new] =
        ["/log", "/second", "/third"].map(|path| plan(&script.replace("/log", path)));
    let mut request = request(&previous, &new);
    let mut history = request.history.clone();
    history
        .reconstruct([(1, &earlier), (2, &previous)])
        .unwrap();
    request.history = &history;
    assert!(Backfill::plan(request).is_ok());
    request.new = &earlier;
    let refusal = Backfill::plan(request).err().unwrap().to_string();
    assert!(
        refusal.contains("table 'log' keeps the rows that an earlier version has written"),
        "{refusal}"
    );
}

#[test]
fn a_changelog_whose_rows_are_not_known_is_rewritten_if_it_has_a_key() {
    let insert = |key: &str| {
        format!(
            "CREATE TABLE sums (k BIGINT, v BIGINT{key}) WITH ('connector' = 'filesystem', 'path' = '/sums', 'format' = 'debezium-json');
             INSERT INTO sums SELECT MOD(CHAR_LENGTH(CAST(shop AS STRING)), 3), COUNT(*) FROM sales GROUP BY MOD(CHAR_LENGTH(CAST(shop AS STRING)), 3)"
        )
    };
    let (keyed, same) = (insert(", PRIMARY KEY (k) NOT ENFORCED"), ("COUNT", "COUNT"));
    assert_eq!(
        outcome(&keyed, same, SinkContents::Complete),
        "table 'sums' receives the difference. "
    );
    assert_eq!(
        outcome(&keyed, same, SinkContents::Partial),
        "table 'sums' receives the whole result, and deletions of the keys that disappear. "
    );
    let unkeyed = outcome(&insert(""), same, SinkContents::Partial);
    assert!(unkeyed.contains("cannot be retracted"), "{unkeyed}");
}

#[test]
fn a_keyed_changelog_is_rewritten_if_its_sinks_become_one() {
    let inserts = "SET 'table.exec.sink.upsert-materialize' = 'NONE';
        CREATE TABLE sums (k BIGINT PRIMARY KEY NOT ENFORCED, v BIGINT) WITH ('connector' = 'filesystem', 'path' = '/sums', 'format' = 'debezium-json');
        CREATE VIEW counts AS SELECT shop, COUNT(*) AS n FROM sales GROUP BY shop;
        EXECUTE STATEMENT SET BEGIN
          INSERT INTO sums SELECT * FROM counts WHERE n = 1; INSERT INTO sums SELECT * FROM counts WHERE n = 2;
        END";
    assert_eq!(
        outcome(inserts, ("'NONE'", "'AUTO'"), SinkContents::Complete),
        "table 'sums' receives the whole result, and deletions of the keys that disappear. "
    );
}

#[test]
fn a_join_with_the_current_row_cannot_be_replayed_exactly() {
    let script = "CREATE VIEW ages AS SELECT id, age FROM users;
        INSERT INTO keyed SELECT age, SUM(amount) FROM sales JOIN ages FOR SYSTEM_TIME AS OF PROCTIME() ON id = shop GROUP BY age";
    let found = outcome(script, ("SUM", "MAX"), SinkContents::Complete);
    assert!(
        found.starts_with("refused") && found.contains("today's rows"),
        "{found}"
    );
}
