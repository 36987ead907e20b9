//! Tables whose rows are related by a foreign key or a second unique index.

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::dead_letters::Letters;
use weir_tests::said::sql;

use super::{Database, apply, mariadb, mysql, postgres};
use crate::connectors::kill::WAIT;

/// The settings and the options of a parallel sink, of one with small flushes, and of one without either.
const VARIANTS: [(&str, &str); 3] = [
    ("", ""),
    ("", ", 'sink.buffer-flush.max-rows' = '1'"),
    ("SET 'parallelism.default' = '3';", ""),
];

fn a_cascade_removes_no_live_row(database: &Database) {
    database.run(
        "CREATE TABLE tree (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES tree (id) ON DELETE CASCADE);
         CREATE TABLE leaves (node INT, FOREIGN KEY (node) REFERENCES tree (id) ON DELETE CASCADE)",
    );
    for (settings, options) in VARIANTS {
        database.run(
            "DELETE FROM tree; INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2); INSERT INTO leaves VALUES (1), (2)",
        );
        let with = database.with("tree", options);
        let changes = [("c", "[2, null]"), ("d", "[1, null]")];
        apply(settings, &with, "id INT, parent INT", "id", &changes).fine();
        let tree = database.rows("SELECT id, COALESCE(parent, 0) FROM tree ORDER BY id");
        assert_eq!(tree, ["2,0", "3,2"], "{settings} {options}");
        assert_eq!(database.rows("SELECT * FROM leaves"), ["2"]);
    }
    // MySQL's log omits the cascaded changes.
    let deletion = [("d", "[2, null]")];
    database
        .apply("tree", "id INT, parent INT", "id", &deletion)
        .refuses(&["key (2)", "'sink.cascade-deletions'"]);
    assert_eq!(database.rows("SELECT COUNT(*) FROM tree"), ["2"]);
    let with = database.with("tree", ", 'sink.cascade-deletions' = 'true'");
    apply("", &with, "id INT, parent INT", "id", &deletion).fine();
    assert_eq!(database.rows("SELECT COUNT(*) FROM tree"), ["0"]);
    database.run("INSERT INTO tree VALUES (2, NULL), (3, 2)");
    // A source that cascades deletes the parent first.
    let changes = [("d", "[2, null]"), ("d", "[3, 2]")];
    database
        .apply("tree", "id INT, parent INT", "id", &changes)
        .fine();
    assert_eq!(database.rows("SELECT COUNT(*) FROM tree"), ["0"]);
}

/// The second run of the changes is the replay after a failure.
fn rows_trade_unique_values(database: &Database, seat_type: &str, note: &str) {
    database.run(&format!(
        "DROP TABLE IF EXISTS seats; CREATE TABLE seats (id INT PRIMARY KEY, seat {seat_type} UNIQUE{note})"
    ));
    let rotation = ["[1, 9]", "[2, 1]", "[3, 2]", "[4, 3]", "[1, 4]", "[5, 9]"];
    let changes = rotation.map(|row| ("c", row));
    for (settings, options) in VARIANTS {
        database.run(
            "DELETE FROM seats; INSERT INTO seats (id, seat) VALUES (1, 1), (2, 2), (3, 3), (4, 4)",
        );
        if !note.is_empty() {
            database.run("UPDATE seats SET note = 7");
        }
        for _ in 0..2 {
            let with = database.with("seats", options);
            apply(settings, &with, "id INT, seat INT", "id", &changes).fine();
            let seats = database.rows("SELECT id, seat FROM seats ORDER BY id");
            assert_eq!(
                seats,
                ["1,4", "2,1", "3,2", "4,3", "5,9"],
                "{settings} {options}"
            );
        }
    }
    let swap = [("c", "[1, 1]"), ("c", "[2, 4]")];
    database
        .apply("seats", "id INT, seat INT", "id", &swap)
        .fine();
    let seats = database.rows("SELECT seat FROM seats ORDER BY id");
    assert_eq!(seats, ["1", "4", "2", "3", "9"]);
    if !note.is_empty() {
        assert_eq!(database.rows("SELECT COUNT(note) FROM seats"), ["4"]);
    }
}

