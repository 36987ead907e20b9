//! Committables of the filesystem sink: pending local files, partition commits and S3 uploads.

use std::path::Path;
use std::process::Command;

use weir_tests::said::said;
use weir_tests::services::Service;

use super::assert_numbers;
use crate::compatibility::release::{copy, entries, name, write, write_lines};
use crate::compatibility::site::{ALREADY_READ, OUTPUT, Site, parallel, resumed};

const WATCH: &str = ", 'source.monitor-interval' = '1 h'";

fn source(options: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT, ts AS TO_TIMESTAMP_LTZ(n * 8640000, 3),
           WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = 'input', 'format' = 'csv'{options});"
    )
}

/// Runs a job over the numbers below 15 and stores its savepoint.
fn record(site: &Site, sink: &str, fixture: &Path) {
    write_lines(&site.path("input/1.csv"), 0..15);
    let job = site.submit(&parallel(2, &(source(WATCH) + sink)));
    site.wait_until_read(&job, "numbers", 15);
    copy(&site.stop(&job), &fixture.join("savepoint"));
}

/// Continues with the numbers below 30.
fn resume(site: &Site, sink: &str) {
    write(&site.path("input/1.csv"), ALREADY_READ);
    write_lines(&site.path("input/2.csv"), 15..30);
    site.sql(&resumed(3, &(source("") + sink))).fine();
}

/// Ten numbers make one day.
fn partitioned() -> String {
    format!(
        "CREATE TABLE days (n BIGINT, dt STRING) PARTITIONED BY (dt)
         WITH ('connector' = 'filesystem', 'path' = '{OUTPUT}', 'format' = 'csv',
           'sink.partition-commit.policy.kind' = 'success-file',
           'sink.partition-commit.trigger' = 'partition-time',
           'sink.partition-commit.delay' = '1 d');
         INSERT INTO days SELECT n, DATE_FORMAT(ts, 'yyyy-MM-dd') FROM numbers;"
    )
}

pub fn record_local(fixture: &Path) {
    let site = Site::with_cluster();
    record(&site, &partitioned(), fixture);
    // Undoes the commit, as if the job had crashed right after the savepoint.
    for partition in entries(&site.path("output")) {
        if name(&partition).starts_with("dt=") {
            let parts = entries(&partition).into_iter();
            for part in parts.filter(|path| name(path).starts_with("part-")) {
                let pending = format!("output/{}/.{}.pending", name(&partition), name(&part));
                write(&fixture.join(pending), std::fs::read(part).unwrap());
            }
        }
    }
}

pub fn resume_local(fixture: &Path) {
    let site = Site::new();
    site.load(fixture);
    assert_eq!(site.output(), [""; 0]);
    resume(&site, &partitioned());
    assert_numbers(&site.output(), 0..30);
    for day in 1..=3 {
        let marker = site.path(&format!("output/dt=1970-01-0{day}/_SUCCESS"));
        assert!(marker.exists(), "{} is missing", marker.display());
    }
}

const S3_SINK: &str = "
    CREATE TABLE objects (n BIGINT, object STRING METADATA FROM 'file.name' VIRTUAL)
    WITH ('connector' = 'filesystem', 'path' = 's3://weir/compatibility', 'format' = 'csv');";

fn s3_site(s3: &Service) -> Site {
    let mut site = Site::new();
    let configuration = format!(
        "s3: {{endpoint: '{}', region: us-east-1, access_key_id: weirtest, \
           secret_access_key: weirtest123}}",
        s3.endpoint()
    );
    site.start("127.0.0.1", &configuration);
    site
}

fn s3_insert() -> String {
    format!("{S3_SINK} INSERT INTO objects SELECT n FROM numbers;")
}

fn s3_rows(site: &Site) -> Vec<serde_json::Value> {
    let said = site.sql(&format!("{S3_SINK} SELECT * FROM objects;"));
    weir_tests::resume::parsed_text(said.fine())
}

pub fn record_s3(fixture: &Path) {
    let s3 = Service::s3("compatibility").unwrap();
    let site = s3_site(&s3);
    record(&site, &s3_insert(), fixture);
    let rows = s3_rows(&site);
    let object = rows[0]["object"].as_str().unwrap();
    assert!(rows.iter().all(|row| row["object"] == object));
    let numbers = rows.iter().map(|row| &row["n"]);
    write_lines(&fixture.join("objects").join(object), numbers);
}

/// An upload lives in the server and cannot be stored, so this resumes after its commit. The sink
/// must decode the upload and find that its object exists.
pub fn resume_s3(fixture: &Path) {
    let s3 = Service::s3("compatibility").unwrap();
    let site = s3_site(&s3);
    site.load(fixture);
    for object in entries(&fixture.join("objects")) {
        let url = format!("{}/weir/compatibility/{}", s3.endpoint(), name(&object));
        let mut curl = Command::new("curl");
        curl.args(["-fsS", "--noproxy", "*", "--user", "weirtest:weirtest123"])
            .args(["--aws-sigv4", "aws:amz:us-east-1:s3"])
            .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", &url, "-T"]);
        said(curl.arg(object)).fine();
    }
    resume(&site, &s3_insert());
    let rows = s3_rows(&site);
    let numbers: Vec<String> = rows.iter().map(|row| row["n"].to_string()).collect();
    assert_numbers(&numbers, 0..30);
}
