//! A jar, a SQL application and the catalog are recovered from S3, first from a lost cluster and then from one that still runs.

use serde_json::json;
use weir_tests::service::Service;
use weir_tests::{hosted, services};

use super::{Counts, app, assert_exact, serve};
use crate::service::backups::pipeline::Pipeline;

#[test]
#[ignore = "long: make test-full"]
fn a_jar_and_sql_are_recovered_with_exact_output() {
    let s3 = services::Service::s3("hosted-disaster").unwrap();
    let conf = [
        ("applications.storage", "s3://weir/applications"),
        ("s3.endpoint", &s3.endpoint()),
        ("s3.region", "us-east-1"),
        ("s3.access_key_id", "weirtest"),
        ("s3.secret_access_key", "weirtest123"),
    ];
    let mut counts = Counts::start("1.20", &conf);
    counts.deploy(json!({"tag": "v1"}), json!({})).fine();
    counts.wait_for_rows("v1");
    let mut pipeline = Pipeline::start();
    let table = "CREATE TABLE shared_table (n INT) WITH ('connector' = 'datagen')";
    counts.service.weir(&["sql", "-e", table]).fine();
    counts
        .service
        .deploy(
            "sql",
            &pipeline.script("'a'"),
            "checkpoints: {interval: 300ms}",
        )
        .fine();
    pipeline.wait_for_output("a");
    let names = ["counts", "sql"];
    for name in names {
        counts.service.app(&["snapshot", name, "early"]).fine();
    }
    let snapshots =
        |service: &Service| names.map(|name| service.app_json_lines(&["snapshots", name]));
    let before = snapshots(&counts.service);
    counts.wait_for_rows("v1");
    counts.service.kill_all();
    std::fs::remove_dir_all(counts.service.data_dir()).unwrap();
    counts.service.restart().unwrap();

    let successor = serve("1.20", &conf);
    for service in [&counts.service, &successor] {
        hosted::finish(&mut service.command(&["cluster", "recover"])).fine();
        assert_eq!(snapshots(service), before);
        for name in names {
            assert!(
                service
                    .app(&["history", name])
                    .fine()
                    .to_lowercase()
                    .contains("create")
            );
        }
        assert!(
            service
                .weir(&["sql", "-e", "SHOW TABLES"])
                .fine()
                .contains("shared_table")
        );
        pipeline.wait_for_output("a");
        counts.wait_for_rows("v1");
        counts.wait_for_rows("v1");
    }
    app(&successor, &["stop", "counts"], &[]).fine();
    assert_exact(counts.committed());
    pipeline.assert_exact();
}
