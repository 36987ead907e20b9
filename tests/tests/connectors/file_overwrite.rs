//! INSERT OVERWRITE replaces a table, or the partitions that get new rows.

use std::path::Path;

use weir_tests::cluster::{Cluster, ClusterOptions};
use weir_tests::eventually::eventually;
use weir_tests::process::weir;
use weir_tests::said::{Said, said};
use weir_tests::services::Service;

use super::kill::{Numbers, WAIT, kill_and_recover};

const BATCH: &str = "SET 'execution.runtime-mode' = 'batch';";

/// Declares `t` without and `p` with partitions.
fn tables(root: &str, more: &str) -> String {
    let options = |name: &str| {
        format!(
            "WITH ('connector' = 'filesystem', 'path' = '{root}/{name}', 'format' = 'csv'{more})"
        )
    };
    format!(
        "{BATCH} CREATE TABLE t (id INT) {}; CREATE TABLE p (id INT, a STRING, b INT) PARTITIONED BY (a, b) {};",
        options("t"),
        options("p")
    )
}

fn sql(script: &str) -> Said {
    let arguments = ["sql", "--quiet", "--format", "csv", "--parallelism", "2"];
    said(weir().args(arguments).args(["-e", script]))
}

/// The expected rows are those of Flink 2.3, except that it keeps the row `4,z,1` of the partition that gets an empty result.
fn assert_flinks_semantics(tables: &str) {
    let (plain, partitioned) = (
        "SELECT id FROM t ORDER BY id;",
        "SELECT id, a, b FROM p ORDER BY id;",
    );
    let said = sql(&format!(
        "{tables}
         INSERT INTO t VALUES (1), (2);
         INSERT OVERWRITE t SELECT id + 10 FROM t; {plain}
         INSERT OVERWRITE t SELECT id FROM t WHERE id < 0; {plain}
         INSERT OVERWRITE p VALUES (1, 'x', 1), (2, 'x', 2), (3, 'y', 1), (4, 'z', 1);
         INSERT OVERWRITE p PARTITION (a = 'x') SELECT id + 10, b FROM p WHERE id = 1; {partitioned}
         INSERT OVERWRITE p PARTITION (a = 'z', b = 1) SELECT id FROM t;
         EXECUTE STATEMENT SET BEGIN
           INSERT OVERWRITE p PARTITION (a = 'y', b = 1) VALUES (30);
           INSERT OVERWRITE p PARTITION (a = 'x', b = 2) VALUES (20);
         END; {partitioned}"
    ));
    let lines = said.fine().lines();
    let rows = lines.filter(|line| line.starts_with(|it: char| it.is_ascii_digit()));
    let expected = "11 12 2,x,2 3,y,1 4,z,1 11,x,1 11,x,1 20,x,2 30,y,1";
    assert_eq!(rows.collect::<Vec<_>>().join(" "), expected);
}

#[test]
#[ignore = "long: make test-full"]
fn a_partition_of_any_name_and_type_is_read_and_emptied() {
    let directory = tempfile::tempdir().unwrap();
    let hidden = directory.path().join("_draft=1/_day=2026-01-01");
    std::fs::create_dir_all(&hidden).unwrap();
    std::fs::write(hidden.join("rows"), "9\n").unwrap();
    let (day, time) = ("DATE '2026-01-01'", "TIMESTAMP '2026-01-01 10:00:00.5'");
    let empty = "SELECT id FROM p WHERE id < 0; SELECT SUM(id) FROM p;";
    let said = sql(&format!(
        "{BATCH} CREATE TABLE p (id INT, s STRING, t TIMESTAMP(3), _day DATE) PARTITIONED BY (_day, t, s)
         WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         INSERT INTO p VALUES (1, ' a/b', {time}, {day}), (2, NULL, {time}, {day}), (4, '', {time}, {day});
         INSERT OVERWRITE p PARTITION (_day = {day}, t = {time}) SELECT id, s FROM p WHERE id < 0;
         SELECT SUM(id) FROM p;
         INSERT OVERWRITE p PARTITION (s = ' a/b', t = {time}, _day = '2026-01-01') {empty}
         INSERT OVERWRITE p PARTITION (s = CAST(NULL AS STRING), t = {time}, _day = {day}) {empty}
         SELECT COUNT(*) FROM p WHERE s = '';",
        directory.path().display()
    ));
    let sums = said.fine().lines().filter_map(|line| line.parse().ok());
    assert_eq!(sums.collect::<Vec<i32>>(), [7, 6, 4, 1]);
}