/// The sink's key has more columns than the query's, so each update arrives as two rows.
fn an_update_keeps_the_columns_that_the_job_lacks(database: &Database) {
    database.run(
        "CREATE TABLE tallies (k BIGINT, region INT, n BIGINT, note INT, PRIMARY KEY (k, region));
         INSERT INTO tallies VALUES (0, 0, 0, 7), (1, 0, 0, 7)",
    );
    sql(&format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '500',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '199');
         CREATE TABLE t (k BIGINT, region INT, n BIGINT, PRIMARY KEY (k, region) NOT ENFORCED) {};
         INSERT INTO t SELECT MOD(n, 2), CAST(MIN(n) / 1000 AS INT), COUNT(*) FROM numbers GROUP BY MOD(n, 2);",
        database.with("tallies", ", 'sink.buffer-flush.max-rows' = '1'")
    ))
    .fine();
    let tallies = database.rows("SELECT k, n, note FROM tallies ORDER BY k");
    assert_eq!(tallies, ["0,100,7", "1,100,7"]);
}

/// An order moves to another customer, and its first one is deleted. The sink of the orders is the slower one.
fn a_cascade_waits_for_another_sink_of_the_job(database: &Database) {
    database.run(
        "CREATE TABLE customers (id INT PRIMARY KEY); INSERT INTO customers VALUES (1), (2);
         CREATE TABLE orders (id INT PRIMARY KEY, customer INT, note INT, FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE);
         INSERT INTO orders VALUES (7, 1, 5)",
    );
    let deletion = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&deletion, r#"{"op": "d", "before": {"id": 1}}"#).unwrap();
    sql(&format!(
        "CREATE TABLE deletion (id INT PRIMARY KEY NOT ENFORCED) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'debezium-json');
         CREATE TABLE moved (id INT) WITH ('connector' = 'datagen', 'rows-per-second' = '2',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '3', 'fields.id.end' = '7');
         CREATE TABLE customers (id INT PRIMARY KEY NOT ENFORCED) {};
         CREATE TABLE orders (id INT PRIMARY KEY NOT ENFORCED, customer INT) {};
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO customers SELECT id FROM deletion; INSERT INTO orders SELECT id, 2 FROM moved WHERE id = 7;
         END;",
        deletion.path().display(),
        database.with("customers", ""),
        database.with("orders", "")
    ))
    .fine();
    assert_eq!(database.rows("SELECT * FROM customers"), ["2"]);
    assert_eq!(database.rows("SELECT * FROM orders"), ["7,2,5"]);
}

fn an_order_without_its_customer_fails_a_parallel_job(database: &Database) {
    let with = database.with("orders", "");
    let settings = "SET 'parallelism.default' = '2';";
    apply(
        settings,
        &with,
        "id INT, customer INT",
        "id",
        &[("c", "[9, 3]")],
    )
    .refuses(&["key (9)"]);
}

/// Runs a script to its end without a restart, with one subtask in each of the cluster's two task managers.
fn run_in_parallel(cluster: &Cluster, script: &str) {
    let script = format!("SET 'restart-strategy.type' = 'none'; {script}");
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
}

fn numbers(last: u32, rows_per_second: u32) -> String {
    format!(
        "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '{rows_per_second}',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{last}');"
    )
}

/// Each row takes the seat of the next one.
fn rows_of_two_task_managers_trade_values(database: &Database, cluster: &Cluster) {
    let rows = Vec::from_iter((1..=8).map(|id| format!("({id}, {id})"))).join(", ");
    for columns in ["seat INT UNIQUE, note INT", "seat INT NOT NULL UNIQUE"] {
        database.run(&format!(
            "DROP TABLE IF EXISTS seats; CREATE TABLE seats (id INT PRIMARY KEY, {columns});
             INSERT INTO seats (id, seat) VALUES {rows}"
        ));
        let script = format!(
            "{} CREATE TABLE seats (id INT PRIMARY KEY NOT ENFORCED, seat INT) {};
             INSERT INTO seats SELECT n, MOD(n, 8) + 1 FROM numbers;",
            numbers(8, 100),
            database.with("seats", "")
        );
        run_in_parallel(cluster, &script);
        let seats = database.rows("SELECT seat FROM seats ORDER BY id");
        assert_eq!(seats, ["2", "3", "4", "5", "6", "7", "8", "1"]);
    }
}

