//! The verdicts of changed settings, table options and sink columns.

use weir_connectors::CONNECTORS;
use weir_dataflow::state::{EVENT_TIME_LIST, LATENESS_LIST};
use weir_edits::judge;
use weir_proto::v1::OperatorState;

use super::restore::manifest;
use super::verdicts::{BY_BUYER, TABLES, TOTALS, check, plan, verdict};

const WINDOWS: &str = "INSERT INTO keyed SELECT shop, SUM(amount) FROM TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '10' MINUTE) \
                       GROUP BY shop, window_start, window_end";

#[test]
fn changed_parameters_are_named() {
    let expiring = &format!("SET 'table.exec.state.ttl' = '1 h'; {TOTALS}");
    let pages = "INSERT INTO keyed SELECT page, MAX(CHAR_LENGTH(note)) FROM visits GROUP BY page";
    check(
        "from now on",
        &[
            (
                WINDOWS,
                ("AS ts)", "AS ts - INTERVAL '1' HOUR)"),
                "the watermark of table 'sales' has changed",
            ),
            (WINDOWS, ("'a;b'", "'a;b;c'"), "topic 'c' is new"),
            (
                pages,
                ("'csv'", "'csv', 'source.charset' = 'ISO-8859-1'"),
                "option 'source.charset' of table 'visits'",
            ),
            (
                expiring,
                ("'1 h'", "'2 h'"),
                "expired state does not return",
            ),
            (
                "INSERT INTO log SELECT shop FROM sales",
                ("'/log'", "'/log', 'sink.lost-files' = 'ignore'"),
                "may lack earlier output",
            ),
            (TOTALS, ("'eu:1'", "'moved:1'"), "may refer to other data"),
            (
                TOTALS,
                ("'out:1'", "'moved:1'"),
                "may be at another location",
            ),
            (
                TOTALS,
                ("v DOUBLE", "total DOUBLE"),
                "the new values of 'total'",
            ),
            (
                TOTALS,
                ("'value.format' = 'json'", "'value.format' = 'avro'"),
                "option 'value.format'",
            ),
        ],
    );
    check(
        "refused",
        &[
            (
                TOTALS,
                ("'key.format' = 'json'", "'key.format' = 'csv'"),
                "option 'key.format'",
            ),
            (
                BY_BUYER,
                (
                    "'debezium-json'",
                    "'debezium-json', 'source.charset' = 'ISO-8859-1'",
                ),
                "allow-changed-expressions",
            ),
        ],
    );
}

#[test]
fn a_changed_watermark_names_the_time_from_which_results_are_exact() {
    let script = format!("{TABLES}{WINDOWS};");
    let mut snapshot = manifest(&plan(&script));
    for part in &mut snapshot.operators {
        part.states.push(OperatorState {
            name: EVENT_TIME_LIST.to_owned(),
            items: vec![1_767_255_900_000_i64.to_be_bytes().to_vec().into()],
            ..Default::default()
        });
    }
    let edited = plan(&script.replace("AS ts)", "AS ts - INTERVAL '1' HOUR)"));
    let summary = judge(&edited, snapshot, false, CONNECTORS)
        .unwrap()
        .verdict
        .unwrap()
        .summary;
    assert!(
        summary.contains("exact only after event time 2026-01-01 08:25:00"),
        "{summary}"
    );
}