fn hidden_files(directory: &Path) -> usize {
    let count = |entry: std::io::Result<std::fs::DirEntry>| {
        let path = entry.unwrap().path();
        let is_hidden = path.file_name().unwrap().to_string_lossy().starts_with('.');
        usize::from(is_hidden)
            + if path.is_dir() {
                hidden_files(&path)
            } else {
                0
            }
    };
    std::fs::read_dir(directory).unwrap().map(count).sum()
}

#[test]
fn local_tables_and_partitions_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    assert_flinks_semantics(&tables(directory.path().to_str().unwrap(), ""));
    assert_eq!(hidden_files(directory.path()), 0);
}

#[test]
#[ignore = "long: make test-full"]
fn compressed_tables_and_partitions_in_s3_are_replaced() {
    let s3 = Service::s3("overwrite").unwrap();
    let options = format!(
        ", 'sink.compression' = 'gzip', 'aws.endpoint' = '{}', 'aws.credentials.basic.accesskeyid' = 'weirtest',
         'aws.credentials.basic.secretkey' = 'weirtest123'",
        s3.endpoint()
    );
    assert_flinks_semantics(&tables("s3://weir/tables", &options));
}

#[test]
fn a_refused_or_failed_statement_leaves_the_old_rows() {
    let directory = tempfile::tempdir().unwrap();
    let tables = tables(directory.path().to_str().unwrap(), "");
    let run = |statements: &str| sql(&format!("{tables} {statements}"));
    run("INSERT INTO t VALUES (1), (0);").fine();
    run("INSERT OVERWRITE t SELECT 1 / id FROM t;").refuses(&["zero"]);
    let other = "CREATE TABLE h (id INT) WITH ('connector' = 'blackhole');";
    run(&format!("{other} INSERT OVERWRITE h VALUES (1);"))
        .refuses(&["'blackhole'", "does not support INSERT OVERWRITE"]);
    run(&format!(
        "{other} EXECUTE STATEMENT SET BEGIN INSERT OVERWRITE t VALUES (1); INSERT INTO h SELECT * FROM t; END;"
    ))
    .refuses(&["which another INSERT of the statement set reads"]);
    assert_eq!(run("SELECT id FROM t ORDER BY id;").fine(), "id\n0\n1\n");
}

#[test]
#[ignore = "long: make test-full"]
fn no_other_insert_of_a_statement_set_writes_what_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().to_str().unwrap();
    let tables = tables(root, "");
    let run = |first: &str, second: &str| {
        sql(&format!(
            "{tables} EXECUTE STATEMENT SET BEGIN INSERT {first}; INSERT {second}; END;
             SELECT id FROM p ORDER BY id;"
        ))
    };
    let nested = format!("INTO t /*+ OPTIONS('path' = '{root}/p/a=x') */ VALUES (2)");
    let x1 = "OVERWRITE p PARTITION (a = 'x', b = 1) VALUES (1)";
    for (first, second) in [
        ("INTO t VALUES (1)", "OVERWRITE t VALUES (2)"),
        ("OVERWRITE t VALUES (1)", "OVERWRITE t VALUES (2)"),
        (x1, "INTO p VALUES (2, 'x', 1)"),
        (x1, "INTO p PARTITION (a = 'x') VALUES (2, 1)"),
        (x1, "INTO p PARTITION (b = 01, a = 'x') VALUES (2)"),
        (x1, nested.as_str()),
        (
            "OVERWRITE p PARTITION (a = '') VALUES (1, 1)",
            "INTO p PARTITION (a = CAST(NULL AS STRING)) VALUES (2, 1)",
        ),
    ] {
        run(first, second).refuses(&["which another INSERT of the statement set writes"]);
    }
    let said = run(x1, "INTO p PARTITION (a = 'y') VALUES (2, 1)");
    assert!(said.fine().ends_with("id\n1\n2\n"), "{said:?}");
}