/// Each tenth author is missing. The others reach the database only at a checkpoint or at the end, long after their books.
fn only_orphans_become_dead_letters(database: &Database, cluster: &Cluster) {
    database.run(
        "CREATE TABLE authors (id INT PRIMARY KEY);
         CREATE TABLE books (id INT PRIMARY KEY, author INT, FOREIGN KEY (author) REFERENCES authors (id))",
    );
    for interval in ["0", "500 ms"] {
        database.run("DELETE FROM books; DELETE FROM authors");
        let letters = Letters::create();
        let script = format!(
            "SET 'execution.checkpointing.interval' = '{interval}'; SET 'execution.checkpointing.dir' = 'file://{}/checkpoints'; {} {}
             CREATE TABLE authors (id INT PRIMARY KEY NOT ENFORCED) {};
             CREATE TABLE books (id INT PRIMARY KEY NOT ENFORCED, author INT) {};
             EXECUTE STATEMENT SET BEGIN
               INSERT INTO authors SELECT n FROM numbers WHERE MOD(n, 10) > 0; INSERT INTO books SELECT n, n FROM numbers;
             END;",
            cluster.dir.path().display(),
            letters.statements(),
            numbers(30, 6),
            database.with("authors", ", 'sink.parallelism' = '1', 'sink.buffer-flush.interval' = '0'"),
            database.with("books", ", 'sink.buffer-flush.max-rows' = '1'")
        );
        run_in_parallel(cluster, &script);
        let orphans = [10, 20, 30].map(|id| format!(r#"{{"id":{id},"author":{id}}}"#));
        assert_eq!(letters.rejected("foreign key"), orphans, "{interval}");
        assert_eq!(database.rows("SELECT COUNT(*) FROM books"), ["27"]);
    }
}

#[test]
#[ignore = "long: make test-full"]
fn related_rows_converge_across_task_managers() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let cluster = Cluster::start(options).unwrap();
    for database in [postgres(), mariadb()] {
        rows_of_two_task_managers_trade_values(&database, &cluster);
        only_orphans_become_dead_letters(&database, &cluster);
    }
}

/// Each order moves to another client, so two subtasks of the join send the halves of its update.
fn an_update_of_a_join_key_deletes_nothing(database: &Database) {
    let rows = Vec::from_iter((0..100).map(|id| format!("({id}, 0, 7)"))).join(", ");
    database.run(&format!(
        "CREATE TABLE sales (id INT PRIMARY KEY, client INT, note INT); INSERT INTO sales VALUES {rows}"
    ));
    sql(&format!(
        "SET 'parallelism.default' = '2'; {}
         CREATE TABLE sales (id INT PRIMARY KEY NOT ENFORCED, client INT) {};
         INSERT INTO sales SELECT s.id, c.id
         FROM (SELECT MOD(n, 100) AS id, CAST(MOD(COUNT(*), 4) AS INT) AS client FROM numbers GROUP BY MOD(n, 100)) AS s
         JOIN (VALUES (0), (1), (2), (3)) AS c (id) ON c.id = s.client;",
        numbers(700, 500),
        database.with("sales", ", 'sink.buffer-flush.max-rows' = '5'")
    ))
    .fine();
    let sales = database.rows("SELECT client, COUNT(note) FROM sales GROUP BY client");
    assert_eq!(sales, ["3,100"]);
}

/// Each key passes through both INSERTs. Only the first reads the clock, so its retractions differ from its rows.
#[test]
fn a_row_that_moves_between_two_inserts_stays() {
    let database = postgres();
    database.run("CREATE TABLE moved (id INT PRIMARY KEY, n BIGINT, seen BIGINT)");
    sql(&format!(
        "SET 'parallelism.default' = '2'; {}
         CREATE TABLE moved (id INT PRIMARY KEY NOT ENFORCED, n BIGINT, seen BIGINT) {};
         CREATE VIEW counts AS SELECT MOD(n, 100) AS id, COUNT(*) AS n FROM numbers GROUP BY MOD(n, 100);
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO moved SELECT id, n, UNIX_TIMESTAMP() FROM counts WHERE n = 1;
           INSERT INTO moved SELECT id, n, 0 FROM counts WHERE n = 2;
         END;",
        numbers(200, 150),
        database.with("moved", "")
    ))
    .fine();
    let rows = database.rows("SELECT n, COUNT(*) FROM moved GROUP BY n");
    assert_eq!(rows, ["2,100"]);
}

fn two_spellings_of_a_key_keep_their_order(database: &Database) {
    database.run(
        "CREATE TABLE codes (code CHAR(3) PRIMARY KEY, n INT); INSERT INTO codes VALUES ('a', 1)",
    );
    let changes = [("d", r#"["a ", 1]"#), ("c", r#"["a", 2]"#)];
    database
        .apply("codes", "code CHAR(3), n INT", "code", &changes)
        .fine();
    assert_eq!(database.rows("SELECT n FROM codes"), ["2"]);
}

fn stored_rows_are_updated_without_a_required_column(database: &Database) {
    database.run(
        "CREATE TABLE scores (id VARCHAR(9) PRIMARY KEY, n INT, owner VARCHAR(9) NOT NULL);
         INSERT INTO scores VALUES ('a', 0, 'ann'), ('b', 0, 'bob'), ('c', 0, 'cy')",
    );
    let letters = Letters::create();
    sql(&format!(
        "{} CREATE TABLE scores (n INT, id STRING PRIMARY KEY NOT ENFORCED) {};
         INSERT INTO scores VALUES (5, 'a'), (6, 'b'), (7, 'new'), (8, 'c');",
        letters.statements(),
        database.with("scores", "")
    ))
    .fine();
    assert_eq!(letters.rejected("owner"), [r#"{"n":7,"id":"new"}"#]);
    let scores = database.rows("SELECT * FROM scores ORDER BY id");
    assert_eq!(scores, ["a,5,ann", "b,6,bob", "c,8,cy"]);
}

fn order_is_kept(database: &Database) {
    stored_rows_are_updated_without_a_required_column(database);
    an_update_of_a_join_key_deletes_nothing(database);
    two_spellings_of_a_key_keep_their_order(database);
    a_cascade_waits_for_another_sink_of_the_job(database);
    an_order_without_its_customer_fails_a_parallel_job(database);
    a_cascade_removes_no_live_row(database);
    rows_trade_unique_values(database, "INT", ", note INT");
    rows_trade_unique_values(database, "INT NOT NULL", "");
    an_update_keeps_the_columns_that_the_job_lacks(database);
}

#[test]
#[ignore = "long: make test-full"]
fn related_rows_converge_in_postgresql() {
    order_is_kept(&postgres());
}

#[test]
#[ignore = "long: make test-full"]
fn related_rows_converge_in_mariadb() {
    order_is_kept(&mariadb());
}

#[test]
#[ignore = "long: make test-full"]
fn related_rows_converge_in_mysql() {
    order_is_kept(&mysql());
}

#[test]
#[ignore = "long: make test-full"]
fn many_parents_are_deleted_before_their_children() {
    const PARENTS: usize = 20_000;
    let database = postgres();
    database.run(&format!(
        "CREATE TABLE tree (id INT PRIMARY KEY, parent INT REFERENCES tree ON DELETE CASCADE); CREATE INDEX ON tree (parent);
         INSERT INTO tree SELECT n, CASE WHEN n > {PARENTS} THEN n - {PARENTS} END FROM generate_series(1, 2 * {PARENTS}) AS n;
         ANALYZE tree"
    ));
    let rows = Vec::from_iter((1..=2 * PARENTS).map(|id| format!("[{id}, null]")));
    let changes = Vec::from_iter(rows.iter().map(|row| ("d", row.as_str())));
    database
        .apply("tree", "id INT, parent INT", "id", &changes)
        .fine();
    assert_eq!(database.rows("SELECT COUNT(*) FROM tree"), ["0"]);
}