#[test]
fn a_higher_lateness_needs_state_that_knows_the_removed_windows() {
    let windows = |lateness: &str| {
        plan(&format!(
            "{TABLES}SET 'table.exec.emit.late-fire.enabled' = 'true'; SET 'table.exec.emit.late-fire.delay' = '0 s';
             SET 'table.exec.emit.allow-lateness' = '{lateness}';
             INSERT INTO keyed SELECT shop, SUM(amount) FROM sales GROUP BY shop, TUMBLE(ts, INTERVAL '10' MINUTE);"
        ))
    };
    let refusal = |lists: &[&str], lateness: &str| {
        let (old, mut new) = (windows("2 s"), windows(lateness));
        let mut snapshot = manifest(&old);
        // An application supplies the plan that the snapshots of earlier releases lack.
        new.restored_graph = std::mem::take(&mut snapshot.graph);
        for part in &mut snapshot.operators {
            part.states.extend(lists.iter().map(|name| OperatorState {
                name: (*name).to_owned(),
                ..Default::default()
            }));
        }
        judge(&new, snapshot, false, CONNECTORS).err()
    };
    let raised = refusal(&[EVENT_TIME_LIST], "3 s").unwrap();
    assert!(raised.message.contains("lateness is higher"), "{raised}");
    let accepted: [(&[&str], &str); 4] = [
        (&[EVENT_TIME_LIST], "2 s"),
        (&[EVENT_TIME_LIST], "1 s"),
        (&[EVENT_TIME_LIST, LATENESS_LIST], "3 s"),
        (&[], "3 s"),
    ];
    for (lists, lateness) in accepted {
        let refusal = refusal(lists, lateness);
        assert!(refusal.is_none(), "{lists:?} {lateness}: {refusal:?}");
    }
}

#[test]
fn a_changelog_without_a_key_stays_where_its_rows_are() {
    let changes = "CREATE TABLE changes (shop INT, total INT) WITH ('connector' = 'kafka', 'topic' = 'changes',
        'properties.bootstrap.servers' = 'log:1', 'format' = 'debezium-json');";
    let totals = &format!("{changes} {}", TOTALS.replace("keyed", "changes"));
    let copies = &format!("{changes} INSERT INTO changes SELECT shop, amount FROM sales");
    let allowed =
        &format!("SET 'execution.state-recovery.allow-changed-sources' = 'true'; {totals}");
    let (topic, address) = (("'changes'", "'other'"), ("'log:1'", "'other:1'"));
    check(
        "refused",
        &[
            (totals, topic, "rows that were never written"),
            (allowed, topic, "rows that were never written"),
            (totals, address, "allow-changed-sources"),
        ],
    );
    check(
        "from now on",
        &[
            (allowed, address, "may be at another location"),
            (copies, address, "may be at another location"),
            (copies, topic, "is at another location"),
            (TOTALS, ("'keyed'", "'other'"), "is at another location"),
        ],
    );
}

#[test]
fn a_lookup_table_is_identified_by_its_location() {
    let regions = |source: &str, key: &str| {
        format!(
            "CREATE TABLE shops (shop INT, region INT) WITH ('connector' = 'filesystem', 'path' = '/old', 'format' = 'csv');
             INSERT INTO keyed SELECT region, COUNT(*) FROM (SELECT *, PROCTIME() AS pt FROM {source}) s
             JOIN shops FOR SYSTEM_TIME AS OF s.pt d ON s.{key} = d.shop GROUP BY region"
        )
    };
    let (appended, updated) = (&regions("sales", "shop"), &regions("orders", "seller"));
    let (moved, named) = (
        ("/old", "/new"),
        "the location of lookup table 'shops' has changed",
    );
    let allowed =
        &format!("SET 'execution.state-recovery.allow-changed-sources' = 'true'; {updated}");
    let swapped = ("shop INT, region INT", "region INT, shop INT");
    check(
        "from now on",
        &[(appended, moved, named), (allowed, moved, named)],
    );
    check(
        "refused",
        &[
            (updated, moved, "allow-changed-sources"),
            (appended, swapped, "shops.shop was field 1"),
        ],
    );
    check(
        "exact",
        &[
            (
                updated,
                ("'/old'", "'file:///old/', 'lookup.max-retries' = '9'"),
                "",
            ),
            (updated, ("region INT", "region INT, more INT"), ""),
        ],
    );
}