#[test]
fn files_behind_symbolic_links_are_not_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let at = |path: &str| directory.path().join(path);
    for path in ["table", "real/sub"] {
        std::fs::create_dir_all(at(path)).unwrap();
    }
    std::fs::write(at("real/sub/rows"), "1\n").unwrap();
    for (target, link) in [
        ("table", "t"),
        ("real", "table/link"),
        ("real/sub/rows", "table/file"),
    ] {
        std::os::unix::fs::symlink(at(target), at(link)).unwrap();
    }
    let tables = tables(directory.path().to_str().unwrap(), "");
    let run = |statement: &str| sql(&format!("{tables} {statement}"));
    let overwrite = "INSERT OVERWRITE t VALUES (2);";
    run(overwrite).refuses(&["symbolic link", "/link"]);
    assert_eq!(run("SELECT id FROM t;").fine(), "id\n1\n1\n");
    std::fs::remove_file(at("table/link")).unwrap();
    run(overwrite).fine();
    assert_eq!(run("SELECT id FROM t;").fine(), "id\n2\n");
    assert!(at("real/sub/rows").exists());
}

#[test]
#[ignore = "long: make test-full"]
fn a_table_with_a_write_rate_can_be_read() {
    let directory = tempfile::tempdir().unwrap();
    let limit = ", 'sink.rows-per-second' = '1000'";
    let tables = tables(directory.path().to_str().unwrap(), limit);
    sql(&format!("{tables} INSERT INTO t VALUES (1);")).fine();
    let read = sql(&format!("{tables} SELECT id FROM t;"));
    assert_eq!(read.fine(), "id\n1\n");
}

#[test]
#[ignore = "long: make test-full"]
fn a_restarted_job_does_not_read_what_it_appended_to_its_input() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 1,
        slots: 2,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().to_str().unwrap();
    let tables = tables(root, "");
    sql(&format!("{tables} INSERT INTO t VALUES (-1);")).fine();
    let numbers = Numbers::new(2000, 1000);
    let input = numbers.options();
    let script = format!(
        "{tables} SET 'execution.runtime-mode' = 'streaming';
         SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = 'file://{root}/checkpoints';
         CREATE TABLE n (id INT) WITH ({input});
         INSERT INTO t SELECT id FROM t UNION ALL SELECT id FROM n;"
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    let summary = format!("{tables} SELECT COUNT(*) AS n, COUNT(DISTINCT id) AS d FROM t;");
    numbers.send_around(&mut cluster, &job, |cluster| {
        eventually("appended rows are committed", WAIT, || {
            (sql(&summary).fine() != "n,d\n1,1\n").then_some(())
        })
        .unwrap();
        kill_and_recover(cluster, &job);
    });
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    assert_eq!(sql(&summary).fine(), "n,d\n2002,2001\n");
}

#[test]
#[ignore = "long: make test-full"]
fn a_job_that_loses_a_task_manager_replaces_its_own_input_once() {
    let options = ClusterOptions {
        job_managers: 1,
        task_managers: 2,
        slots: 1,
        ..ClusterOptions::default()
    };
    let mut cluster = Cluster::start(options).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().to_str().unwrap();
    let tables = tables(root, "");
    sql(&format!("{tables} INSERT INTO t VALUES (-2), (-1);")).fine();
    let numbers = Numbers::new(4000, 1000);
    let input = numbers.options();
    let script = format!(
        "{tables} SET 'execution.checkpointing.interval' = '300 ms';
         SET 'execution.checkpointing.dir' = 'file://{root}/checkpoints';
         CREATE TABLE n (id INT) WITH ({input});
         INSERT OVERWRITE t SELECT id * 10 FROM t UNION ALL SELECT id FROM n;"
    );
    let job = cluster.submit(&script, &["--parallelism", "2"]).unwrap();
    let summary = format!("{tables} SELECT COUNT(*) AS n, SUM(id) AS s FROM t;");
    numbers.send_around(&mut cluster, &job, |cluster| {
        cluster.kill_task_manager(0);
        assert_eq!(sql(&summary).fine(), "n,s\n2,-3\n");
        cluster.start_task_manager(0).unwrap();
    });
    cluster.wait_for_state(&job, "FINISHED", WAIT).unwrap();
    let sum = 4000 * 4001 / 2 - 30;
    assert_eq!(sql(&summary).fine(), format!("n,s\n4002,{sum}\n"));
    assert_eq!(hidden_files(&directory.path().join("t")), 0);
}
