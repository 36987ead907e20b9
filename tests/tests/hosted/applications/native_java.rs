//! A script with a Java function is a native application.

use std::fs;

use weir_tests::eventually::eventually;
use weir_tests::hosted::{jar, library};
use weir_tests::rows::read_lines;
use weir_tests::service::TIMEOUT;

use crate::hosted::sql::service;

#[test]
#[ignore = "long: make test-full"]
fn a_native_version_keeps_its_jar_and_never_becomes_hosted() {
    library("2.3");
    let service = service();
    fs::copy(
        jar("examples/java-function", "2.3"),
        service.path("functions.jar"),
    )
    .unwrap();
    fs::create_dir(service.path("in")).unwrap();
    let script = format!(
        "CREATE FUNCTION mask AS 'example.MaskEmail' USING JAR 'functions.jar';
         CREATE TABLE emails (e STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}', 'source.monitor-interval' = '100 ms');
         CREATE TABLE masked (e STRING) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{}', 'sink.rolling-policy.file-size' = '1');
         INSERT INTO masked SELECT mask(e) FROM emails;",
        service.path("in").display(),
        service.path("out").display()
    );
    let deploy = |script: &str| service.deploy("masking", script, "checkpoints: {interval: 1s}");
    let first = deploy(&script);
    first.fine();
    assert!(!first.err.contains("Flink's planner"), "{}", first.err);
    let again = deploy(&script);
    again.fine();
    assert!(again.err.contains("is unchanged"), "{}", again.err);
    deploy(&format!("SET 'table.exec.planner' = 'flink'; {script}"))
        .refuses(&["native SQL operators", "--no-state"]);

    fs::remove_file(service.path("functions.jar")).unwrap();
    service
        .app(&["rescale", "masking", "--parallelism", "2"])
        .fine();
    service.app(&["stop", "masking"]).fine();
    service.write("in/1.csv", "ann@a\n");
    service.app(&["start", "masking"]).fine();
    let written = || {
        read_lines(&service.path("out"))
            .ok()
            .filter(|lines| !lines.is_empty())
    };
    let lines = eventually("a row is committed", TIMEOUT, written).unwrap();
    assert_eq!(lines.concat().trim_matches('"'), "a***@a");
}