#[test]
fn a_changelog_without_a_key_keeps_its_columns() {
    let totals = "CREATE TABLE changes (shop INT, total INT, n BIGINT) WITH ('connector' = 'filesystem', 'path' = '/c', 'format' = 'debezium-json');
        INSERT INTO changes SELECT shop, SUM(amount), COUNT(*) FROM sales GROUP BY shop";
    let (with, without) = (
        format!("{TABLES}{totals};"),
        format!(
            "{TABLES}{};",
            totals.replace(", n BIGINT", "").replace(", COUNT(*)", "")
        ),
    );
    for (old, new) in [
        (&with, &without),
        (&without, &with),
        (&with, &with.replace("n BIGINT", "renamed BIGINT")),
    ] {
        let refusal = judge(&plan(new), manifest(&plan(old)), false, CONNECTORS).unwrap_err();
        assert!(
            refusal.message.contains("its columns have changed"),
            "{refusal}"
        );
    }
}

#[test]
fn rows_that_became_dead_letters_do_not_return() {
    let letters = "CREATE TABLE letters (reason STRING) WITH ('connector' = 'filesystem', 'path' = '/letters', 'format' = 'json');
        SET 'table.exec.dead-letter-table' = 'letters';
        INSERT INTO keyed SELECT shop, SUM(CAST(code AS INT)) FROM sales GROUP BY shop";
    check(
        "from now on",
        &[(letters, ("CAST(", "TRY_CAST("), "the input that can fail")],
    );
    let script = format!("{TABLES}{letters};");
    let removed = script.replace("SET 'table.exec.dead-letter-table' = 'letters';", "");
    let edit = judge(&plan(&removed), manifest(&plan(&script)), true, CONNECTORS).unwrap();
    assert_eq!(
        edit.verdict.unwrap().summary,
        "'GroupAggregate' keeps its results for earlier rows, although setting 'table.exec.dead-letter-table' has changed"
    );
    check(
        "exact",
        &[(
            letters,
            ("INSERT", "SET 'parallelism.default' = '3'; INSERT"),
            "",
        )],
    );
}

#[test]
fn a_snapshot_has_no_secret() {
    let script = "CREATE TABLE rates (k BIGINT, v DOUBLE, PRIMARY KEY (k) NOT ENFORCED)
        WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://db/shop?password=first', 'table-name' = 'rates', 'password' = 'first');
        INSERT INTO rates SELECT shop, SUM(amount) FROM sales GROUP BY shop";
    let [first, second] = ["first", "second"].map(|password| {
        manifest(&plan(&format!(
            "{TABLES}{};",
            script.replace("first", password)
        )))
    });
    assert_eq!(first, second);
    assert!(!String::from_utf8_lossy(&first.graph).contains("first"));

    let signed = "CREATE TABLE rates (id INT, rate INT)
        WITH ('connector' = 'http', 'url' = 'http://rates/{id}?code=hidden', 'format' = 'json');
        INSERT INTO log SELECT rate FROM (SELECT *, PROCTIME() AS pt FROM sales) s
        JOIN rates FOR SYSTEM_TIME AS OF s.pt r ON s.shop = r.id;";
    let mut graph = plan(&format!("{TABLES}{signed}"));
    for key in [
        "example.parameter",
        "pipeline.global-job-parameters",
        "execution.jvm-options",
    ] {
        graph.options.insert(key.to_owned(), "hidden".to_owned());
    }
    assert!(!String::from_utf8_lossy(&manifest(&graph).graph).contains("hidden"));
}

#[test]
fn what_decides_whether_a_deletion_finds_its_row_needs_a_permission() {
    let changes = "CREATE TABLE changes (code VARCHAR(3), total INT) PARTITIONED BY (code)
        WITH ('connector' = 'kinesis', 'stream' = 's', 'aws.region' = 'us-east-1', 'format' = 'canal-json');
        INSERT INTO changes SELECT code, SUM(amount) FROM sales GROUP BY code";
    let rates = "CREATE TABLE rates (id INT, rate INT) WITH ('connector' = 'http', 'url' = 'http://rates/{id}?region=eu&sig=a', 'format' = 'json');
        INSERT INTO keyed SELECT rate, COUNT(*) FROM (SELECT *, PROCTIME() AS pt FROM orders) o
        JOIN rates FOR SYSTEM_TIME AS OF o.pt r ON o.seller = r.id GROUP BY rate";
    check(
        "refused",
        &[
            (
                changes,
                ("BY (code)", "BY (total)"),
                "the partitioning of table 'changes'",
            ),
            (
                changes,
                (
                    "'canal-json'",
                    "'canal-json', 'canal-json.encode.ignore-null-fields' = 'true'",
                ),
                "ignore-null-fields",
            ),
            (
                changes,
                (
                    "INSERT",
                    "SET 'table.exec.sink.type-length-enforcer' = 'TRIM_PAD'; INSERT",
                ),
                "enforced length",
            ),
            (
                rates,
                ("region=eu", "region=us"),
                "option 'url' of lookup table 'rates'",
            ),
        ],
    );
    check(
        "exact",
        &[
            (rates, ("sig=a", "sig=b"), ""),
            (
                TOTALS,
                (
                    "INSERT",
                    "SET 'table.exec.sink.not-null-enforcer' = 'DROP'; INSERT",
                ),
                "",
            ),
        ],
    );
}

