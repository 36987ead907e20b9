//! The command line of release 90df8c1 against today's service.

use weir_tests::process::{binary_of, weir_at};
use weir_tests::said::said;
use weir_tests::service::Service;

const TABLES: &str =
    "CREATE TABLE ticks (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10');
    CREATE TABLE counts (n INT, total BIGINT) WITH ('connector' = 'blackhole');";

#[test]
#[ignore = "long: make test-full"]
fn the_released_client_queries_deploys_and_explains_refusals() {
    let (binary, service) = (binary_of("90df8c1").unwrap(), Service::start().unwrap());
    let released = |arguments: &[&str]| {
        let mut command = weir_at(&binary);
        command
            .args(arguments)
            .args(["--jobmanager", &service.grpc]);
        said(command.current_dir(service.dir.path()))
    };
    let deploy = |query: &str| {
        service.write(
            "counts.sql",
            format!("{TABLES}\nINSERT INTO counts {query};"),
        );
        released(&["app", "deploy", "counts.sql"])
    };
    let rows = released(&[
        "sql",
        "--quiet",
        "--format",
        "csv",
        "-e",
        "SELECT 6 * 7 AS n",
    ]);
    assert_eq!(rows.fine(), "n\n42\n");
    deploy("SELECT m, 1 FROM ticks")
        .refuses(&["counts.sql: line 3, column 27: unknown column 'm'"]);
    deploy("SELECT n, COUNT(*) FROM ticks GROUP BY n").fine();
    released(&["app", "snapshot", "counts", "first"]).fine();
    deploy("SELECT n, 1 FROM ticks").refuses(&["weir app deploy --allow-non-restored-state"]);
    assert!(released(&["status", "counts"]).fine().contains("RUNNING"));
    released(&["app", "stop", "counts"]).fine();
    released(&["app", "status", "missing"]).refuses(&["'missing' not found"]);
}