#[test]
fn a_time_to_live_belongs_to_its_input() {
    let joined = "SET 'table.optimizer.multi-join.enabled' = 'true';
        INSERT INTO keyed SELECT shop, SUM(x) FROM (SELECT /*+ STATE_TTL('r' = '1 h') */ s.shop, r.amount + v.seconds AS x
        FROM sales s JOIN returns r ON s.shop = r.shop JOIN visits v ON s.shop = v.page) GROUP BY shop";
    check(
        "from now on",
        &[(
            joined,
            ("('r' =", "('v' ="),
            "expired state does not return",
        )],
    );
}

#[test]
fn an_edit_of_which_rows_a_table_function_yields_is_not_exact() {
    let sum =
        |from: &str| format!("INSERT INTO keyed SELECT shop, SUM(x) FROM {from} GROUP BY shop");
    let joined = &sum("sales LEFT JOIN UNNEST(ARRAY[shop, amount]) AS u (x) ON x > 1");
    let lateral = &sum(
        "sales LEFT JOIN LATERAL (SELECT y + 1 AS x FROM UNNEST(ARRAY[shop, amount]) AS u (y) WHERE y > shop) ON TRUE",
    );
    let changes = &sum(
        "FROM_CHANGELOG(input => (SELECT code AS op, shop, amount AS x FROM sales), error_handling => 'SKIP')",
    );
    let versions = &format!(
        "CREATE TABLE rates (id INT, x INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts, PRIMARY KEY (id) NOT ENFORCED)
         WITH ('connector' = 'filesystem', 'path' = '/rates', 'format' = 'debezium-json'); {}",
        sum("TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR) s JOIN rates FOR SYSTEM_TIME AS OF s.ts ON id = shop")
    );
    for (insert, from, to) in [
        (joined, "x > 1", "x > 2"),
        (joined, "x > 1", "amount > 1"),
        (joined, "x > 1", "TRUE"),
        (joined, "ON x > 1", "ON TRUE WHERE x > 1"),
        (lateral, "y > shop", "y > amount"),
        (lateral, "y + 1", "y + 2"),
        (
            changes,
            "'SKIP'",
            "'SKIP', op_mapping => MAP['INSERT', 'INSERT', 'DELETE', 'DELETE']",
        ),
        (versions, "AS OF s.ts", "AS OF s.window_time"),
    ] {
        let found = verdict(insert, &[(from, to)]);
        assert_ne!(found, "exact", "{insert}: {from} to {to}");
    }
    check(
        "exact",
        &[(joined, ("(x) ON x > 1", "(x) ON (u.x > 1)"), "")],
    );
}

#[test]
fn to_changelog_shows_whether_changes_were_merged() {
    let changes = "SET 'table.exec.mini-batch.enabled' = 'true';
        INSERT INTO keyed SELECT shop, COUNT(*) FROM TO_CHANGELOG(input => (SELECT shop, MAX(amount) AS m FROM sales GROUP BY shop)) GROUP BY shop";
    let edit = ("enabled' = 'true'", "enabled' = 'false'");
    check("from now on", &[(changes, edit, "mini-batching")]);
}
